// Package agent implements the socket API of leasekeeperd (docs/PROTOCOL.md).
package agent

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"
)

const requestTimeout = 5 * time.Second

var (
	ErrDenied = errors.New("the secret does not exist, or no allow block admits this process")

	// A parser's error may quote the response, so this error replaces it.
	errMalformed = errors.New("leasekeeper: the agent sent an incomplete or malformed response")
	validName    = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)
)

// Client has the fields of leasekeeper.Client, which documents them.
type Client struct {
	Socket   string
	Consumer string
	Timeout  time.Duration
	Logger   *slog.Logger
}

// Secret is one version of a secret, as the agent sends it.
type Secret struct {
	Name      string         `json:"name"`
	Version   int64          `json:"version"`
	ExpiresAt time.Time      `json:"expires_at"`
	GraceMs   *int64         `json:"grace_ms"` // Nil if the version has no lease.
	Data      map[string]any `json:"data"`
}

// statusError is a response of the agent that reports an error.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return "leasekeeper: " + e.text }

func (e *statusError) Is(target error) bool {
	return target == ErrDenied && e.status == http.StatusForbidden
}

// Status returns the HTTP status that caused err, or 0 if there was no usable response.
func Status(err error) int {
	var response *statusError
	if errors.As(err, &response) {
		return response.status
	}
	return 0
}

// IsPermanent reports whether repeating a request that failed with err is pointless.
func IsPermanent(err error) bool {
	status := Status(err)
	return status != 0 && status < 500 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests
}

// WithDefaults returns c with its unset fields filled in. The default consumer ID is chosen when a stream opens.
func (c Client) WithDefaults() Client {
	c.Socket = cmp.Or(c.Socket, os.Getenv("LEASEKEEPER_SOCKET"), "/run/leasekeeper/agent.sock")
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

func checkName(what, name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("leasekeeper: invalid %s %q: use 1 to 64 characters of A-Z, a-z, 0-9, '_', '.' and '-'", what, name)
	}
	return nil
}

// Get reads the current version. It sends no consumer ID, so nobody can acknowledge on behalf of the caller.
func (c Client) Get(ctx context.Context, name string) (*Secret, error) {
	if err := checkName("secret name", name); err != nil {
		return nil, err
	}
	c = c.WithDefaults()
	deadline := time.Now().Add(c.Timeout)
	for {
		body, err := c.call(ctx, http.MethodGet, "secrets/"+name, nil)
		if err == nil {
			return parseSecret(body)
		}
		if IsPermanent(err) || time.Now().After(deadline) {
			return nil, err
		}
		if !sleep(ctx, 100*time.Millisecond) {
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

func parseSecret(body []byte) (*Secret, error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	secret := new(Secret)
	if decoder.Decode(secret) != nil || secret.Version == 0 {
		return nil, errMalformed
	}
	return secret, nil
}

// call sends a request and returns the whole body of the response.
func (c Client) call(ctx context.Context, method, target string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := c.send(ctx, method, target, body)
	if err != nil {
		return nil, err
	}
	defer response.Close()
	if body, err = io.ReadAll(response); err != nil {
		return nil, errMalformed
	}
	return body, nil
}

// send sends a request on a new connection. The agent limits each user's connections, so none is kept for reuse.
func (c Client) send(ctx context.Context, method, target string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://localhost/agent/v1/"+target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Vault-Request", "true")
	transport := http.Transport{
		DisableKeepAlives:     true,
		ResponseHeaderTimeout: requestTimeout,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", c.Socket)
		},
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("leasekeeper: cannot reach the agent at %s: %w", c.Socket, err)
	}
	if response.StatusCode < 300 {
		return response.Body, nil
	}
	defer response.Body.Close()
	var failure struct{ Errors []string }
	if json.NewDecoder(response.Body).Decode(&failure) != nil {
		return nil, errMalformed
	}
	text := fmt.Sprintf("the agent at %s returned status %d: %s", c.Socket, response.StatusCode, strings.Join(failure.Errors, "; "))
	if response.StatusCode == http.StatusForbidden {
		text += " (" + ErrDenied.Error() + ")"
	}
	return nil, &statusError{response.StatusCode, text}
}

// sleep reports false if ctx ended first.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}
