// Package server runs one node and its HTTP API in this process. `fencekv serve` and package
// clienttest start their node here.
package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	stopLimit = 8 * time.Second // for each step of an orderly stop
	failLimit = time.Second     // the same for a node that stopped by itself, because its disk may hang
)

// Options describe the node.
type Options struct {
	HTTP             string                          // address to listen on for clients
	Listener         net.Listener                    // already listens on HTTP; nil to open one
	Hosts            []string                        // see httpapi.Config
	MaxConnections   int                             // of clients; 0 for no limit
	MaxFromAddress   int                             // the same for clients at one address
	TrustedProxies   []netip.Prefix                  // see httpapi.Config
	BehindProxy      bool                            // HTTP is on loopback, but others reach it through a proxy
	TLS              certs.Files                     // of HTTP; CA is for certificates of clients. No TLS without Cert
	NodeTLS          certs.Files                     // between nodes, for the node's own key. Without Cert, they need no authority
	AdminSecret      func() (wire.Secret, error)     // returns the first secret of a new cluster; nil to make one if it needs access control
	Insecure         bool                            // serve clients on a network without TLS or access control, too
	TerraformLockTTL time.Duration                   // see httpapi.Config
	RevocationLimit  time.Duration                   // see httpapi.Config
	StopWait         time.Duration                   // see cluster.Node.PrepareStop
	Node             cluster.Config                  // HTTPAddress follows from HTTP if it is empty
	DroppedLogLines  func() uint64                   // nil for none
	AuditLog         httpapi.AuditLog                // nil for none
	AuditReads       []string                        // see httpapi.Config
	LogRead          func(line []byte)               // see httpapi.Config
	LogWrite         func(line []byte)               // see httpapi.Config
	Wrap             func(http.Handler) http.Handler // goes around the API; nil for nothing

	ClientSecret func(issuerURL, clientID string) (string, error) // see httpapi.Config

	SettingProblems []wire.SettingProblem // those that the settings alone show
}

// BeginsOpen reports whether a cluster that this node founds has no access control.
func (o Options) BeginsOpen() bool {
	needsAccess := o.BehindProxy && !o.Insecure
	return o.AdminSecret == nil && IsLoopback(o.HTTP) && IsLoopback(o.Node.RaftBind) && !needsAccess
}

// Server is a running node.
type Server struct {
	URL  string // where clients reach the node
	Node *cluster.Node

	log          hclog.Logger
	stopWait     time.Duration
	certificates *certificates // nil without TLS
	handler      *httpapi.Handler
	http         *http.Server  // for clients
	forwarded    *http.Server  // for requests that other nodes forward
	admin        *http.Server  // for the owner of this machine
	served       chan error    // gets the end of each server
	rolloutsLeft chan struct{} // closed once the node has stopped continuing rollouts
}

// Start starts a node. It opens the HTTP listener first, because the nodes of a new cluster find each
// other over it.
func Start(o Options) (_ *Server, err error) {
	listener := o.Listener
	if listener == nil {
		if listener, err = net.Listen("tcp", o.HTTP); err != nil {
			return nil, fmt.Errorf("listen for clients: %w", err)
		}
	}
	scheme := "http"
	if o.TLS.Cert != "" {
		scheme = "https"
	}
	if o.Node.HTTPAddress == "" {
		o.Node.HTTPAddress = scheme + "://" + ownAddress(o.HTTP, listener.Addr())
	}
	if o.Node.Logger == nil {
		o.Node.Logger = hclog.NewNullLogger()
	}
	s := &Server{URL: o.Node.HTTPAddress, log: o.Node.Logger, stopWait: o.StopWait, served: make(chan error, 3)}
	log := s.log.Named("http")
	cfg := httpapi.Config{
		Logger: s.log, Hosts: o.Hosts, OwnHosts: hostNames(o.HTTP, o.Node.RaftBind, o.Node.RaftAdvertise),
		DroppedLogLines: o.DroppedLogLines, AuditLog: o.AuditLog, AuditReads: o.AuditReads, LogRead: o.LogRead, LogWrite: o.LogWrite,
		RevocationLimit: o.RevocationLimit, TerraformLockTTL: o.TerraformLockTTL, ClientSecret: o.ClientSecret, TrustedProxies: o.TrustedProxies,
	}
	cfg.CertificateEnds = make(map[string]func() time.Time)
	isExposed := o.BehindProxy || !IsLoopback(o.HTTP)
	cfg.Insecure, cfg.RequireAccess = o.Insecure && isExposed, !o.Insecure && isExposed
	if o.BehindProxy && !o.Insecure {
		o.Node.CheckStored = func(state *fsm.State) error { return refuseOpenStore(state, o.Node.Dir) }
	}
	if o.TLS.Cert != "" {
		if s.certificates, err = loadCertificates(o.TLS, s.URL, log); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
		cfg.CertificateEnds["http"], cfg.IsCertified = s.certificates.ends, s.certificates.hasName
	}
	var issued *nodeCertificate
	if o.NodeTLS.Cert != "" {
		if o.Node.Identity, err = cluster.OpenIdentity(o.Node.Dir, o.Node.Name, o.Node.Keys); err == nil {
			issued, err = loadNodeCertificate(o.NodeTLS, o.Node.Identity, s.log)
		}
		if err != nil {
			return nil, errors.Join(err, listener.Close())
		}
		o.Node.Issued = issued.current.Load
		cfg.CertificateEnds["raft"] = issued.ends
	}
	admin := firstAdmin{dir: o.Node.Dir, given: o.AdminSecret, encrypted: o.Node.Keys != nil, open: o.BeginsOpen()}
	o.Node.FirstAccess = admin.access
	if s.Node, err = cluster.Start(o.Node); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	bounded := newBoundedListener(listener, o.MaxConnections, o.MaxFromAddress, o.TrustedProxies)
	bounded.onSurplus = func(limit string) { s.Node.Troubles().Report(log, trouble.Connections, "", "reason", limit) }
	bounded.handshakes.onOverload = func() { s.Node.Troubles().Report(log, trouble.Handshakes, "") }
	bounded.intake.onOverload = func() { s.Node.Troubles().Report(log, trouble.Processor, "") }
	protected := &protections{node: s.Node, options: &o}
	cfg.Node, cfg.Metrics, cfg.SettingProblems = s.Node, append(bounded.metrics(), protected), protected.problems
	if issued != nil {
		s.follow(issued, issued.log)
	}
	if s.handler, err = httpapi.New(cfg); err != nil {
		return nil, errors.Join(err, listener.Close(), s.closeNode(stopLimit))
	}
	api := http.Handler(s.handler)
	if o.Wrap != nil {
		api = o.Wrap(api)
	}
	s.http = httpapi.NewHTTPServer(listener.Addr().String(), api)
	s.http.ErrorLog = log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})
	s.forwarded = httpapi.NewForwardedServer(api)
	s.forwarded.ErrorLog = s.http.ErrorLog
	s.serve(bounded)
	go func() { s.served <- s.forwarded.Serve(s.Node.ForwardedHTTP()) }()
	s.admin = httpapi.NewHTTPServer("", api)
	s.admin.ErrorLog = s.http.ErrorLog
	s.admin.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return httpapi.WithCaller(ctx, fsm.SocketCaller(conn.(*adminConn).user, o.Node.Name))
	}
	if socket, err := listenAdmin(o.Node.Dir, s.log); err != nil {
		// Some file systems have no sockets. The node can do without.
		s.log.Warn("there is no admin socket: fencekv access can't repair access control on this machine", "error", err)
	} else {
		go func() { s.served <- s.admin.Serve(socket) }()
	}
	protected.warn(s.log)
	s.rolloutsLeft = make(chan struct{})
	go func() {
		defer close(s.rolloutsLeft)
		s.handler.Lead()
	}()
	go s.reportLoopbackNames(o)
	go admin.checkFile(s.Node, s.log)
	if cfg.Insecure {
		go warnInsecure(s.Node.Done(), s.log)
	}
	if cfg.RequireAccess {
		go warnClosed(s.Node, o.Node.Dir, s.log)
	}
	s.log.Info("serving clients", "address", s.URL)
	return s, nil
}

// refuseOpenStore stops a member behind a proxy whose store has no access control. If it started and refused its
// clients, it would be ready, and a rolling restart would continue until no node serves.
func refuseOpenStore(state *fsm.State, dir string) error {
	if state.ClusterID() == "" || state.AccessControl() {
		return nil
	}
	return fmt.Errorf("--allow-hosts, --trusted-proxies or the advertised URL shows that this node is behind a proxy, "+
		"and access control is off, so everybody could read and change everything. The store is unchanged\n"+
		"Start the node with --insecure-allow-plaintext, which serves everybody. Give your clients credentials, and run: %s\n"+
		"Then remove the flag. If access control was switched on while this node was down, one start with the flag is enough",
		shell.Command("fencekv access enable --data %s", dir))
}

// warnInsecure warns every hour, until done is closed.
func warnInsecure(done <-chan struct{}, log hclog.Logger) {
	every := time.NewTicker(time.Hour)
	defer every.Stop()
	for {
		log.Warn("--insecure-allow-plaintext: others on the network may read and change what clients send")
		select {
		case <-done:
			return
		case <-every.C:
		}
	}
}

// warnClosed warns each time a node on a network begins to refuse its clients because access control is
// off. It returns when the node ends.
func warnClosed(node *cluster.Node, dir string, log hclog.Logger) {
	every := time.NewTicker(time.Second)
	defer every.Stop()
	for warned := false; ; {
		if node.Access().AccessControl() {
			warned = false
		} else if !warned {
			// The node's own state may be from before access control was switched on.
			state, err := node.Read(context.Background())
			if warned = err == nil && !state.AccessControl(); warned {
				log.Warn("this node refuses all clients, because other machines can reach it and access control is off",
					"fix", shell.Command("fencekv access enable --data %s", dir))
			}
		}
		select {
		case <-node.Done():
			return
		case <-every.C:
		}
	}
}

// IsLoopback reports whether only this machine can reach a listener on address.
func IsLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// serve begins to answer clients, with TLS if there are certificates for it.
func (s *Server) serve(listener *boundedListener) {
	if s.certificates == nil {
		go func() { s.served <- s.http.Serve(listener) }()
		return
	}
	listener.handshakes.signingTime = s.certificates.signingTime
	s.http.TLSConfig = limitingHandshakes(s.certificates.serverConfig())
	s.http.Handler = s.certificates.forgetUntrusted(s.http.Handler)
	usual := s.http.ConnContext
	s.http.ConnContext = func(ctx context.Context, conn net.Conn) context.Context { return withConn(usual(ctx, conn), conn) }
	s.follow(s.certificates, s.certificates.log)
	go func() { s.served <- s.http.ServeTLS(listener, "", "") }()
}

// follow uses new certificates from their files until the node ends.
func (s *Server) follow(c replaceable, log hclog.Logger) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	ctx, stop := context.WithCancel(context.Background())
	go follow(ctx, hangups, c, log, s.Node.Troubles())
	go func() {
		<-s.Node.Done()
		signal.Stop(hangups)
		stop()
	}()
}

// Run waits until ctx ends or the node stops by itself. Then it stops everything in good order.
func (s *Server) Run(ctx context.Context) (err error) {
	limit := stopLimit
	select {
	case <-ctx.Done():
		s.Node.PrepareStop(s.stopWait)
		s.log.Info("leaving")
		if err = s.Node.Err(); err != nil { // it has stopped by itself meanwhile
			limit = failLimit
		}
	case <-s.Node.Done():
		err, limit = s.Node.Err(), failLimit
	case err = <-s.served:
		// A node that stops by itself closes its port first. Then the reason is more useful than that.
		select {
		case <-s.Node.Done():
			err = s.Node.Err()
		case <-time.After(failLimit):
		}
	}
	return errors.Join(err, s.stop(limit, limit))
}

// stop ends the parts of the server in this order:
//
//  1. Another node becomes the leader. This one still answers, so no write fails.
//  2. Watches and waits for locks end, because they would not end by themselves.
//  3. The listener closes, and the requests under way get their answers. Those that take too long are cut
//     off. That is no failure of the node, because any slow client can cause it.
//  4. The stores close.
func (s *Server) stop(forRequests, forNode time.Duration) error {
	if err := s.endRequests(forRequests); err != nil {
		s.log.Warn("requests that are still under way are cut off", "after", forRequests, "error", err)
	}
	return s.Close(forNode)
}

func (s *Server) endRequests(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	s.Node.HandOver()
	s.handler.Drain()
	err := errors.Join(s.http.Shutdown(ctx), s.forwarded.Shutdown(ctx), s.admin.Shutdown(ctx), s.handler.AwaitLinks(ctx))
	select {
	case <-s.rolloutsLeft:
	case <-ctx.Done(): // their locks expire
	}
	return err
}

// Close stops the node at once. Requests under way get no answer.
func (s *Server) Close(limit time.Duration) error {
	err := errors.Join(s.http.Close(), s.forwarded.Close(), s.admin.Close())
	s.handler.Close()
	s.handler.Drain() // ends its work in the background
	return errors.Join(err, s.closeNode(limit))
}

func (s *Server) closeNode(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return s.Node.Close(ctx)
}
