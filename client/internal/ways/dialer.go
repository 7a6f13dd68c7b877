package ways

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/internal/sys/lookup"
)

const (
	// maxAddresses is how many addresses of one name are used.
	maxAddresses = 32
	// lookupTimeout is how long a dial waits for its lookup. The lookup continues, and serves the next dial.
	lookupTimeout  = 3 * time.Second
	lookUpAllAfter = 500 * time.Millisecond // see lookUpOthers
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialer gives each address of a name its own connections. Package net would choose the first address
// that accepts a connection, again and again, even if the node there hangs.
//
// Each new connection resolves the name, so a change in DNS needs no restart.
type dialer struct {
	cfg *Config

	mu         sync.Mutex          // guards the fields below
	addresses  map[string][]string // by URL
	transports map[nodes.Target]ownTransport
}

// ownTransport is the transport of one target.
type ownTransport struct{ base, own *http.Transport }

func newDialer(cfg *Config) *dialer {
	return &dialer{cfg: cfg, addresses: map[string][]string{}, transports: map[nodes.Target]ownTransport{}}
}

// transport returns a transport like base whose connections go to t. A nil dialer returns base.
func (d *dialer) transport(base *http.Transport, t nodes.Target) *http.Transport {
	if d == nil {
		return base
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.transports[t]
	if old.base == base {
		return old.own
	}
	own := base
	if hasName(t.URL) {
		own = base.Clone()
		own.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			return d.dial(ctx, base.DialContext, t, network, address)
		}
	}
	d.transports[t] = ownTransport{base, own}
	return own
}

func (d *dialer) dial(ctx context.Context, dial dialFunc, t nodes.Target, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !strings.EqualFold(host, hostOf(t.URL)) { // a proxy resolves the name
		d.cfg.Nodes.SetAddresses(t.URL, 1)
		return dial(ctx, network, address)
	}
	hosts, err := d.resolve(ctx, t.URL, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	first := t.Address % len(hosts)
	return lookup.DialFirst(ctx, dial, network, slices.Concat(hosts[first:], hosts[:first]), port)
}

// resolve returns the addresses of host. Known ones keep their order, because many DNS servers shuffle
// their answers.
func (d *dialer) resolve(ctx context.Context, url, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	fallback := lookup.Never
	if strings.HasPrefix(url, "https:") { // the certificate shows whether an old address is still the node's
		fallback = lookup.UnlessRemoved
	}
	defer time.AfterFunc(lookUpAllAfter, func() { d.lookUpOthers(ctx, host) }).Stop()
	found, err := d.cfg.Resolver.Resolve(ctx, host, fallback)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var hosts []string
	for _, address := range slices.Concat(d.addresses[url], found) {
		if slices.Contains(found, address) && !slices.Contains(hosts, address) && len(hosts) < maxAddresses {
			hosts = append(hosts, address)
		}
	}
	d.addresses[url] = hosts
	d.cfg.Nodes.SetAddresses(url, len(hosts))
	return hosts, nil
}

// lookUpOthers begins the lookups of the other listed names, because that of slow takes long. Otherwise each try of a
// call would begin another slow lookup, and none would see its answer.
func (d *dialer) lookUpOthers(ctx context.Context, slow string) {
	for _, url := range d.cfg.URLs {
		if host := hostOf(url); hasName(url) && host != slow {
			go func() { _, _ = d.cfg.Resolver.Resolve(ctx, host, lookup.Never) }() // the resolver keeps a slow answer
		}
	}
}

// resolving returns a dialFunc whose lookups don't count against the timeout of dial. It is for the names that no
// dialer resolves: that of a proxy, and all names with NewTransport.
func resolving(dial dialFunc) dialFunc {
	resolver := lookup.New(net.DefaultResolver.LookupHost)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, _ := net.SplitHostPort(address) // dial reports a bad address
		if _, err := netip.ParseAddr(host); err == nil || host == "" {
			return dial(ctx, network, address)
		}
		hosts, err := resolver.Resolve(ctx, host, lookup.Never)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return lookup.DialFirst(ctx, dial, network, hosts, port)
	}
}

// hasName reports whether the host of endpoint is a name, and not an IP address.
func hasName(endpoint string) bool {
	_, err := netip.ParseAddr(hostOf(endpoint))
	return err != nil
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
