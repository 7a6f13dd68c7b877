package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/gorilla/mux"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/internal/admit"
	"github.com/fencekv/fencekv/internal/expiry"
	"github.com/fencekv/fencekv/internal/login"
	"github.com/fencekv/fencekv/schema"
)

// Timeouts and limits of the HTTP server. Uploads, long waits and streams change the
// deadlines of their own requests.
const (
	headerTimeout  = 5 * time.Second  // for the caller to send the headers
	requestTimeout = 30 * time.Second // for the caller to send the whole request
	answerTimeout  = 60 * time.Second // for the node to answer and the caller to read it
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 8192
	maxStreams     = 100 // requests at once on a connection of HTTP/2. RFC 9113 advises against fewer
)

// Handler serves the HTTP API of one node. It routes every request. Everything that
// changes between requests belongs to the types of its fields.
type Handler struct {
	node     Node
	name     string // of the node
	insecure bool   // Config.Insecure
	log      hclog.Logger
	routes   *mux.Router
	paths    map[*mux.Route]*routePath

	certificates map[string]func() time.Time // Config.CertificateEnds
	terraformTTL time.Duration               // Config.TerraformLockTTL
	bodyTimeout  time.Duration               // Config.BodyTimeout
	wholeBatch   int64                       // bytes up to which the batch of a proxy is read before it is answered

	hosts     hostCheck
	proxies   *proxies
	access    *access
	logins    *login.Service
	gate      *admit.Gate
	schemas   *schema.Checker
	store     *storeID
	states    stateReader
	lists     *openLists
	answers   *answerer
	forwarder *forwarder
	watches   *watches
	links     *links
	metrics   *metrics

	draining context.Context // ends with Drain
	drain    context.CancelFunc
}

// New returns the handler for cfg.
func New(cfg Config) (*Handler, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("http configuration: %w", err)
	}
	self := cfg.Node.Hello()
	draining, drain := context.WithCancel(context.Background())
	h := &Handler{
		node: cfg.Node, name: self.Name, insecure: cfg.Insecure, certificates: cfg.CertificateEnds, log: cfg.Logger.Named("http"),
		hosts:    hostCheck{advertised: hostOfURL(self.HTTPAddress), allowed: cfg.Hosts, voterURLs: cfg.Node.VoterURLs},
		gate:     admit.NewGate(draining, cfg.limits()),
		schemas:  schema.NewChecker(),
		draining: draining, drain: drain,
		access: &access{node: cfg.Node, required: cfg.RequireAccess, limit: cfg.RevocationLimit, newest: pacedReader{node: cfg.Node}},
	}
	h.terraformTTL, h.bodyTimeout = cfg.TerraformLockTTL, cfg.BodyTimeout
	h.proxies, h.wholeBatch = newProxies(&cfg, self.HTTPAddress), cfg.MaxBodies/8
	h.lists = newOpenLists(cfg.Node, h.gate)
	h.store = &storeID{node: cfg.Node}
	h.states = stateReader{node: cfg.Node, store: h.store, name: self.Name, access: h.access}
	h.metrics = newMetrics(&cfg, h.gate)
	h.access.uses = expiry.NewRecorder(draining, cfg.Node)
	h.metrics.registry.MustRegister(expiry.Collector(cfg.Node.Access))
	h.logins = login.New(cfg.Node, h.access.newest.read, h.log)
	h.metrics.registry.MustRegister(h.logins.Metrics()...)
	h.answers = &answerer{node: cfg.Node, store: h.store, name: self.Name, nameHeader: []string{self.Name}, log: h.log, metrics: h.metrics, audit: auditor{cfg.AuditLog, self.Name}, gate: h.gate, proxies: h.proxies}
	h.forwarder = newForwarder(cfg.Node, self.Name, h.log, h.answers)
	h.watches = newWatches(cfg.Node, h.states, h.gate, h.metrics, draining)
	h.links = newLinks(h)
	h.routes = h.router()
	h.orderTreeWrites()
	go h.access.catchUp(draining)
	return h, nil
}

// ServeHTTP answers one request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.answers.setCommonHeaders(w, r.Method)
	r = h.proxies.withClientAddress(r)
	defer discardBody(w, r)
	if isSurplus(r) {
		w.Header().Set("Connection", "close")
		h.answers.refuseLater(w, r, errSurplus)
		return
	}
	c := h.newCall(r)
	defer c.release()
	if err := c.ticket.Enter(); err != nil { // before routing, so that a refusal costs little
		h.answers.refuseLater(w, r, err)
		return
	}
	if err := h.hosts.check(r); err != nil {
		h.answers.refuse(w, &c, err)
		return
	}
	e, err := h.findEndpoint(w, &c)
	if err != nil {
		h.answers.refuse(w, &c, err)
		return
	}
	if interval := c.preferredHeartbeat(); interval > 0 {
		h.serveWithHeartbeat(w, &c, e, interval)
		return
	}
	h.serve(w, &c, e)
}

// Drain ends all watches and long polls, and refuses new ones. It sends all delayed refusals, and links
// accept no more calls. Call it before the server shuts down, because the server waits for its requests.
func (h *Handler) Drain() { h.drain() }

// AwaitLinks waits after Drain until the calls on links are answered. http.Server.Shutdown doesn't.
func (h *Handler) AwaitLinks(ctx context.Context) error { return h.links.await(ctx) }

// Close closes all links at once, and the idle connections to other nodes.
func (h *Handler) Close() {
	h.links.close()
	h.forwarder.closeIdle()
}

// NewHTTPServer returns a server for clients on addr. It speaks HTTP/1.1 and HTTP/2. Without
// TLS it speaks HTTP/2 only on loopback addresses, so that strangers can't reach that much
// code. It limits the time a request may take and the size of its headers.
func NewHTTPServer(addr string, handler http.Handler) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	if local, err := netip.ParseAddrPort(addr); err == nil {
		protocols.SetUnencryptedHTTP2(local.Addr().IsLoopback())
	}
	return &http.Server{
		Addr:              addr,
		Handler:           handler,
		Protocols:         &protocols,
		ConnContext:       withSurplus,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       requestTimeout,
		WriteTimeout:      answerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxStreams},

		DisableGeneralOptionsHandler: true,
	}
}

// NewForwardedServer returns a server for the requests that other nodes forward. Use it on the
// listener of cluster.Node.ForwardedHTTP, whose connections are encrypted already.
func NewForwardedServer(handler http.Handler) *http.Server {
	server := NewHTTPServer("", handler)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.HTTP2.MaxConcurrentStreams = 1 << 20 // another node sends all on one connection, and has its own limits
	server.ConnContext = withMember
	return server
}

// extendAnswerTime moves the deadline of an answer that comes later than the server's own
// timeout allows.
func extendAnswerTime(w http.ResponseWriter, patience time.Duration) {
	if patience <= answerTimeout/2 {
		return
	}
	// It fails only in tests whose ResponseWriter has no deadlines.
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(patience + answerTimeout))
}
