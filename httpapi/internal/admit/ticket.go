package admit

import (
	"fmt"
	"net/netip"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Class says how a request is treated when the node is busy.
type Class uint8

const (
	// Ordinary is every request that has no other class.
	Ordinary Class = iota
	// Holder is a renewal or release. Even a busy node must accept these. A holder that can't renew
	// loses its lock, and a lock that can't be released keeps others waiting.
	Holder
	// Bulk is a request with so long a body or answer that a few could keep out all others.
	Bulk
	// Vital asks how the node is doing. Supervisors restart a node that refuses these.
	Vital
)

// Wait is what a request waits for that may last long.
type Wait uint8

// Each kind of wait has its own limit.
const (
	NotWaiting  Wait = iota
	ForLock          // an acquire
	ForChanges       // a watch or long poll
	ForCalls         // a link
	ForFailover      // a link that was opened as a standby, and so must take no place from the others
	asVital          // no wait: a Vital request that found the node full
	waits
)

// Ticket is everything that is counted for one request. One goroutine at a time may use it. Don't
// copy it after its first use. It is a value so that a call on a link needs no allocation for it.
type Ticket struct {
	gate  *Gate
	class Class

	entered  bool // counts for the node: in Gate.requests, or in Gate.waiting
	wait     Wait
	admitted bool
	consumer string // whose report it writes; may be empty

	principal string       // whose rate and memory it uses; empty for none
	inFlight  bool         // counts as a request of principal
	spare     bool         // is above the principal's limit, see sparePlaces
	watcher   string       // the principal in Gate.watches
	stranger  netip.Prefix // in Gate.strangers; not valid for none

	body, answer memoryShare
	spareBytes   int64  // of body, in sparePlaces.bodies
	endBuilding  func() // nil unless it builds a long list
}

// NewTicket returns a ticket on which nothing is counted yet.
func (g *Gate) NewTicket(class Class) Ticket { return Ticket{gate: g, class: class} }

// Part returns a ticket for one of the writes of a batch. Its memory counts for the same principal.
func (t *Ticket) Part() Ticket {
	return Ticket{gate: t.gate, class: t.class, principal: t.principal, spare: t.spare}
}

// Enter counts the request for the node, unless it counts already. A sixteenth of the limit is
// reserved for lock holders, and a few Vital requests may exceed it.
func (t *Ticket) Enter() error {
	if t.entered {
		return nil
	}
	most := t.gate.limits.Requests
	if t.class != Holder {
		most -= most / 16
	}
	if !countUpTo(&t.gate.requests, most) {
		if t.class != Vital || !countUpTo(&t.gate.waiting[asVital], maxVital) {
			return errOverloaded
		}
		t.wait = asVital
	}
	t.entered = true
	return nil
}

// Entered reports whether the request counts for the node.
func (t *Ticket) Entered() bool { return t.entered }

// StartWaiting counts a request that has entered among those that wait instead. So requests that
// wait for long can't keep out the others.
func (t *Ticket) StartWaiting(wait Wait) error {
	g := t.gate
	most, who := g.limits.Waiters, "acquires that wait"
	switch wait {
	case ForChanges:
		most, who = MaxWatchers, "watches and long polls"
	case ForCalls, ForFailover:
		most, who = maxLinks, "links"
	}
	if !countUpTo(&g.waiting[wait], most) {
		return &Refusal{Code: wire.CodeOverloaded, Detail: fmt.Sprintf("the node already serves %d %s, the most it can. Use another node", most, who)}
	}
	t.endInFlight()
	t.EndStranger()
	g.requests.Add(-1)
	t.wait = wait
	return nil
}

// Waiting returns what StartWaiting has counted the request as.
func (t *Ticket) Waiting() Wait { return t.wait }

// Release gives back everything that is counted. It may be called again.
func (t *Ticket) Release() {
	g := t.gate
	t.endInFlight()
	t.EndStranger()
	t.endWatch()
	t.endReport()
	t.EndBuilding()
	t.reserve(&g.bodies, &t.body, 0)
	t.reserve(&g.answers, &t.answer, 0)
	switch {
	case t.wait != NotWaiting:
		g.waiting[t.wait].Add(-1)
	case t.entered:
		g.requests.Add(-1)
	}
	t.entered, t.wait, t.admitted = false, NotWaiting, false
}
