package client

import (
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// TLSFiles are the PEM files for https endpoints. The client notices when they change, so a program
// can run for years while its certificates are renewed.
type TLSFiles struct {
	CA   string // certificates of the CAs to trust; default: those of the system
	Cert string // your client certificate; default: none
	Key  string // the private key of Cert
}

// rereadAfter is how long a transport uses its files before it looks for a change.
const rereadAfter = time.Second

// NewTransport returns the transport that a Client uses by default. Use it if you want to wrap that
// transport.
func NewTransport(files TLSFiles) (http.RoundTripper, error) { return newTransport(files, nil) }

func newTransport(files TLSFiles, dial dialFunc) (http.RoundTripper, error) {
	stamp := certs.Files(files).Stamp(time.Now())
	content, err := certs.Files(files).Load(nil)
	if err != nil {
		return nil, err
	}
	current := newHTTPTransport(content)
	if dial != nil {
		current.DialContext = dial
	}
	if files == (TLSFiles{}) {
		return current, nil
	}
	return &fileTransport{files: certs.Files(files), read: time.Now(), stamp: stamp, content: content, current: current}, nil
}

// fileTransport uses a new http.Transport when the files have changed. So later requests never use
// a connection that was made with an old certificate.
type fileTransport struct {
	files certs.Files

	mu      sync.Mutex  // guards the fields below
	read    time.Time   // when the files were last checked
	stamp   certs.Stamp // of content
	content *certs.Content
	current *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t *fileTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	pool, _ := r.Context().Value(poolKey{}).(*httpPool)
	return pool.transportLike(t.latest()).RoundTrip(r)
}

// CloseIdleConnections is called by http.Client.
func (t *fileTransport) CloseIdleConnections() {
	t.latest().CloseIdleConnections()
}

func (t *fileTransport) latest() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.read) < rereadAfter {
		return t.current
	}
	t.read = time.Now()
	stamp := t.files.Stamp(time.Now())
	if stamp.Matches(t.stamp) {
		return t.current
	}
	content, err := t.files.Load(t.content)
	if err != nil { // keep what works. Somebody may be replacing the files right now
		return t.current
	}
	t.stamp = stamp
	if content != t.content {
		t.current.CloseIdleConnections()
		next := newHTTPTransport(content)
		next.DialContext = t.current.DialContext
		t.content, t.current = content, next
	}
	return t.current
}

// currentTransport returns what a result of NewTransport uses at the moment.
func currentTransport(t http.RoundTripper) *http.Transport {
	if files, ok := t.(*fileTransport); ok {
		return files.latest()
	}
	return t.(*http.Transport)
}

// onlyHTTP1 returns a copy of t for an Upgrade, which HTTP/2 doesn't have.
func onlyHTTP1(t *http.Transport) *http.Transport {
	t = t.Clone()
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	t.TLSClientConfig.NextProtos = nil
	return t
}

// idleTimeout is how long an unused connection stays open. It is shorter than the server's, so that
// a write does not hit a connection that the server has just closed.
const idleTimeout = time.Minute

// maxIdleConnections is how many connections to a node stay open between calls. Over HTTP/1.1 each caller
// needs one, and a write answers many callers at once. With fewer they would keep closing and dialing.
const maxIdleConnections = 4096

// proxyOf returns the proxy for a request. A credential that goes over http:// would be readable there.
func proxyOf(r *http.Request) (*url.URL, error) {
	if r.URL.Scheme == "http" && r.Header.Get("Authorization") != "" {
		return nil, nil
	}
	return envproxy.Choose(r)
}

func newHTTPTransport(content *certs.Content) *http.Transport {
	return &http.Transport{
		Proxy:               proxyOf,
		TLSClientConfig:     content.ClientConfig(),
		ForceAttemptHTTP2:   true,
		DisableCompression:  true,
		MaxIdleConnsPerHost: maxIdleConnections,
		IdleConnTimeout:     idleTimeout,
		TLSHandshakeTimeout: idleTimeout, // a handshake outlasts its request, and then serves the next one
		// Keep-alive probes notice within 4 s that a node has vanished. That is soon enough to ask
		// another one before an acquire loses its place in the queue: see fsm.AbsenceMs.
		DialContext: resolving((&net.Dialer{
			Timeout:         3 * time.Second,
			KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3},
		}).DialContext),
		// A way can't replace the connections of a transport that the program has wrapped.
		HTTP2: &http.HTTP2Config{SendPingTimeout: idleTimeout / 2, PingTimeout: idleTimeout / 2},
	}
}
