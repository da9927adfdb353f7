package agent

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// RetryDelay is the time after which a failed Post should be repeated.
	RetryDelay = time.Second

	streamTimeout = 50 * time.Second // The agent sends a comment every 15 s.
)

// State is what a stream knows about its secret.
type State struct {
	Secret   *Secret // The last version. It outlasts errors, because only its server knows whether it still works.
	Err      error   // The reason why the agent offers no version at present.
	Connects int     // The number of times that the stream has connected.
}

// Stream watches one secret for one user, and reconnects until it is closed. It has a consumer ID of its own, so its user never
// acknowledges on behalf of another.
type Stream struct {
	Name    string
	Log     *slog.Logger
	Changed chan struct{} // Receives a value after each change of State.

	client      Client
	consumer    string
	reservation net.Listener
	stop        context.CancelFunc
	started     chan struct{} // Closed at the first event or error.
	stopped     chan struct{}

	mu    sync.Mutex
	state State
}

// Open starts a stream and waits for its first event or error. Only a permanent error is returned.
func (c Client) Open(ctx context.Context, name string) (*Stream, error) {
	return c.open(ctx, name, "")
}

// OpenWatch is like Open, for a stream whose versions the program may go on using after Close. Its consumer ID comes from a
// separate series, because a pool that took over the ID would have those versions revoked with its first acknowledgement.
func (c Client) OpenWatch(ctx context.Context, name string) (*Stream, error) {
	return c.open(ctx, name, "-watch")
}

func (c Client) open(ctx context.Context, name, series string) (*Stream, error) {
	if err := checkName("secret name", name); err != nil {
		return nil, err
	}
	c = c.WithDefaults()
	consumer, reservation, err := claimConsumerID(c.Consumer, series)
	if err != nil {
		return nil, err
	}
	background, stop := context.WithCancel(context.Background())
	s := &Stream{
		Name: name, Log: c.Logger.With("secret", name, "consumer", consumer), Changed: make(chan struct{}, 1),
		client: c, consumer: consumer, reservation: reservation,
		stop: stop, started: make(chan struct{}), stopped: make(chan struct{}),
	}
	go s.run(background)
	select {
	case <-ctx.Done():
		err = ctx.Err()
	case <-s.started:
		if err = s.State().Err; !IsPermanent(err) {
			return s, nil
		}
	}
	s.Close()
	return nil, err
}

// claimConsumerID returns the first free ID of PREFIX, PREFIX.1, PREFIX.2 and so on, and the abstract socket that reserves it.
// A process ID would be unique too, but each exited process would leave a consumer behind that delays the next revocation.
// Here its successor takes over the ID. The Python library uses the same addresses. A series, if given, is appended to PREFIX.
func claimConsumerID(prefix, series string) (string, net.Listener, error) {
	if prefix == "" {
		// An abstract address is unique only in its network namespace, and containers may share the agent.
		namespace, err := os.Readlink("/proc/self/ns/net")
		if err != nil {
			return "", nil, fmt.Errorf("leasekeeper: cannot choose a consumer ID; set Client.Consumer: %w", err)
		}
		program := regexp.MustCompile(`[^A-Za-z0-9_.-]`).ReplaceAllString(filepath.Base(os.Args[0]), "_")
		prefix = fmt.Sprintf("%.40s-%s", program, strings.Trim(namespace, "net:[]"))
	}
	if err := checkName("consumer ID", prefix); err != nil {
		return "", nil, err
	}
	if series != "" {
		prefix = fmt.Sprintf("%.*s%s", 58-len(series), prefix, series)
	}
	for slot, id := 1, prefix; ; slot, id = slot+1, fmt.Sprintf("%.58s.%d", prefix, slot) {
		reservation, err := net.Listen("unix", fmt.Sprintf("@leasekeeper/%d/%s", os.Geteuid(), id))
		if err == nil {
			return id, reservation, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return "", nil, fmt.Errorf("leasekeeper: cannot reserve a consumer ID: %w", err)
		}
	}
}

// Close ends the stream and releases its consumer ID.
func (s *Stream) Close() {
	s.stop()
	<-s.stopped
	s.reservation.Close()
}

func (s *Stream) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// Post sends the request "ack", "keep" or "reject". Only "reject" has a reason.
func (s *Stream) Post(ctx context.Context, action string, version int64, reason string) error {
	fields := map[string]any{"version": version, "consumer": s.consumer}
	if reason != "" {
		fields["reason"] = reason
	}
	body, err := json.Marshal(fields)
	if err == nil {
		_, err = s.client.call(ctx, http.MethodPost, "secrets/"+s.Name+"/"+action, body)
	}
	if err != nil {
		s.Log.Debug("leasekeeper: a request failed", "request", action, "version", version, "error", err)
	}
	return err
}

// Next waits for a version other than seen, a permanent error, or the end of ctx. Meanwhile it acknowledges the version
// accepted, unless that is 0, and does so again whenever the stream reconnects.
func (s *Stream) Next(ctx context.Context, seen, accepted int64) (*Secret, error) {
	acknowledgedOn := 0
	for state := s.State(); ; {
		var retry <-chan time.Time
		if accepted != 0 && acknowledgedOn != state.Connects {
			if err := s.Post(ctx, "ack", accepted, ""); err == nil || IsPermanent(err) {
				acknowledgedOn = state.Connects
			} else {
				retry = time.After(RetryDelay)
			}
		}
		if state = s.State(); state.Secret != nil && state.Secret.Version != seen {
			return state.Secret, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-retry:
		case <-s.Changed:
		}
		if state = s.State(); IsPermanent(state.Err) {
			return nil, state.Err
		}
	}
}

func (s *Stream) run(ctx context.Context) {
	defer close(s.stopped)
	const firstDelay = 50 * time.Millisecond
	for delay := firstDelay; ; {
		connects := s.State().Connects
		err := s.read(ctx)
		if ctx.Err() != nil {
			return
		}
		s.update(nil, err, false)
		switch {
		case s.State().Connects != connects:
			delay = firstDelay
		case IsPermanent(err):
			delay = min(2*delay, 5*time.Second)
		default:
			delay = min(2*delay, 500*time.Millisecond)
		}
		if !sleep(ctx, delay) {
			return
		}
	}
}

// read handles the events of one connection, and returns the reason why it ended.
func (s *Stream) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(streamTimeout, cancel)
	defer silence.Stop()
	body, err := s.client.send(ctx, http.MethodGet, "watch?name="+s.Name+"&consumer="+s.consumer, nil)
	if err != nil {
		return err
	}
	defer body.Close()

	var kind string
	var data []byte
	for reader, isFirst := bufio.NewReader(body), true; ; {
		line, err := reader.ReadBytes('\n')
		if err != nil {
			return fmt.Errorf("leasekeeper: lost the connection to the agent at %s", s.client.Socket)
		}
		silence.Reset(streamTimeout)
		field, value, _ := bytes.Cut(line, []byte(":"))
		switch string(field) {
		case "event":
			kind = string(bytes.TrimSpace(value))
		case "data":
			data = value
		case "\n", "\r\n":
			if kind == "secret" || kind == "lost" {
				if err := s.handle(kind, data, isFirst); err != nil {
					return err
				}
				isFirst = false
			}
			kind, data = "", nil
		}
	}
}

func (s *Stream) handle(kind string, data []byte, isFirst bool) error {
	if kind == "secret" {
		secret, err := parseSecret(data)
		if err == nil {
			s.update(secret, nil, isFirst)
		}
		return err
	}
	var lost struct{ Reason string }
	if json.Unmarshal(data, &lost) != nil {
		return errMalformed
	}
	text := fmt.Sprintf("the agent has no valid version of secret %s: %s", s.Name, lost.Reason)
	s.update(nil, &statusError{http.StatusServiceUnavailable, text}, isFirst)
	return nil
}

// update records either a version or an error.
func (s *Stream) update(secret *Secret, err error, isFirst bool) {
	s.mu.Lock()
	previous := s.state
	s.state.Err = err
	if secret != nil {
		s.state.Secret = secret
	}
	if isFirst {
		s.state.Connects++
	}
	s.mu.Unlock()

	if err != nil && (previous.Err == nil || previous.Err.Error() != err.Error()) {
		s.Log.Warn("leasekeeper: the secret is not available", "error", err)
	}
	if previous.Secret == nil && previous.Err == nil {
		close(s.started)
	}
	select {
	case s.Changed <- struct{}{}:
	default:
	}
}
