package call

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
)

// AddressOf returns the address of the client that sent r, also if another node forwarded it. It is
// not valid if the client has none, for example at the admin socket.
func AddressOf(r *http.Request) netip.Addr {
	text := r.RemoteAddr
	if ForwardedBy(r) != "" {
		text, _ = HeaderValue(r.Header, HeaderAddress)
	}
	address, _ := netip.ParseAddrPort(text)
	return address.Addr().Unmap()
}

// NetworkOf returns the addresses that belong to the same client as this one. With IPv6, each has a
// whole network to choose from.
func NetworkOf(address netip.Addr) netip.Prefix {
	bits := address.BitLen()
	if address.Is6() {
		bits = 64
	}
	network, _ := address.Prefix(bits)
	return network
}

type memberKey struct{}

// WithMember notes in the context of a connection which node forwards requests on it. Connections of
// clients have no method Member.
func WithMember(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(interface{ Member() string }); ok {
		return context.WithValue(ctx, memberKey{}, c.Member())
	}
	return ctx
}

// ForwardedBy returns the server ID of the node that forwarded a request. It is empty if the request
// came from a client.
func ForwardedBy(r *http.Request) string {
	member, _ := r.Context().Value(memberKey{}).(string)
	return member
}

// HeaderCaller says in JSON who sent a forwarded request. The other node has checked the credential, and
// never passes it on.
const HeaderCaller = nodePrefix + "Principal"

// HeaderAddress is the address and port of the client who sent a forwarded request.
const HeaderAddress = nodePrefix + "Address"

// ForwardedCaller returns who sent a request to the node that forwarded it.
func ForwardedCaller(r *http.Request) (who fsm.Who, err error) {
	text, _ := HeaderValue(r.Header, HeaderCaller)
	if err := json.Unmarshal([]byte(text), &who); err != nil {
		return fsm.Who{}, problem.Invalid(HeaderCaller, "is missing or malformed")
	}
	return who, nil
}

// LinkKey marks the context of the calls on a link.
type LinkKey struct{}

// IsOnLink reports whether r is a call on a link.
func IsOnLink(r *http.Request) bool { return r.Context().Value(LinkKey{}) != nil }

// Network returns the addresses that count as the caller's.
func (c *Call) Network() netip.Prefix { return NetworkOf(AddressOf(c.Request)) }

// HostOnly removes the port from a Host header, and normalizes the host for comparison.
func HostOnly(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}
