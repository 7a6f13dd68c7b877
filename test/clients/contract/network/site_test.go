//go:build linux

package network

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// front is what a client gets as its endpoints.
type front string

const (
	listedNodes front = "listed nodes"
	oneName     front = "one name"      // with the addresses of all nodes
	oneProxy    front = "one proxy"     // by its IP address
	namedProxy  front = "a named proxy" // by its name
	threeNames  front = "three names"   // one for each node
	fiveNames   front = "five names"
)

func (f front) hasProxy() bool { return f == oneProxy || f == namedProxy }

// protocol is the best one that a site offers.
type protocol string

const (
	links protocol = "links"
	http1 protocol = "HTTP/1.1"
	http2 protocol = "HTTP/2.0"
)

var discardLog = log.New(io.Discard, "", 0)

// site is the network of one trial. Its hosts have their own loopback addresses, and the same port.
type site struct {
	*world
	t           *testing.T
	name        string
	nodeNames   []string // if the client lists them
	protocol    protocol
	scheme      string
	nodes       []*proxy.Port
	entrances   []*proxy.Port // to which the client connects: the nodes, or the proxy
	endpoints   []string
	ports       []*proxy.Port
	nextHost    netip.AddrPort
	began       time.Time
	tlsFiles    certs.Files
	trustedFile string // of the CA that the client gets

	leader       atomic.Value // the URL that the nodes name
	struck       atomic.Bool
	usedProtocol atomic.Bool

	mu      sync.Mutex // guards history
	history []string
}

// Several runs on one machine are unlikely to meet, because each begins at a random subnet.
var (
	firstSubnet = rand.Uint32N(100 << 8)
	subnets     atomic.Uint32
)

// newSubnet returns the first address of an unused part of the loopback network.
func newSubnet() netip.Addr {
	n := firstSubnet + subnets.Add(1)
	return netip.AddrFrom4([4]byte{127, byte(128 + n>>8), byte(n), 1})
}

func newSite(t *testing.T, w *world, c testCase, p protocol) *site {
	host := newSubnet()
	s := &site{
		world: w, t: t, name: fmt.Sprintf("kv-%x.test", host.As4()), protocol: p, scheme: "https",
		nextHost: netip.AddrPortFrom(host, 0), began: time.Now(), trustedFile: w.caFile,
	}
	if !c.hasTLS(p) {
		s.scheme = "http"
	}
	s.nodes = []*proxy.Port{s.newPort(), s.newPort(), s.newPort()}
	if c.front == fiveNames {
		s.nodes = append(s.nodes, s.newPort(), s.newPort())
	}
	s.entrances = s.nodes
	if c.front.hasProxy() {
		s.entrances = []*proxy.Port{s.newPort()}
	}
	s.leader.Store("") // the Go client would bypass the name or the proxy
	if c.front == listedNodes {
		s.leader.Store(s.urlOf(s.nodes[0]))
	}
	s.atEntrances(func(p *proxy.Port) { s.endpoints = append(s.endpoints, s.urlOf(p)) })
	if c.front == oneName || c.front == namedProxy {
		s.endpoints = []string{s.urlOfName(s.name)}
	}
	if c.front == threeNames || c.front == fiveNames {
		for i := range s.nodes {
			s.nodeNames = append(s.nodeNames, fmt.Sprintf("n%d.%s", i+1, s.name))
			s.endpoints[i] = s.urlOfName(s.nodeNames[i])
		}
	}
	s.resolve(proxy.Record{Addresses: hostsOf(s.entrances)})
	if c.program != "" {
		s.startShipped(c.program)
	} else {
		s.startServers(c)
	}
	return s
}

func (s *site) startServers(c testCase) {
	issue := s.issueCertificate
	if c.fault.issuingCA {
		issue = s.issueBelowRoot
	}
	certificate := issue()
	if !c.front.hasProxy() {
		for i, port := range s.nodes {
			s.serve(port, s.entrance(s.node(i)), certificate)
		}
		return
	}
	for i, port := range s.nodes {
		s.serve(port, s.node(i), nil)
	}
	handler := s.unluckyProxy()
	if c.fault.likeApache {
		handler = likeApache(handler)
	}
	s.serve(s.entrances[0], s.entrance(handler), certificate)
}

// likeApache refuses an escaped slash in a path, as Apache does by default.
func likeApache(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(strings.ToUpper(r.URL.EscapedPath()), "%2F") {
			http.NotFound(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// issueCertificate returns one for all hosts, or nil if the site has no TLS.
func (s *site) issueCertificate() *tls.Certificate {
	if s.scheme == "http" {
		return nil
	}
	hosts := append([]string{s.name}, s.nodeNames...)
	for _, host := range hostsOf(s.ports) {
		hosts = append(hosts, host.String())
	}
	issued, err := s.authority.Node(strings.TrimSuffix(s.name, ".test"), hosts)
	must(s.t, err)
	s.tlsFiles = issued.Files()
	certificate, err := tls.LoadX509KeyPair(s.tlsFiles.Cert, s.tlsFiles.Key)
	must(s.t, err)
	return &certificate
}

func (s *site) serve(port net.Listener, handler http.Handler, certificate *tls.Certificate) {
	if certificate != nil {
		config := &tls.Config{Certificates: []tls.Certificate{*certificate}, CurvePreferences: []tls.CurveID{tls.X25519}}
		if s.protocol != http1 {
			config.NextProtos = []string{"h2", "http/1.1"}
		}
		port = tls.NewListener(port, config)
	}
	server := &http.Server{Handler: handler, ErrorLog: discardLog}
	go server.Serve(port) // ends with the port
}

// entrance notes the client's requests. It delays reads of keys, so that those of a burst overlap.
func (s *site) entrance(next http.Handler) http.Handler {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		used := protocol(cmp.Or(r.Header.Get(headerProtocol), r.Proto))
		if r.Header.Get("Upgrade") != "" {
			used = links
		}
		if used == s.protocol {
			s.usedProtocol.Store(true)
		}
		s.note(fmt.Sprint(r.RemoteAddr, " to ", r.Context().Value(http.LocalAddrContextKey), ": ", r.Method, " ", r.URL))
		if r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/v1/kv/") {
			<-time.After(700 * time.Millisecond)
		}
		next.ServeHTTP(w, r)
	})
	if s.protocol == links {
		return handler
	}
	return proxy.WithoutLinks(handler)
}

// unluckyProxy has no health checks, timeouts or retries. It responds with 502 for a node that is down.
// Until the fault it uses only the first node, so that the fault hits all links, polls and watches. Then
// that node gets every other request for each path, so each renewal fails once.
func (s *site) unluckyProxy() http.Handler {
	order := []int{0, 1, 0, 2}
	var turns sync.Map // a counter for each path
	return &httputil.ReverseProxy{
		Transport: &http.Transport{MaxIdleConnsPerHost: burstSize}, ErrorLog: discardLog,
		Rewrite: func(r *httputil.ProxyRequest) {
			node := 0
			if s.struck.Load() {
				turn, _ := turns.LoadOrStore(r.In.URL.Path, new(atomic.Int32))
				node = order[int(turn.(*atomic.Int32).Add(1)-1)%len(order)]
				s.note(fmt.Sprintf("    the proxy chooses n%d", node+1))
			}
			r.SetURL(&url.URL{Scheme: "http", Host: s.nodes[node].Addr().String()})
			r.Out.Header.Set("Via", "1.1 proxy")
		},
	}
}

func (s *site) newPort() *proxy.Port {
	port := proxy.NewPort(s.t, s.nextHost.String())
	s.nextHost = netip.AddrPortFrom(s.nextHost.Addr().Next(), addressOf(port).Port())
	s.ports = append(s.ports, port)
	return port
}

// resolve sets the record of the site's name. The nodes' names get its delay and its code.
func (s *site) resolve(r proxy.Record) {
	s.dns.Set(s.name, r)
	for i, name := range s.nodeNames {
		r.Addresses = hostsOf(s.nodes[i : i+1])
		s.dns.Set(name, r)
	}
}

func (s *site) atEntrances(do func(*proxy.Port)) {
	for _, port := range s.entrances {
		do(port)
	}
}

// accepted returns how many connections the client has opened.
func (s *site) accepted() (count int) {
	s.atEntrances(func(p *proxy.Port) { count += p.Accepted() })
	return count
}

// note adds to the history that a failure shows.
func (s *site) note(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history = append(s.history, fmt.Sprintf("%6.2f s  %s", time.Since(s.began).Seconds(), text))
}

func (s *site) requests() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.history, "\n")
}

func (s *site) close() {
	for _, port := range s.ports {
		port.Close()
	}
}

func (s *site) urlOf(p *proxy.Port) string { return s.scheme + "://" + p.Addr().String() }

func (s *site) urlOfName(name string) string {
	return fmt.Sprintf("%s://%s:%d", s.scheme, name, s.nextHost.Port())
}

func addressOf(p *proxy.Port) netip.AddrPort { return netip.MustParseAddrPort(p.Addr().String()) }

func hostsOf(ports []*proxy.Port) (hosts []netip.Addr) {
	for _, port := range ports {
		hosts = append(hosts, addressOf(port).Addr())
	}
	return hosts
}
