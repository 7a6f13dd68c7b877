package httpapi

import (
	"net/http"
	"net/netip"
)

// addressOf returns the address of the client that sent r, also if another node forwarded it. It is
// not valid if the client has none, for example at the admin socket.
func addressOf(r *http.Request) netip.Addr {
	text := r.RemoteAddr
	if forwardedBy(r) != "" {
		text, _ = headerValue(r.Header, headerAddress)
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
