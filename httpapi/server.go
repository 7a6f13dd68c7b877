package httpapi

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/gorilla/mux"
	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/admin"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/driver"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/internal/keys"
	"github.com/fencekv/fencekv/httpapi/internal/locks"
	"github.com/fencekv/fencekv/httpapi/internal/login"
	"github.com/fencekv/fencekv/httpapi/internal/metrics"
	"github.com/fencekv/fencekv/httpapi/internal/releases"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/internal/unseen"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// Handler serves the HTTP API of one node. It routes every request. Everything that
// changes between requests belongs to the types of its fields.
type Handler struct {
	node        Node
	name        string // of the node
	log         hclog.Logger
	bodyTimeout time.Duration // Config.BodyTimeout
	routes      *mux.Router
	paths       map[*mux.Route]*routePath
	early       []earlyRoute

	hosts     hostCheck
	access    *access.Checker
	gate      *admit.Gate
	schemas   *schema.Checker
	states    store.Reader
	submitter *store.Submitter
	answers   *answer.Sender
	forwarder *store.Forwarder
	links     *links
	metrics   *metrics.Set
	unseen    *unseen.Memory
	locks     *locks.Handlers
	rollouts  *driver.Leader
	releases  *releases.Leader

	draining context.Context // ends with Drain
	drain    context.CancelFunc
}

// New returns the handler for cfg.
func New(cfg Config) (*Handler, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("http configuration: %w", err)
	}
	node, self := cfg.Node, cfg.Node.Hello()
	draining, drain := context.WithCancel(context.Background())
	h := &Handler{
		node: node, name: self.Name, log: cfg.Logger.Named("http"), bodyTimeout: cfg.BodyTimeout,
		hosts:    hostCheck{advertised: hostOfURL(self.HTTPAddress), allowed: cfg.Hosts, own: cfg.OwnHosts, certified: cfg.IsCertified, voterURLs: node.VoterURLs},
		access:   access.New(draining, node, cfg.RequireAccess, cfg.RevocationLimit),
		gate:     admit.NewGate(draining, cfg.limits()),
		schemas:  schema.NewChecker(),
		unseen:   unseen.New(node.Access),
		draining: draining, drain: drain,
	}
	h.metrics = metrics.New(&metrics.Config{
		Node: node, DroppedLogLines: cfg.DroppedLogLines, AuditLog: cfg.AuditLog, CertificateEnds: cfg.CertificateEnds, Insecure: cfg.Insecure,
	}, h.gate)
	h.metrics.Registry.MustRegister(expiry.Collector(node.Access), h.gate.ThrottlingMetrics(), h.unseen)
	h.metrics.Registry.MustRegister(cfg.Metrics...)
	h.answers = answer.NewSender(node, h.log, cfg.AuditLog, h.metrics, h.gate, answer.NewProxies(cfg.TrustedProxies, h.hosts.mayBeShared, self.HTTPAddress))
	h.answers.AuditReads(cfg.AuditReads, cfg.LogRead)
	h.answers.AuditWrites(cfg.AuditReads, cfg.LogWrite)
	h.states = store.Reader{Node: node, Store: h.answers.Store, Name: h.name, Access: h.access}
	h.forwarder = store.NewForwarder(node, h.name, h.log, h.answers)
	h.submitter = store.NewSubmitter(draining, node, h.access, h.schemas, h.forwarder)
	h.locks = &locks.Handlers{
		Name: h.name, States: h.states, Submitter: h.submitter, Answers: h.answers, TerraformTTL: cfg.TerraformLockTTL,
		Now: h.access.Clock.Now,
	}
	h.links = newLinks(h)
	groups := h.newGroups(&cfg)
	h.routes = h.router(groups.routes())
	h.orderTreeWrites()
	h.rollouts = &driver.Leader{
		Node: node, Name: h.name, Now: h.access.Clock.Now, Submitter: h.submitter, Log: cfg.Logger.Named("rollouts"),
		CompleteQuery: groups.keys.CompleteQuery, PlanAbort: keys.PlanAbort,
	}
	return h, nil
}

// groups have the handlers that x-handler names in openapi/openapi.yaml. Each has only the part of the
// node that it needs.
type groups struct {
	keys       *keys.Handlers
	members    *admin.Members
	principals *admin.Principals
	backups    *admin.Backups
	health     *admin.Health
	sessions   *admin.Sessions
	locks      *locks.Handlers
	links      *links
	pages      pageHandlers
}

func (h *Handler) newGroups(cfg *Config) groups {
	troubles := trouble.NewSet(h.draining.Done())
	if node, ok := h.node.(admin.Troubled); ok {
		troubles = node.Troubles()
	}
	h.gate.ReportThrottling(func(principal string, t wire.Throttled) {
		troubles.Report(h.log, trouble.Throttled, principal, "principal", principal, "limit", t.Limit)
	})
	logins := login.New(h.node, h.access.Newest.Read, h.log, troubles)
	h.metrics.Registry.MustRegister(logins.Metrics()...)
	h.releases = &releases.Leader{
		Node: h.node, Index: releases.NewIndex(h.node, h.schemas), Now: h.access.Clock.Now, Troubles: troubles, Log: cfg.Logger.Named("canaries"),
	}
	watches := &keys.Watches{
		Node: h.node, Access: h.access, States: h.states, Gate: h.gate, Metrics: h.metrics, Canaries: h.releases.Index, Draining: h.draining,
	}
	return groups{
		&keys.Handlers{
			Node: h.node, Access: h.access, States: h.states, Submitter: h.submitter, Answers: h.answers, Schemas: h.schemas,
			Lists: keys.NewOpenLists(h.node, h.gate), Gate: h.gate, Log: h.log, WholeBatch: cfg.MaxBodies / 8, Draining: h.draining,
			Watches: watches, Configs: keys.NewConfigs(watches, cfg.limits().Answers/2), Unseen: h.unseen,
		},
		&admin.Members{Node: h.node, Name: h.name, Access: h.access, Answers: h.answers, Forwarder: h.forwarder},
		&admin.Principals{Access: h.access, States: h.states, Submitter: h.submitter, Answers: h.answers, Logins: logins, Throttled: h.gate.Throttled},
		&admin.Backups{Node: h.node, Name: h.name, Access: h.access, States: h.states, Answers: h.answers, Gate: h.gate, Log: h.log},
		&admin.Health{
			Node: h.node, Name: h.name, Insecure: cfg.Insecure, Certificates: cfg.CertificateEnds, AuditReads: cfg.AuditReads,
			AuditLog: cfg.AuditLog != nil, SettingProblems: cfg.SettingProblems,
			Access: h.access, Forwarder: h.forwarder, Metrics: h.metrics, Log: h.log,
		},
		&admin.Sessions{Access: h.access, Answers: h.answers, SignOn: login.NewSignOn(logins, cfg.ClientSecret)},
		h.locks, h.links,
		pageHandlers{},
	}
}

// ServeHTTP answers one request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.answers.SetCommonHeaders(w, r.Method)
	r = h.answers.Proxies.WithClientAddress(r)
	defer call.DiscardBody(w, r)
	c := h.newCall(r)
	defer c.Release()
	if isSurplus(r) {
		w.Header().Set("Connection", "close")
		if !c.Is(call.Vital) {
			h.answers.RefuseLater(w, &c, errSurplus)
			return
		}
	}
	if err := c.Ticket.Enter(); err != nil { // before routing, so that a refusal costs little
		h.answers.RefuseLater(w, &c, err)
		return
	}
	if err := h.hosts.check(&c); err != nil {
		h.answers.Refuse(w, &c, err)
		return
	}
	e, err := h.findEndpoint(w, &c)
	if err != nil {
		h.answers.Refuse(w, &c, err)
		return
	}
	if interval := c.PreferredHeartbeat(); interval > 0 {
		h.serveWithHeartbeat(w, &c, e, interval)
		return
	}
	h.serve(w, &c, e)
}

// Lead does the leader's work on configuration whenever the node leads. It keeps the records of canaries, and finishes or
// undoes the rollouts of apply --unattended whose pipeline is gone. It returns after Drain. Call it at most once.
func (h *Handler) Lead() {
	var work sync.WaitGroup
	work.Go(func() { h.releases.Run(h.draining) })
	work.Go(func() { h.rollouts.Run(h.draining) })
	work.Wait()
}

// Drain ends all watches, long polls and waits for locks, also new ones. It sends all delayed refusals, and
// links accept no more calls. Call it before the server shuts down, because the server waits for its requests.
func (h *Handler) Drain() { h.drain() }

// AwaitLinks waits after Drain until the calls on links are answered. http.Server.Shutdown doesn't.
func (h *Handler) AwaitLinks(ctx context.Context) error { return h.links.await(ctx) }

// Close closes all links at once, and the idle connections to other nodes.
func (h *Handler) Close() {
	h.links.close()
	h.forwarder.CloseIdle()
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
		Handler:           limitHeaders(handler),
		Protocols:         &protocols,
		ConnContext:       withListener,
		ReadHeaderTimeout: call.HeaderTimeout,
		ReadTimeout:       call.RequestTimeout,
		WriteTimeout:      call.AnswerTimeout,
		IdleTimeout:       call.IdleTimeout,
		MaxHeaderBytes:    call.MaxHeaderBytes,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: call.MaxStreams},

		DisableGeneralOptionsHandler: true,
	}
}

// withListener adds the limits of its listener to the context of a connection.
func withListener(ctx context.Context, conn net.Conn) context.Context {
	conn = asAccepted(conn)
	return admit.WithTurns(withSurplus(ctx, conn), conn)
}

// asAccepted returns the connection that the listener knows, which lies below any TLS.
func asAccepted(conn net.Conn) net.Conn {
	if encrypted, ok := conn.(*tls.Conn); ok {
		return encrypted.NetConn()
	}
	return conn
}

// NewForwardedServer returns a server for the requests that other nodes forward. Use it on the
// listener of cluster.Node.ForwardedHTTP, whose connections are encrypted already.
func NewForwardedServer(handler http.Handler) *http.Server {
	server := NewHTTPServer("", handler)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.HTTP2.MaxConcurrentStreams = 1 << 20 // another node sends all on one connection, and has its own limits
	server.ConnContext = call.WithMember
	return server
}

// newCall returns the call for r. Call release when it is answered.
func (h *Handler) newCall(r *http.Request) call.Call {
	early, class := h.earlyTraits(r.URL.Path), admit.Ordinary
	switch {
	case early&call.KeepsLease != 0:
		class = admit.Holder
	case early&call.ForTerraform != 0:
		class = admit.Bulk
	case early&call.Vital != 0:
		class = admit.Vital
	}
	return call.Call{Request: r, Traits: early, Ticket: h.gate.NewTicket(class), BodyTimeout: h.bodyTimeout}
}

// treeOrderer is a Node at which writes under tree schemas can take turns. A *cluster.Node is one.
type treeOrderer interface {
	OrderTreeWrites(await func(context.Context, *fsm.Command) (done func(), err error))
}

func (h *Handler) orderTreeWrites() {
	if node, ok := h.node.(treeOrderer); ok {
		node.OrderTreeWrites(func(ctx context.Context, c *fsm.Command) (func(), error) { return h.schemas.AwaitTurn(ctx, h.node, c) })
	}
}

// WithCaller returns a context for requests whose sender is known already, because only they can reach
// the listener. Use it in http.Server.ConnContext.
func WithCaller(ctx context.Context, who fsm.Who) context.Context {
	return context.WithValue(ctx, access.CallerKey{}, who)
}
