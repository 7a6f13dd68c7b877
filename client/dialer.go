package client

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/internal/sys/lookup"
)

const (
	// maxAddresses is how many addresses of one name are used.
	maxAddresses  = 32
	lookupTimeout = 3 * time.Second
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dialer gives each address of a name its own connections. Package net would choose the first address
// that accepts a connection, again and again, even if the node there hangs.
//
// Each new connection resolves the name, so a change in DNS needs no restart.
type dialer struct {
	endpoints *endpoints
	lookup    func(ctx context.Context, host string) ([]string, error)

	mu         sync.Mutex          // guards the fields below
	addresses  map[string][]string // by URL
	transports map[target]ownTransport
}

// ownTransport is the transport of one target.
type ownTransport struct{ base, own *http.Transport }

func newDialer(e *endpoints) *dialer {
	return &dialer{endpoints: e, lookup: net.DefaultResolver.LookupHost, addresses: map[string][]string{}, transports: map[target]ownTransport{}}
}

// transport returns a transport like base whose connections go to t. A nil dialer returns base.
func (d *dialer) transport(base *http.Transport, t target) *http.Transport {
	if d == nil {
		return base
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.transports[t]
	if old.base == base {
		return old.own
	}
	if old.own != nil { // the certificates have changed
		old.own.CloseIdleConnections()
	}
	own := base
	if hasName(t.url) {
		own = base.Clone()
		own.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			return d.dial(ctx, base.DialContext, t, network, address)
		}
	}
	d.transports[t] = ownTransport{base, own}
	return own
}

// resolveAgain makes the next try at t look its name up, and not reuse a connection.
func (d *dialer) resolveAgain(t target) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if transport := d.transports[t]; transport.own != transport.base {
		transport.own.CloseIdleConnections()
	}
}

func (d *dialer) closeIdleConnections() {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.transports {
		t.own.CloseIdleConnections()
	}
}

func (d *dialer) dial(ctx context.Context, dial dialFunc, t target, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !strings.EqualFold(host, hostOf(t.url)) { // a proxy resolves the name
		d.endpoints.setAddresses(t.url, 1)
		return dial(ctx, network, address)
	}
	hosts, err := d.resolve(ctx, t.url, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	first := t.address % len(hosts)
	return lookup.DialFirst(ctx, dial, network, slices.Concat(hosts[first:], hosts[:first]), port)
}

// resolve returns the addresses of host. Known ones keep their order, because many DNS servers shuffle
// their answers.
func (d *dialer) resolve(ctx context.Context, url, host string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := d.lookup(ctx, host)
	if err != nil || len(found) == 0 {
		return nil, cmp.Or[error](err, &net.DNSError{Err: "no address", Name: host, IsNotFound: true})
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
	d.endpoints.setAddresses(url, len(hosts))
	return hosts, nil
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
