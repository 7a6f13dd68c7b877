package httpapi

import (
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// hostCheck refuses requests for a host name that is not an address of this cluster.
//
// A website can make its own name resolve to a node (DNS rebinding, as in etcd #9353). To
// the browser, the node is then part of that site, so the site could use a node that trusts
// its network.
type hostCheck struct {
	advertised string   // host of the node's own URL
	allowed    []string // Config.Hosts
	own        []string // Config.OwnHosts
	certified  func(host string) bool
	voterURLs  func() []string
}

func (c hostCheck) check(r *call.Call) error {
	if r.Is(call.Probe) {
		return nil // load balancers use any address, and these answers say nothing of value
	}
	if call.ForwardedBy(r.Request) != "" {
		return nil // that node has checked it
	}
	host := call.HostOnly(r.Host)
	if c.isOwn(r.Request, host) || c.mayBeShared(r.Request, host) {
		return nil
	}
	for _, address := range c.voterURLs() {
		if hostOfURL(address) == host {
			return nil
		}
	}
	return problem.New(wire.CodeWrongHost)
}

// isOwn reports whether host means this node: by its settings, or as the IP address at which r has arrived.
func (c hostCheck) isOwn(r *http.Request, host string) bool {
	if host == "localhost" || host == c.advertised || hasHost(c.own, host) {
		return true
	}
	ip, err := netip.ParseAddr(host)
	local, isTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return err == nil && (ip.IsLoopback() || isTCP && local.IP.Equal(ip.AsSlice()))
}

// mayBeShared reports whether host is an accepted name that may belong to a load balancer.
func (c hostCheck) mayBeShared(r *http.Request, host string) bool {
	return host != c.advertised && (hasHost(c.allowed, host) || !c.isOwn(r, host) && c.certified(host))
}

func hasHost(names []string, host string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return call.HostOnly(name) == host })
}

// hostOfURL returns the host in a URL, normalized by HostOnly.
func hostOfURL(address string) string {
	u, err := wire.ParseEndpoint(address)
	if err != nil {
		return ""
	}
	return call.HostOnly(u.Host)
}

// NetworkOf returns the addresses that belong to the same client as this one. With IPv6, each has a
// whole network to choose from.
func NetworkOf(address netip.Addr) netip.Prefix { return call.NetworkOf(address) }
