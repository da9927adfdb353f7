package leasekeeper

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"

	"leasekeeper/internal/agent"
)

// TLSConfig returns a configuration whose new handshakes, as a server or as a client, present the newest version of a
// certificate. Set further fields, such as ClientCAs, before using it. An unusable version is logged and skipped.
//
// ctx limits only the wait for the first version. The certificate is followed until stop is called.
func (c *Client) TLSConfig(ctx context.Context, name string) (config *tls.Config, stop func(), err error) {
	client := agent.Client(*c).WithDefaults()
	ctx, cancel := context.WithTimeout(ctx, client.Timeout)
	defer cancel()
	stream, err := client.Open(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	f := &certificateFollower{stream: stream}
	secret, err := stream.Next(ctx, 0, 0)
	if err == nil {
		err = f.load(secret)
	} else if !agent.IsPermanent(err) {
		err = errors.Join(err, stream.State().Err)
	}
	if err != nil {
		stream.Close()
		return nil, nil, err
	}

	background, cancelBackground := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		defer stream.Close()
		f.run(background, secret.Version)
	}()
	config = &tls.Config{
		MinVersion:           tls.VersionTLS12,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f.current.Load(), nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return f.current.Load(), nil },
	}
	return config, func() { cancelBackground(); <-stopped }, nil
}

type certificateFollower struct {
	stream  *agent.Stream
	current atomic.Pointer[tls.Certificate]
}

func (f *certificateFollower) run(ctx context.Context, loaded int64) {
	for seen := loaded; ctx.Err() == nil; {
		secret, err := f.stream.Next(ctx, seen, loaded)
		if err != nil {
			continue // The stream has logged the error, and a reload of the agent may restore access.
		}
		seen = secret.Version
		if err := f.load(secret); err != nil {
			f.stream.Log.Error("leasekeeper: keeping the previous certificate", "version", seen, "error", err)
		} else {
			loaded = seen
		}
	}
}

func (f *certificateFollower) load(secret *agent.Secret) error {
	chain, _ := secret.Data["certificate"].(string)
	key, _ := secret.Data["private_key"].(string)
	if chain == "" || key == "" {
		return fmt.Errorf("leasekeeper: secret %s is not a TLS certificate: it needs the fields certificate and private_key", secret.Name)
	}
	// The agent sends a list, but a certificate that is stored in KV often has its chain in one string.
	issuers, _ := secret.Data["ca_chain"].([]any)
	for _, issuer := range append(issuers, secret.Data["ca_chain"]) {
		if text, ok := issuer.(string); ok {
			chain += "\n" + text
		}
	}
	certificate, err := tls.X509KeyPair([]byte(chain), []byte(key))
	if err != nil {
		return fmt.Errorf("leasekeeper: secret %s has an unusable certificate or key: %w", secret.Name, err)
	}
	f.current.Store(&certificate)
	return nil
}
