// Package rawclient sends HTTP requests to a node, as any program could. Tests use it instead
// of package client, because it sends each request once. So they see every lost answer, and what they
// prove does not depend on a clever client. It spells out the names of headers, so that tests notice
// when one changes.
package rawclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Header is the headers of one request.
type Header map[string]string

// With returns a copy of h with one more header. One that h already has stays as it is.
func (h Header) With(name, value string) Header {
	all := Header{name: value}
	for name, value := range h {
		all[name] = value
	}
	return all
}

// Answer is a complete answer.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte

	Request      *http.Request // that it answers
	OfOtherBuild bool          // so it may have fields that this one lacks
}

// Outcome returns what the answer says about the effect of a write.
func (a Answer) Outcome() wire.Outcome { return wire.Outcome(a.Header.Get("Fence-Outcome")) }

// Problem returns the problem in the answer, or a zero Problem if there is none.
func (a Answer) Problem() wire.Problem {
	var p wire.Problem
	if a.Header.Get("Content-Type") != "application/problem+json" || json.Unmarshal(a.Body, &p) != nil {
		return wire.Problem{}
	}
	return p
}

// String shows the answer in an error.
func (a Answer) String() string {
	return fmt.Sprintf("%d %s %s", a.Status, a.Outcome(), strings.TrimSpace(string(a.Body)))
}

// Client sends requests to one address.
type Client struct {
	URL    string
	Secret string // sent with each request; empty for none
	http   *http.Client
}

// New returns a client for a base URL. The limit is for each request.
func New(url string, limit time.Duration) Client {
	return Client{URL: url, http: &http.Client{
		Transport:     &http.Transport{MaxIdleConnsPerHost: 512, DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       limit,
	}}
}

// Trust makes c and its copies accept only servers with a certificate from these CAs. Call it before the
// first request.
func (c Client) Trust(roots *x509.CertPool) {
	c.http.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
}

// Through makes c and its copies connect with dial. Call it before the first request.
func (c Client) Through(dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	c.http.Transport.(*http.Transport).DialContext = dial
}

// CloseIdle closes the connections that no request uses.
func (c Client) CloseIdle() { c.http.CloseIdleConnections() }

// Do sends one request. A string is sent as it is, any other body as JSON. An error means that no
// complete answer came, so the outcome of a write is unknown.
func (c Client) Do(ctx context.Context, method, path string, header Header, body any) (Answer, error) {
	text, isText := body.(string)
	if !isText && body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			return Answer{}, err
		}
		text, header = string(encoded), header.With("Content-Type", "application/json")
	}
	r, err := http.NewRequestWithContext(ctx, method, c.URL+path, once{strings.NewReader(text)})
	if err != nil {
		return Answer{}, err
	}
	r.ContentLength = int64(len(text))
	if text == "" {
		r.Body = http.NoBody // or net/http might think that the request has a body
	}
	for name, value := range header {
		r.Header.Set(name, value)
	}
	if c.Secret != "" {
		r.Header.Set("Authorization", "Bearer "+c.Secret)
	}
	answer, err := c.http.Do(r)
	if err != nil {
		return Answer{}, err
	}
	defer answer.Body.Close()
	content, err := io.ReadAll(answer.Body)
	if err != nil {
		return Answer{}, fmt.Errorf("read the answer: %w", err)
	}
	return Answer{Status: answer.StatusCode, Header: answer.Header, Body: content, Request: r}, nil
}

// once is a body that net/http cannot rewind. Otherwise net/http would send a request with an
// Idempotency-Key again by itself when a kept connection breaks.
type once struct{ io.Reader }
