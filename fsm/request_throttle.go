package fsm

import (
	"math"

	"github.com/fencekv/fencekv/internal/state/briefid"
)

// From Level4 on, a principal without a rate of its own is slowed only if its records would push out others
// before their time. The state says who that is and how fast it may write, and the nodes delay its writes.
// If that is not enough, checkRecordShare refuses them in the log.

// LimitRequests is the Decision.Limit of a principal that has too many request records. It passes by itself.
const LimitRequests = "requests"

// briefReserve is the load of brief records for which lasting ones leave space.
const briefReserve = fullLoad / 16

// throttles has the writes a second to one node, for each principal that is slowed.
type throttles struct{ lasting, brief map[string]int64 }

// WriteRate returns how many writes a second a principal may send to one node, or 0 for any number. fixed
// says that this is always so. Otherwise it holds only for now, and for requests with this kind of ID.
//
// Only the Access of a Head knows rates that are not fixed.
func (a *Access) WriteRate(principal, requestID string) (rate int64, fixed bool) {
	switch p := a.Principal(principal); {
	case p != nil && p.Limits.Rate != 0:
		return p.Limits.Rate, true
	case a.level < Level4:
		return a.rate, true
	case a.throttles == nil:
		return 0, false
	case briefid.Is(requestID):
		return a.throttles.brief[principal], false
	}
	return a.throttles.lasting[principal], false
}

// findThrottles decides who is slowed. evenRate is the fixed rate of the levels before.
//
// Lasting records leave briefReserve free, and brief ones a quarter of what lasting ones leave. That is for
// slow writers, and for writes that are under way.
func (s *State) findThrottles(evenRate int64) *throttles {
	if s.level < Level4 || !s.accessOn {
		return nil
	}
	free := max(fullLoad-s.lasting.total.load(&s.settings), briefReserve)
	lasting := s.throttleList(&s.lasting, fullLoad-briefReserve, s.settings.RequestRetentionMs, evenRate)
	brief := s.throttleList(&s.brief, free*3/4, s.settings.briefMs(), evenRate)
	if lasting == nil && brief == nil {
		return nil
	}
	return &throttles{lasting, brief}
}

// throttleList returns the rates with which a list stays within a load, or nil if nobody needs one.
//
//  1. Its largest writers are slowed once half of its steadyRate is used up. Waiting until it is full would stop
//     them altogether, until their first records expire.
//  2. If the store is too small for all of them to write at evenRate, records stay only as long as they would
//     at that rate. So neither the time nor the average rate is much below that of the levels before.
//  3. Only the largest writer is slowed below evenRate, so that a flood spares a steady writer. Of two floods, the
//     smaller one can only catch up.
func (s *State) throttleList(l *recordList, load, keptMs, evenRate int64) map[string]int64 {
	capacity := l.capacity(&s.settings)
	space := capacity * load / fullLoad
	if l.total.count <= space/2 {
		return nil
	}
	names, largest := l.largestWriters(&s.settings)
	writers, nodes := int64(len(names)), max(1, int64(s.members.Len()))
	keptMs = max(1, min(keptMs, capacity*1000/evenRate/writers))
	rate := l.steadyRate(space, keptMs, s.clockMs)
	if rate > space*1000/keptMs/2 {
		return nil
	}
	rates := make(map[string]int64, writers)
	for _, name := range names {
		rates[name] = max(evenRate, rate/writers/nodes)
	}
	rates[largest] = max(1, evenRate/8, rate/writers/nodes)
	return rates
}

// steadyRate returns how many records a second can be added from now on, if each stays for keptMs and there
// is space for so many. It divides the list into parts, and lets each expire with its newest record.
func (l *recordList) steadyRate(space, keptMs, clockMs int64) int64 {
	const parts = 32
	rate, count := int64(math.MaxInt64), l.total.count
	step := count/parts + 1
	for expired := int64(0); expired < count; expired += step {
		newest := l.byAge.at(l.byAge.oldest + uint64(min(expired+step, count)-1))
		if leftMs := newest.AtMs + keptMs - clockMs; leftMs > 0 {
			rate = min(rate, max(0, space-count+expired)*1000/leftMs)
		}
	}
	return rate
}

// largestWriters returns the principals that use at least half as much as the largest one, and that one.
func (l *recordList) largestWriters(limits *Settings) (names []string, largest string) {
	most := int64(-1)
	l.byPrincipal.Ascend("", func(name string, use recordUse) bool {
		if load := use.load(limits); load > most {
			largest, most = name, load
		}
		return true
	})
	l.byPrincipal.Ascend("", func(name string, use recordUse) bool {
		if 2*use.load(limits) >= most {
			names = append(names, name)
		}
		return true
	})
	return names, largest
}

// checkRecordShare refuses a new request if nearly all records are taken, and most of them by its principal.
// That may always have one for each request under way, end locks, and change access to lift the limit.
func (b *Batch) checkRecordShare() *Decision {
	most, name := b.s.settings.MaxRequests, b.caller.Name
	if b.s.level < Level4 || b.s.recordUse().count < most-most/64 || name == "" || b.caller.Limits.Rate != 0 {
		return nil
	}
	if kind := b.cmd.Op.Kind(); kind == KindRelease || kind == KindRevoke || kind == KindChangeAccess {
		return nil
	}
	if b.s.lasting.useOf(name).count+b.s.brief.useOf(name).count <= max(most/2, DefaultPrincipalInFlight) {
		return nil
	}
	return b.refuseLimit(LimitRequests, most)
}
