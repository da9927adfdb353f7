package leasekeeper

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const hangTimeout = 2 * time.Minute

func waitUntil(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(hangTimeout); !condition(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "hunter2") {
		t.Fatalf("got the error %v, want one with %q and without the password", err, text)
	}
}

// fakeAgent serves one secret under any name, and collects the requests and the client's log.
type fakeAgent struct {
	*Client
	t *testing.T

	mu       sync.Mutex
	body     string
	statuses map[string]int // By the last part of the path.
	changed  chan struct{}
	epoch    int // A change ends all streams.
	requests []string
	log      bytes.Buffer
}

func newAgent(t *testing.T) *fakeAgent {
	// The name of t.TempDir can be too long for a socket.
	directory, err := os.MkdirTemp("", "lk")
	check(t, err)
	a := &fakeAgent{t: t, statuses: map[string]int{}, changed: make(chan struct{})}
	a.Client = &Client{Socket: directory + "/s", Consumer: path.Base(directory), Timeout: hangTimeout}
	a.Logger = slog.New(slog.NewTextHandler(a, nil))
	listener, err := net.Listen("unix", a.Socket)
	check(t, err)
	server := &http.Server{Handler: a}
	go server.Serve(listener)
	t.Cleanup(func() {
		server.Close()
		os.RemoveAll(directory)
	})
	a.publishUser(1)
	return a
}

func (a *fakeAgent) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
	close(a.changed)
	a.changed = make(chan struct{})
}

func (a *fakeAgent) publish(version int, data map[string]any) {
	body, _ := json.Marshal(map[string]any{"name": "db", "version": version, "expires_at": nil, "grace_ms": 400, "data": data})
	a.change(func() { a.body = string(body) })
}

func (a *fakeAgent) publishUser(version int) {
	a.publish(version, map[string]any{"username": fmt.Sprint("user", version), "password": "hunter2"})
}

func (a *fakeAgent) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.log.Write(line)
}

func (a *fakeAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var post struct{ Version int }
	json.NewDecoder(r.Body).Decode(&post)
	action := path.Base(r.URL.Path)
	a.mu.Lock()
	if r.Method == http.MethodPost {
		a.requests = append(a.requests, fmt.Sprint(action, " ", post.Version))
	} else {
		a.requests = append(a.requests, action+" "+r.FormValue("consumer"))
	}
	status, body, epoch := a.statuses[action], a.body, a.epoch
	a.mu.Unlock()
	switch {
	case status != 0:
		http.Error(w, `{"errors":["refused for the test"]}`, status)
	case action != "watch":
		fmt.Fprint(w, body)
	default:
		for sent := ""; r.Context().Err() == nil; {
			a.mu.Lock()
			body, changed, isOver := a.body, a.changed, a.epoch != epoch
			a.mu.Unlock()
			if isOver {
				return
			}
			if body != sent {
				fmt.Fprintf(w, ": comment\n\nevent: future\ndata: ?\n\nevent: secret\ndata: %s\n\n", body)
				w.(http.Flusher).Flush()
				sent = body
			}
			select {
			case <-changed:
			case <-r.Context().Done():
			}
		}
	}
}

func (a *fakeAgent) count(request string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(a.requests), func(other string) bool { return other != request }))
}

func (a *fakeAgent) waitFor(request string, times int) {
	a.t.Helper()
	waitUntil(a.t, request, func() bool { return a.count(request) >= times })
}

func (a *fakeAgent) waitForLog(text string) {
	a.t.Helper()
	waitUntil(a.t, text, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return strings.Contains(a.log.String(), text)
	})
}

func TestGetKeepsNumbersAndHidesValues(t *testing.T) {
	a := newAgent(t)
	const id = json.Number("12345678901234567890.50")
	a.publish(7, map[string]any{"password": "hunter2", "id": id})
	secret, err := a.Get(context.Background(), "db")
	check(t, err)
	if secret.Version != 7 || !secret.ExpiresAt.IsZero() || secret.Data["id"] != id || a.count("db ") == 0 {
		t.Fatalf("got %v, %v", secret, secret.Data)
	}
	var output bytes.Buffer
	fmt.Fprintf(&output, "%v %+v %#v", secret, *secret, secret)
	slog.New(slog.NewJSONHandler(&output, nil)).Info("", "secret", secret, "nested", []any{secret, struct{ S Secret }{*secret}})
	if text := output.String(); strings.Contains(text, "hunter2") || strings.Count(text, "[id password]") != 6 {
		t.Fatal(text)
	}
}

func TestErrorsNameTheirCause(t *testing.T) {
	a, ctx := newAgent(t), context.Background()
	_, err := a.Get(ctx, "../status")
	expectError(t, err, "invalid secret name")
	_, _, err = (&Client{Socket: a.Socket, Consumer: "a b"}).TLSConfig(ctx, "db")
	expectError(t, err, "invalid consumer ID")
	_, _, err = a.TLSConfig(ctx, "db")
	expectError(t, err, "secret db is not a TLS certificate")
	_, err = (&Client{Socket: a.Socket + ".missing", Timeout: time.Millisecond}).Get(ctx, "db")
	expectError(t, err, "cannot reach the agent at "+a.Socket+".missing")

	a.change(func() { a.body = `{"version":1,"data":{"password":hunter2}}` })
	_, err = a.Get(ctx, "db")
	expectError(t, err, "malformed response")
	a.change(func() { a.statuses["db"] = http.StatusForbidden })
	if _, err = a.Get(ctx, "db"); !errors.Is(err, ErrDenied) {
		t.Fatal(err)
	}
}

func TestGetWaitsForAValidVersion(t *testing.T) {
	a := newAgent(t)
	a.change(func() { a.statuses["db"] = http.StatusServiceUnavailable })
	result := make(chan error, 1)
	go func() {
		_, err := a.Get(context.Background(), "db")
		result <- err
	}()
	a.waitFor("db ", 2)
	a.change(func() { clear(a.statuses) })
	check(t, <-result)
}

func TestWatchAcknowledgesAfterTheLoopBodyAndAfterReconnecting(t *testing.T) {
	a := newAgent(t)
	versions, proceed, result := make(chan int64), make(chan bool), make(chan error, 1)
	go func() {
		for secret, err := range a.Watch(context.Background(), "db") {
			if err != nil {
				result <- err
				return
			}
			versions <- secret.Version
			<-proceed
		}
	}()
	if <-versions != 1 || a.count("ack 1") != 0 {
		t.Fatal("version 1 must be delivered before it is acknowledged")
	}
	proceed <- true
	a.waitFor("ack 1", 1)
	a.publishUser(2)
	if <-versions != 2 || a.count("ack 2") != 0 {
		t.Fatal("version 2 must be delivered before it is acknowledged")
	}
	proceed <- true
	a.waitFor("ack 2", 1)
	a.change(func() { a.epoch++ })
	a.waitFor("ack 2", 2)
	a.change(func() { a.epoch, a.statuses["watch"] = a.epoch+1, http.StatusForbidden })
	if err := <-result; !errors.Is(err, ErrDenied) {
		t.Fatal(err)
	}
}

func TestEachWatchHasItsOwnConsumerIDAndASuccessorReusesIt(t *testing.T) {
	a := newAgent(t)
	for range a.Watch(context.Background(), "db") {
		for range 2 {
			for range a.Watch(context.Background(), "db") {
				break
			}
		}
		break
	}
	if a.count("watch "+a.Consumer+"-watch") == 0 || a.count("watch "+a.Consumer+"-watch.1") < 2 {
		t.Fatal("the inner watches must both use the suffix .1")
	}
}

// The program may still use the last version of a watch, which an acknowledgement with the same ID would revoke.
func TestWatchDoesNotUseTheConsumerIDOfAPool(t *testing.T) {
	a := newAgent(t)
	a.Consumer = (a.Consumer + strings.Repeat("x", 64))[:64] // The longest ID leaves no room for a suffix.
	for _, err := range a.Watch(context.Background(), "db") {
		check(t, err)
		break
	}
	if a.count("watch "+a.Consumer) != 0 || a.count("watch "+a.Consumer[:52]+"-watch") == 0 {
		t.Fatal("the watch must not use the ID that the next pool gets")
	}
}

func newCertificate(t *testing.T, serial int64) (certificate, key string) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
	certificateDER, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	encode := func(kind string, der []byte) string {
		return strings.TrimSpace(string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	return encode("CERTIFICATE", certificateDER), encode("PRIVATE KEY", keyDER)
}

func TestUnusableCertificateIsNeitherServedNorAcknowledged(t *testing.T) {
	a := newAgent(t)
	first, firstKey := newCertificate(t, 1)
	second, secondKey := newCertificate(t, 2)
	a.publish(1, map[string]any{"certificate": first, "private_key": firstKey, "ca_chain": []string{second}})
	config, stop, err := a.TLSConfig(context.Background(), "tls")
	check(t, err)
	defer stop()
	expectSerial := func(want int64) {
		t.Helper()
		got, _ := config.GetCertificate(nil)
		if got.Leaf.SerialNumber.Int64() != want || len(got.Certificate) != 2 {
			t.Fatalf("got serial %v in a chain of %d", got.Leaf.SerialNumber, len(got.Certificate))
		}
	}
	a.publish(2, map[string]any{"certificate": second, "private_key": firstKey})
	a.waitForLog("keeping the previous certificate")
	expectSerial(1)
	a.publish(3, map[string]any{"certificate": second, "private_key": secondKey, "ca_chain": first})
	a.waitFor("ack 3", 1)
	expectSerial(2)
	if a.count("ack 2") != 0 {
		t.Fatal("the unusable version was acknowledged")
	}
}
