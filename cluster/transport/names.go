package transport

import (
	"context"
	"net"
	"net/netip"

	"github.com/fencekv/fencekv/internal/sys/lookup"
)

// connect opens a connection to another node. The handshake verifies its key, so an outdated address does no harm.
func (p *Port) connect(ctx context.Context, address string) (net.Conn, error) {
	host, port, isName := p.splitName(address)
	if !isName {
		return p.cfg.Dial(ctx, "tcp", address)
	}
	hosts, err := p.names.Resolve(ctx, host, lookup.Always)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return lookup.DialFirst(ctx, p.cfg.Dial, "tcp", hosts, port)
}

// LookUp resolves the name in the address of another node, if it has one. The port can then dial that node while DNS fails.
func (p *Port) LookUp(ctx context.Context, address string) (err error) {
	if host, _, isName := p.splitName(address); isName {
		_, err = p.names.Resolve(ctx, host, lookup.Never)
	}
	return err
}

// splitName splits an address, and reports whether its host is a name that the port resolves.
func (p *Port) splitName(address string) (host, port string, isName bool) {
	host, port, _ = net.SplitHostPort(address) // the dial reports a wrong address
	_, notIP := netip.ParseAddr(host)
	return host, port, p.cfg.Lookup != nil && host != "" && notIP != nil
}
