package overload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/certs"
)

// caller is one program on a machine of a user. It calls from its own loopback address.
type caller struct {
	*Plan
	index  int // in its group
	number int // in its process, from 1
}

func (c *caller) secret() string { return c.Secrets[c.number%len(c.Secrets)] }

// key returns a key that only this caller uses.
func (c *caller) key() string { return fmt.Sprint(c.Prefix, "own/", c.number) }

func (c *caller) dial(ctx context.Context, network, address string) (net.Conn, error) {
	from := net.IPv4(127, 1, byte(c.number>>8), byte(c.number))
	if c.Load == "" {
		from = net.IPv4(127, 2, 0, byte(c.number))
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}
	return dialer.DialContext(ctx, network, address)
}

// connect returns a Go client that has written the caller's key.
func (c *caller) connect(ctx context.Context) (*client.Client, error) {
	kv, err := client.New(client.Config{Endpoints: c.Endpoints, AuthToken: c.secret(), TLS: client.TLSFiles{CA: c.CA}, Dial: c.dial})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { kv.Close() })
	_, err = kv.Put(ctx, c.key(), smallValue)
	return kv, err
}

// plainClient uses HTTP/1.1, and knows nothing of fencekv's clients.
type plainClient struct {
	transport *http.Transport
	endpoint  string
	secret    string // empty to send none
}

func (c *caller) newPlainClient() (*plainClient, error) {
	trusted, err := certs.Files{CA: c.CA}.Load(nil)
	if err != nil {
		return nil, err
	}
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	transport := &http.Transport{Protocols: &protocols, TLSClientConfig: trusted.ClientConfig(), DialContext: c.dial}
	return &plainClient{transport: transport, endpoint: c.Endpoints[0], secret: c.secret()}, nil
}

// open returns the body of a successful response.
func (p *plainClient) open(ctx context.Context, method, path, accept string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, p.endpoint+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", accept)
	if p.secret != "" {
		request.Header.Set("Authorization", "Bearer "+p.secret)
	}
	response, err := p.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode/100 != 2 {
		_, _ = io.Copy(io.Discard, response.Body) // to keep the connection
		return nil, errors.Join(errors.New(response.Status), response.Body.Close())
	}
	return response.Body, nil
}

// calling returns a call that sends a request, and drops the response.
func (p *plainClient) calling(method, path string, body []byte) call {
	return func(ctx context.Context) (int, error) {
		response, err := p.open(ctx, method, path, "*/*", body)
		if err != nil {
			return 0, err
		}
		defer response.Close()
		_, err = io.Copy(io.Discard, response)
		return 1, err
	}
}
