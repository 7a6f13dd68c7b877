package server

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/fencekv/fencekv/internal/trouble"
)

// ownAddress returns where others reach a listener. A name stays as the operator wrote it, because
// certificates have the name, and other machines may resolve it differently.
func ownAddress(configured string, bound net.Addr) string {
	names := hostNames(configured)
	_, port, err := net.SplitHostPort(bound.String())
	if len(names) == 0 || err != nil {
		return bound.String()
	}
	return net.JoinHostPort(names[0], port)
}

// hostNames returns the names in addresses. It leaves out IP addresses and localhost.
func hostNames(addresses ...string) (names []string) {
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address)
		if _, err := netip.ParseAddr(host); err != nil && host != "" && host != "localhost" {
			names = append(names, host)
		}
	}
	return names
}

// hasName reports whether a client that calls the node by this name accepts its certificate.
func (c *certificates) hasName(host string) bool {
	return c.current.Load().content.Pair.Leaf.VerifyHostname(host) == nil
}

// reportLoopbackNames reports the result of findLoopbackNames until the node ends.
func (s *Server) reportLoopbackNames(o Options) {
	names := findLoopbackNames(o, func(host string) []netip.Addr {
		found, _ := net.DefaultResolver.LookupNetIP(context.Background(), "ip", host) // none after an error
		return found
	})
	for len(names) > 0 {
		for _, name := range names {
			s.Node.Troubles().Report(s.log, trouble.LoopbackName, name, "name", name)
		}
		select {
		case <-s.Node.Done():
			return
		case <-time.After(time.Minute):
		}
	}
}

// findLoopbackNames returns the names on which the node listens and that mean loopback here. Debian's
// /etc/hosts gives a machine's own name the address 127.0.1.1. That does no harm if all peers are on this
// machine, too.
func findLoopbackNames(o Options, resolve func(host string) []netip.Addr) []string {
	isRemote := func(host string) bool { return !slices.ContainsFunc(resolve(host), netip.Addr.IsLoopback) }
	names := slices.DeleteFunc(slices.Compact(hostNames(o.HTTP, o.Node.RaftBind)), isRemote)
	peers := slices.Collect(maps.Values(o.Node.Expect))
	if o.Node.Join != "" {
		peers = append(peers, o.Node.Join)
	}
	if len(names) == 0 || len(peers) == 0 {
		return names
	}
	for _, peer := range peers {
		if u, err := url.Parse(peer); err == nil && isRemote(u.Hostname()) {
			return names
		}
	}
	return nil
}
