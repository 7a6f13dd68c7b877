package client_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/certs"
)

// protocol is what a client and its site speak.
type protocol string

const (
	links protocol = "links"
	http1 protocol = "HTTP1"
	http2 protocol = "HTTP2"

	never = time.Hour
)

var (
	onlyLinks    = []protocol{links}
	plainHTTP    = []protocol{http1, http2}
	allProtocols = []protocol{links, http1, http2}

	siteHosts = []string{"n1", "n2", "n3", "n4", "n5", "n6", "n7"}
)

// site is a network in memory and in simulated time. Unlike network, it lies below TLS and the client's real pools.
type site struct {
	*testing.T
	client   *client.Client
	protocol protocol
	files    certs.Files
	tls      *tls.Config
	accepted chan net.Conn

	mu     sync.Mutex // guards the fields below
	faults faults
	lines  []*line // one for each dial
}

// faults apply to new lookups, connections and requests.
type faults struct {
	only string // a host; default: all

	lookup      time.Duration
	lookupError error
	firewall    bool          // dials time out after 2 s
	handshake   time.Duration // until the server reads from a connection
	dropped     bool          // it then closes it instead
	upgrade     time.Duration // until the response to an Upgrade
	noUpgrade   bool          // that is 503
	node        node          // default: every call succeeds
}

// line is a connection, or a dial that has failed.
type line struct {
	dialedAt          time.Time
	forgotten, closed atomic.Bool
}

// siteCase is a rule about connections.
type siteCase struct {
	name      string
	protocols []protocol
	endpoints int
	run       func(*site)
}

func runAtSites(t *testing.T, cases []siteCase) {
	var files certs.Files
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { // for a certificate that is valid in simulated time
		ca, err := authority.Create(dir)
		if err != nil {
			t.Fatal(err)
		}
		issued, err := ca.Node("n1", siteHosts)
		if err != nil {
			t.Fatal(err)
		}
		files = issued.Files()
	})
	for _, c := range cases {
		for _, p := range c.protocols {
			t.Run(fmt.Sprintf("%s,%s", c.name, p), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newSite(t, p, files)
					s.connect("https://", c.endpoints)
					c.run(s)
				})
			})
		}
	}
}

func newSite(t *testing.T, p protocol, files certs.Files) *site {
	s := &site{T: t, protocol: p, files: files, accepted: make(chan net.Conn)}
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	s.must(err)
	s.tls = &tls.Config{Certificates: []tls.Certificate{pair}, CurvePreferences: []tls.CurveID{tls.X25519}}
	if p == http2 {
		s.tls.NextProtos = []string{"h2"}
	}
	go (&http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}).Serve(s)
	t.Cleanup(func() { <-time.After(2 * never) }) // lets all that hangs end
	return s
}

// connect gives the site a new client, which lists the first hosts.
func (s *site) connect(scheme string, endpoints int) {
	cfg := client.Config{TLS: client.TLSFiles{CA: s.files.CA}, PlainHTTP: s.protocol != links}
	for _, host := range siteHosts[:endpoints] {
		cfg.Endpoints = append(cfg.Endpoints, scheme+host)
	}
	var err error
	s.client, err = connect(s.T, cfg)
	s.must(err)
	s.client.UseNetwork(s.dial, s.lookUp)
}

func (s *site) set(f faults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = f
}

// forget drops all further packets of the open connections, like NAT. It returns those connections.
func (s *site) forget() []*line {
	lines := s.dialed()
	for _, l := range lines {
		l.forgotten.Store(true)
	}
	return lines
}

func (s *site) dialed() []*line {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lines)
}

// try makes one try, which may take up to limit.
func (s *site) try(t client.Traffic, endpoint int, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	defer cancel()
	return s.client.Try(ctx, t, endpoint)
}

// retry makes short tries at the first endpoint, until one succeeds or the time is over.
func (s *site) retry(t client.Traffic, limit time.Duration) error {
	for end := time.Now().Add(limit); ; <-time.After(100 * time.Millisecond) {
		if err := s.try(t, 0, 450*time.Millisecond); err == nil || time.Now().After(end) {
			return err
		}
	}
}

func (s *site) wantDials(want int) {
	s.Helper()
	if got := len(s.dialed()); got != want {
		s.Errorf("got %d dials, want %d", got, want)
	}
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) faultsAt(host string) faults {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faults.only != "" && s.faults.only != host {
		return faults{node: s.faults.node}
	}
	return s.faults
}

// lookUp gives each name itself as its address.
func (s *site) lookUp(ctx context.Context, host string) ([]string, error) {
	f := s.faultsAt(host)
	select {
	case <-time.After(f.lookup):
		return []string{host}, f.lookupError
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *site) dial(_ context.Context, _, address string) (net.Conn, error) {
	host, port, _ := strings.Cut(address, ":")
	f, l := s.faultsAt(host), &line{dialedAt: time.Now()}
	s.mu.Lock()
	s.lines = append(s.lines, l)
	s.mu.Unlock()
	if f.firewall {
		<-time.After(2 * time.Second)
		return nil, os.ErrDeadlineExceeded
	}
	caller, near := net.Pipe()
	far, server := net.Pipe()
	context.AfterFunc(s.Context(), func() { _ = errors.Join(near.Close(), far.Close()) })
	go l.relay(near, far)
	go l.relay(far, near)
	time.AfterFunc(f.handshake, func() {
		if f.dropped {
			server.Close()
			return
		}
		if port == "443" {
			server = tls.Server(server, s.tls)
		}
		select {
		case s.accepted <- server:
		case <-s.Context().Done():
		}
	})
	return caller, nil
}

// relay has a buffer, because a write that blocks under a mutex would stop the clock.
func (l *line) relay(from, to net.Conn) {
	packets := make(chan []byte, 256)
	defer close(packets)
	go func() {
		for packet := range packets {
			to.Write(packet)
		}
		to.Close()
	}()
	buffer := make([]byte, 4<<10)
	for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
		if !l.forgotten.Load() {
			packets <- slices.Clone(buffer[:n])
		}
	}
	l.closed.Store(true)
}

func (s *site) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.Context().Done():
		return nil, net.ErrClosed
	}
}

func (s *site) Close() error   { return nil }
func (s *site) Addr() net.Addr { return &net.TCPAddr{} }

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != "" {
		s.serveUpgrade(w, r)
		return
	}
	response, _ := s.play(r) // these nodes always respond
	for name, values := range response.Header {
		w.Header()[name] = values
	}
	w.WriteHeader(response.StatusCode)
	io.Copy(w, response.Body)
}

func (s *site) serveUpgrade(w http.ResponseWriter, r *http.Request) {
	f := s.faultsAt(r.Host)
	<-time.After(f.upgrade)
	if f.noUpgrade {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	io.WriteString(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: "+link.Protocol+"\r\n\r\n")
	frames := link.NewConn(conn, conn)
	defer frames.Close()
	frames.Send(hello)
	(&network{nodes: map[string]node{r.Host: s.play}}).serveLink(r, frames)
}

func (s *site) play(r *http.Request) (*http.Response, error) {
	if play := s.faultsAt(r.Host).node; play != nil {
		return play(r)
	}
	return script("ok")(r)
}

// respondsAfter plays a node at which every call takes that long.
func respondsAfter(d time.Duration) node {
	return func(r *http.Request) (*http.Response, error) {
		<-time.After(d)
		return script("ok")(r)
	}
}
