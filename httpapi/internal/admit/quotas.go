package admit

import (
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// renewalsPerWrite is how many renewals and releases a principal may send for each write. With the
	// default limits, that is enough to renew the locks that it may have.
	renewalsPerWrite = 4
	// writeBurst is how far a principal may be ahead of its rate without a delay. If it could send the
	// writes of a whole second at once, all others would have to wait for them.
	writeBurst = 100 * time.Millisecond
	// maxWriteDelay is how long a write may be delayed. Those that would have to wait longer are refused.
	maxWriteDelay = time.Second
)

// Caller is who a request counts for. The zero value is nobody: access control is off, or another
// node has counted the request.
type Caller struct {
	Principal string
	Limits    fsm.PrincipalLimits // of Principal
	MayExceed bool                // Limits.InFlight is only the default, see sparePlaces
	Stranger  netip.Prefix        // the caller's network, if the request needs no right

	// OnlyForRecords says that Limits.Rate only saves request records. Renewals and releases then pass.
	OnlyForRecords bool
}

// Admit counts the request for the node and for its caller. If it is a write, Admit returns how long
// it must be delayed. Call Release also after a refusal.
//
// A batch calls Admit again for each of its writes. Those count only for the rate.
func (t *Ticket) Admit(caller Caller, write bool) (time.Duration, error) {
	if !t.admitted {
		if err := t.Enter(); err != nil {
			return 0, err
		}
		if err := t.countFor(caller, write); err != nil {
			return 0, err
		}
		t.admitted = true
	}
	if !write || t.principal == "" || caller.Limits.Rate == 0 || caller.OnlyForRecords && t.class == Holder {
		return 0, nil
	}
	return t.paceWrite(caller.Limits.Rate)
}

// countFor counts the request for its caller. Renewals and releases may be twice as many as others.
func (t *Ticket) countFor(caller Caller, write bool) error {
	if caller.Principal == "" {
		return t.StartStranger(caller.Stranger)
	}
	most := caller.Limits.InFlight
	if t.class == Holder {
		most *= 2
	}
	if !t.startInFlight(caller, most, write) {
		return t.gate.refuseInFlight(caller.Principal, most)
	}
	return nil
}

func (t *Ticket) paceWrite(rate int64) (time.Duration, error) {
	writes, what := &t.gate.writes, "writes per second"
	if t.class == Holder {
		writes, what = &t.gate.renewals, "renewals and releases per second"
		rate = min(rate, math.MaxInt64/renewalsPerWrite) * renewalsPerWrite
	}
	pace := Pace{Interval: time.Second / time.Duration(rate), Burst: writeBurst, MaxDelay: maxWriteDelay}
	delay, ok := writes.reserve(t.principal, pace, time.Now())
	if delay > 0 || !ok {
		t.gate.NoteThrottled(t.principal, "rate", rate)
	}
	if !ok {
		return 0, t.gate.refuseQuota(t.principal, "rate", rate, what)
	}
	return delay, nil
}

// inFlightCount returns where the request counts for its principal. Many renewals must not keep its
// writes out.
func (t *Ticket) inFlightCount() *inUse[string] {
	if t.class == Holder {
		return &t.gate.holdersInFlight
	}
	return &t.gate.inFlight
}

// startInFlight counts the request for its principal, and reports whether it has a place.
func (t *Ticket) startInFlight(caller Caller, most int64, write bool) bool {
	t.principal, t.inFlight = caller.Principal, true
	count := t.inFlightCount().add(caller.Principal, 1)
	return count <= most || t.takeSparePlace(caller, count, write)
}

func (t *Ticket) endInFlight() {
	if t.inFlight {
		t.inFlightCount().add(t.principal, -1)
	}
	t.endSpare()
	t.principal, t.inFlight = "", false
}

// HasPrincipal reports whether the request counts for a principal.
func (t *Ticket) HasPrincipal() bool { return t.principal != "" }

// Resume counts a request for its principal again after it has waited for a lock, and reports whether
// that is within the limit. Otherwise a caller could leave any number of answers unread.
func (t *Ticket) Resume(caller Caller) bool {
	return caller.Principal == "" || t.startInFlight(caller, caller.Limits.InFlight, false)
}

// Borrow counts up to most further requests for the principal, until giveBack. It leaves half of the
// principal's limit to other requests.
func (t *Ticket) Borrow(limits fsm.PrincipalLimits, most int64) (count int64, giveBack func()) {
	who, inFlight := t.principal, t.inFlightCount()
	if who == "" {
		return most, func() {}
	}
	for ; count < most; count++ {
		if inFlight.add(who, 1) > limits.InFlight/2 {
			inFlight.add(who, -1)
			break
		}
	}
	return count, func() { inFlight.add(who, -count) }
}

// StartWatch counts a watch or long poll, for its principal and among the requests that wait.
func (t *Ticket) StartWatch(principal string, limits fsm.PrincipalLimits) error {
	if t.watcher = principal; principal != "" && t.gate.watches.add(principal, 1) > limits.Watches {
		return t.gate.refuseQuota(principal, "watches", limits.Watches, "watches and long polls")
	}
	return t.StartWaiting(ForChanges)
}

func (t *Ticket) endWatch() {
	if t.watcher != "" {
		t.gate.watches.add(t.watcher, -1)
		t.watcher = ""
	}
}

func (g *Gate) refuseInFlight(principal string, most int64) *Refusal {
	g.NoteThrottled(principal, "inFlight", most)
	return g.refuseQuota(principal, "inFlight", most, "requests at once")
}

func (g *Gate) refuseQuota(principal, limit string, most int64, what string) *Refusal {
	g.quotaRefusals.WithLabelValues(principal, limit).Inc()
	return &Refusal{
		Code: wire.CodeTooManyRequests, Limit: limit, Bound: most,
		Detail: fmt.Sprintf("the principal %s may have %d %s at this node. Wait as long as Retry-After says, or have an administrator raise its limit %q", principal, most, what, limit),
	}
}
