package ways

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
	"github.com/fencekv/fencekv/internal/sys/lookup"
)

// rereadAfter is how long a transport uses its files before it looks for a change.
const rereadAfter = time.Second

// NewTransport returns a transport that notices when the files change. dial may be nil.
func NewTransport(files certs.Files, dial lookup.DialFunc) (http.RoundTripper, error) {
	stamp := files.Stamp(time.Now())
	content, err := files.Load(nil)
	if err != nil {
		return nil, err
	}
	current := newHTTPTransport(content)
	if dial != nil {
		current.DialContext = dial
	}
	if files == (certs.Files{}) {
		return current, nil
	}
	return &fileTransport{files: files, read: time.Now(), stamp: stamp, content: content, current: current}, nil
}

// NewTLSTransport is NewTransport with a fixed config, which may be nil.
func NewTLSTransport(config *tls.Config) http.RoundTripper {
	transport := newHTTPTransport(new(certs.Content))
	if config != nil {
		transport.TLSClientConfig = config.Clone() // net/http changes it
	}
	return transport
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

// CurrentTransport returns what a result of NewTransport uses at the moment.
func CurrentTransport(t http.RoundTripper) *http.Transport {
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

// MaxIdleConnections is how many connections to a node stay open between calls. Over HTTP/1.1 each caller
// needs one, and a write answers many callers at once. With fewer they would keep closing and dialing.
const MaxIdleConnections = 4096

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
		MaxIdleConnsPerHost: MaxIdleConnections,
		IdleConnTimeout:     links.IdleTimeout,
		TLSHandshakeTimeout: links.IdleTimeout, // a handshake outlasts its request, and then serves the next one
		// Keep-alive probes notice within 4 s that a node has vanished. That is soon enough to ask
		// another one before an acquire loses its place in the queue: see fsm.AbsenceMs.
		DialContext: resolving((&net.Dialer{
			Timeout:         3 * time.Second,
			KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3},
		}).DialContext),
		// A way can't replace the connections of a transport that the program has wrapped.
		HTTP2: &http.HTTP2Config{SendPingTimeout: links.IdleTimeout / 2, PingTimeout: links.IdleTimeout / 2},
	}
}
