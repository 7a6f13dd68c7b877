package admit

import (
	"net/netip"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxStrangers limits the requests from one address whose caller is not known to have a right. So they
// can't take all places, whether they send slowly or don't read their answers.
//
// Those with a credential or right that the node doesn't know wait for a newer state, and all continue at
// the same moment. If there were thousands, Raft would have to wait for them.
const maxStrangers = 100

// ErrStrangers refuses callers without a valid credential or right if there are many at their address.
var ErrStrangers error = &Refusal{
	Code:   wire.CodeTooManyRequests,
	Detail: "too many requests from this address have no valid credential, or no right to what they ask for. Check your credential, and send the request again later",
}

// StartStranger counts the request for the caller's network until EndStranger, unless it counts
// already. A caller without an address, as at the admin socket, is not counted.
func (t *Ticket) StartStranger(network netip.Prefix) error {
	if t.stranger.IsValid() || !network.IsValid() {
		return nil
	}
	if t.gate.strangers.add(network, 1) > maxStrangers {
		t.gate.strangers.add(network, -1)
		return ErrStrangers
	}
	t.stranger = network
	return nil
}

// EndStranger ends what StartStranger began, because the caller has a right after all.
func (t *Ticket) EndStranger() {
	if t.stranger.IsValid() {
		t.gate.strangers.add(t.stranger, -1)
		t.stranger = netip.Prefix{}
	}
}

// CountFailure counts a failure to authenticate. It returns ErrStrangers if the network has had too
// many in this second.
func (g *Gate) CountFailure(network netip.Prefix) error {
	if g.failures.add(network, time.Now()) > g.limits.Failures {
		return ErrStrangers
	}
	return nil
}
