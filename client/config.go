package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/turns"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/lookup"
)

// DefaultTimeout is used if Config.Timeout is 0.
const DefaultTimeout = 10 * time.Second

// Config says which cluster a Client talks to, and how. Only Endpoints is required.
type Config struct {
	// Endpoints are the base URLs of the nodes, for example https://n1.example:8700. List all nodes,
	// so that the client still finds the cluster when some are down. It also sends writes directly
	// to the leader then, which is faster. Watches and stale reads use the first endpoint until it fails.
	// A name with several addresses counts as several endpoints, unless you set Transport or Dial.
	Endpoints []string

	// OnlyEndpoints keeps the client from going to a leader that is not in Endpoints. The listed
	// nodes forward the calls then. Set it if all calls must pass through a proxy, for example.
	OnlyEndpoints bool

	// AuthToken is the credential that the cluster's operator gave you. Leave it empty if the
	// cluster needs none. The client sends it without TLS only to this machine, see AllowPlaintext.
	AuthToken string

	// AuthTokenFile is a file with the credential, and replaces AuthToken. The client reads it
	// again when a node answers with status 401. So if something else renews the credential in
	// time, your program does not have to restart.
	AuthTokenFile string

	// LoginTokenFile is a file with a token of an issuer that the cluster knows, such as that of a
	// Kubernetes service account. It replaces AuthToken. The client logs in with it, and reads it again
	// for each login: before the credential expires, and when a node has refused it.
	LoginTokenFile string

	// LoginToken replaces LoginTokenFile for a token that comes from a call, as in GitHub Actions. The
	// client calls it for each login, one call at a time. It must return when ctx ends.
	LoginToken func(ctx context.Context) (string, error)

	// LoginTTL asks for credentials that last this long, even if the token does not. Set it if you pass
	// AuthToken to a program that can't log in again. Logins fail above the limit of the issuer.
	LoginTTL time.Duration

	// AllowPlaintext lets the client send the credential over http:// to other machines. Set it only if
	// something else encrypts the traffic, for example a service mesh.
	AllowPlaintext bool

	// Timeout limits a call, including all its retries. The time that Lock waits for a lock does
	// not count. One try gets a third of Timeout, but at least a second. A status request that checks
	// the node first has its own time. Default: DefaultTimeout.
	Timeout time.Duration

	// TLS names the files for https endpoints. Set it if the nodes' certificates come from your own
	// CA, or if you have a client certificate. If you set Transport, configure TLS there instead.
	TLS TLSFiles

	// Transport replaces the HTTP transport, for example to trace requests. Wrap the result of
	// NewTransport to keep its timeouts. A Transport must not retry requests itself, because the
	// client could then no longer tell whether a write took effect. Renewals use a clone of an
	// *http.Transport, so that they have their own connections. So do other calls once its connections
	// have gone silent. Default: NewTransport(TLS).
	Transport http.RoundTripper

	// Dial opens the connections to the nodes, for example through a tunnel. It gets their names
	// unresolved. Unlike Transport, it does not imply PlainHTTP. Default: TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// PlainHTTP sends each call as an HTTP request. Set it if a proxy must see every call. By default,
	// all calls to a node share one connection, which is several times faster. Setting Transport
	// implies PlainHTTP. Then reads, writes and locks of single keys wait for a turn if there are more than
	// the principal's limit inFlight, which is 256 by default.
	PlainHTTP bool
}

// Client talks to a cluster. Create it with New. Any number of goroutines may share it.
type Client struct {
	cfg        Config
	nodes      *nodes.Chooser
	ways       *ways.Set
	credential *credential
	login      *login // nil if the client doesn't log in
	// wallTime returns what the wall clock showed at t. Tests replace it, because they cannot
	// suspend the machine.
	wallTime   func(t time.Time) time.Time
	renewer    renewer
	plain      *turns.Calls                 // nil if the client uses links
	putting    map[traffic.Kind]*turns.Puts // of registrations, and of reports
	spareCalls sync.Pool                    // of *linkCall

	mu sync.Mutex // guards the fields below

	seen   seenRevision
	asking chan struct{} // closed when the call that asks for the revision ends; nil without one
}

// New returns a client for the cluster that cfg describes. It does not connect yet, so it also
// succeeds while the cluster is down.
func New(cfg Config) (*Client, error) {
	ownsTransport := cfg.Transport == nil
	isDefault := ownsTransport && cfg.Dial == nil
	if err := cfg.normalize(); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	credential, err := newCredential(cfg.AuthToken, cfg.AuthTokenFile)
	if err != nil {
		return nil, fmt.Errorf("client: read the credential: %w", err)
	}
	login, err := newLogin(&cfg)
	if err != nil {
		return nil, fmt.Errorf("client: read the login token: %w", err)
	}
	c := &Client{
		cfg:        cfg,
		credential: credential,
		login:      login,
		putting:    map[traffic.Kind]*turns.Puts{traffic.Urgent: turns.NewPuts(), traffic.Patient: turns.NewPuts()},
		wallTime:   func(t time.Time) time.Time { return t.Round(0) }, // drops the monotonic reading
	}
	c.nodes = nodes.New(nodes.Config{
		URLs: cfg.Endpoints, Trusts: c.trustedURL, Connect: c.connectToLeader,
		IsConnected: func(leader nodes.Target) bool { return c.ways.At(leader).IsConnected() },
	})
	network := ways.Config{
		Nodes: c.nodes, URLs: cfg.Endpoints, TryTimeout: cfg.tryTimeout(),
		Transport: cfg.Transport, Borrowed: !ownsTransport, NewUpgrade: c.newUpgrade,
	}
	if isDefault {
		network.Resolver = lookup.New(net.DefaultResolver.LookupHost)
	}
	if cfg.PlainHTTP {
		c.plain = turns.NewCalls(ways.MaxIdleConnections)
	} else {
		network.LinkTransport = cfg.Transport
	}
	c.ways = ways.New(network)
	return c, nil
}

// AuthToken returns the credential that the client presents at the moment. Use it for requests that
// you send without the client. If the client logs in, call Login first.
func (c *Client) AuthToken() string {
	if c.login == nil {
		return c.credential.current()
	}
	secret, _ := c.loginSecret()
	return secret
}

// CheckPrivate returns an error if others on the network could read a credential that is sent to
// endpoint. Call it before you send AuthToken yourself.
func (c *Client) CheckPrivate(endpoint *url.URL) error {
	if c.cfg.AllowPlaintext || wire.IsPrivate(endpoint) {
		return nil
	}
	return plaintextError{endpoint.Host}
}

type plaintextError struct{ host string }

func (e plaintextError) Error() string {
	return "your credential would cross the network unencrypted on its way to " + e.host +
		"\nUse an https:// address. For a node on this machine, use localhost. If a service mesh encrypts the traffic, allow it with FENCEKV_INSECURE_ALLOW_PLAINTEXT=true or Config.AllowPlaintext"
}

// Close closes idle connections. It does not interrupt calls, and leases are still renewed.
func (c *Client) Close() {
	c.nodes.StopConnecting()
	c.ways.Close()
}

// tryTimeout returns how long one try may take, apart from waiting for a lock or for changes.
func (cfg *Config) tryTimeout() time.Duration { return max(cfg.Timeout/3, time.Second) }

// normalize checks cfg and fills in the defaults.
func (cfg *Config) normalize() error {
	if len(cfg.Endpoints) == 0 {
		return errors.New("no Endpoints")
	}
	var endpoints []string
	for _, text := range cfg.Endpoints {
		endpoint, err := wire.ParseEndpoint(text)
		if err != nil {
			return fmt.Errorf("endpoints: %w", err)
		}
		if base := endpoint.String(); !slices.Contains(endpoints, base) {
			endpoints = append(endpoints, base)
		}
	}
	cfg.Endpoints = endpoints
	switch {
	case cfg.AuthToken != "" && cfg.AuthTokenFile != "":
		return errors.New("set AuthToken or AuthTokenFile, not both")
	case cfg.LoginTokenFile != "" && cfg.AuthToken+cfg.AuthTokenFile != "":
		return errors.New("set LoginTokenFile or a secret, not both")
	case cfg.LoginToken != nil && cfg.LoginTokenFile+cfg.AuthToken+cfg.AuthTokenFile != "":
		return errors.New("set LoginToken or another credential, not both")
	case cfg.LoginTTL < 0:
		return fmt.Errorf("LoginTTL %s is negative", cfg.LoginTTL)
	case cfg.Timeout < 0:
		return fmt.Errorf("timeout %s is negative", cfg.Timeout)
	case cfg.TLS != TLSFiles{} && cfg.Transport != nil:
		return errors.New("set TLS or Transport, not both")
	case cfg.Dial != nil && cfg.Transport != nil:
		return errors.New("set Dial or Transport, not both")
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = DefaultTimeout
	}
	cfg.PlainHTTP = cfg.PlainHTTP || cfg.Transport != nil
	if cfg.Transport == nil {
		var err error
		cfg.Transport, err = ways.NewTransport(certs.Files(cfg.TLS), cfg.Dial)
		if err == nil && cfg.PlainHTTP {
			ways.Coalesce(cfg.Transport)
		}
		return err
	}
	return nil
}

// nextEndpoint returns where to send a single try: the leader if it is known and listed.
func (c *Client) nextEndpoint() nodes.Target {
	next, _ := c.nodes.Next(nodes.Routing{Prefer: nodes.ListedLeader}, nil)
	return next
}

// trustedURL returns the base URL of a leader that a node has named. It is empty if calls must not go there.
func (c *Client) trustedURL(leader string) string {
	if to, err := wire.ParseEndpoint(leader); err == nil && c.Trusts(to) {
		return to.String()
	}
	return ""
}

// Trusts reports whether calls may go to an address that a node has named. A node can name any
// address, and would so get the caller's credential and data sent there. There are two good signs:
//
//  1. The address is on a host that the caller has listed, with the same scheme.
//  2. The server must prove its name with a certificate of the caller's own CA. The CAs of the
//     system prove too little, because they give everybody a certificate.
//
// With Config.OnlyEndpoints, only the listed addresses are trusted.
func (c *Client) Trusts(address *url.URL) bool {
	if c.cfg.OnlyEndpoints {
		return slices.Contains(c.cfg.Endpoints, address.String())
	}
	if address.Scheme == "https" && c.cfg.TLS.CA != "" {
		return true
	}
	return slices.ContainsFunc(c.cfg.Endpoints, func(endpoint string) bool {
		listed, err := wire.ParseEndpoint(endpoint)
		return err == nil && listed.Scheme == address.Scheme && strings.EqualFold(listed.Hostname(), address.Hostname())
	})
}

// seenRevision is the newest store revision that an answer has named. A new request carries it as
// its Request-Base. The store forgets old requests after a while. If a late copy of the request
// arrives after that, its old base tells the store to refuse the copy instead of running it again.
type seenRevision struct {
	revision uint64
	store    string    // its ID; empty if no node has named one
	known    bool      // false until the first answer
	at       time.Time // when the answer arrived
}

// maxBaseAge is the age up to which a seen revision is used for new requests. The store refuses a
// request whose base is older than its request records, which it keeps for 15 s or for minutes.
const maxBaseAge = 5 * time.Second

func (s seenRevision) isFresh() bool { return s.known && time.Since(s.at) <= maxBaseAge }

// learnRevision remembers revision if it is the newest so far, or comes from another store.
func (c *Client) learnRevision(store string, revision uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if store = cmp.Or(store, c.seen.store); store != c.seen.store || !c.seen.known || revision >= c.seen.revision {
		c.seen = seenRevision{revision: revision, store: store, known: true, at: time.Now()}
	}
}

// forgetRevision makes the next request ask for its base.
func (c *Client) forgetRevision() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen.known = false
}

// latestStore returns the ID of the store that the client last got a revision from. A revision that
// the caller passes counts as one of that store.
func (c *Client) latestStore() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen.store
}

// newRequestBase returns the Request-Base for op, a new request. It asks a node for the current
// revision if the client has seen none lately.
func (c *Client) newRequestBase(ctx context.Context, op *Call) (seenRevision, error) {
	c.mu.Lock()
	switch asking := c.asking; {
	case c.seen.isFresh():
	case op.traffic == traffic.Patient: // others must not wait for its backoff
	case asking == nil:
		c.asking = make(chan struct{})
		defer func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			close(c.asking)
			c.asking = nil
		}()
	default: // a node refuses hundreds of these questions at once
		c.mu.Unlock()
		_ = fault.Await(ctx, asking, time.Now().Add(c.cfg.Timeout/3)) // without an answer, this call asks too
		c.mu.Lock()
	}
	seen := c.seen
	c.mu.Unlock()
	// A starved client has no request to spare. If its base is too old, the store says so.
	if seen.isFresh() || seen.known && op.traffic == traffic.Patient && c.nodes.Backoff.IsStarved() {
		return seen, nil
	}
	status, a, err := doJSON[wire.Status](ctx, c, c.statusCall(op))
	if err != nil {
		return seenRevision{}, err
	}
	seen = seenRevision{revision: status.Revision, store: a.Header.Get(wire.HeaderStore), known: true, at: time.Now()}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.seen.isFresh() { // even if it was higher, because it may come from another store
		c.seen = seen
	}
	return seen, nil
}

// statusCall returns the question for the status that precedes op.
func (c *Client) statusCall(op *Call) Call {
	ask := Call{Method: http.MethodGet, Path: wire.RouteStatus, Wait: op.Wait, RetryDuringWait: op.RetryDuringWait, deadline: op.deadline, stay: op.stay}
	if op.Path == wire.RouteBackup && len(c.cfg.Endpoints) == 1 { // a node that serves no clients still gives backups
		ask.Header = http.Header{wire.HeaderPrefer: {wire.PreferAnyStatus}}
	}
	return ask
}
