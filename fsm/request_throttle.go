package fsm

import "github.com/fencekv/fencekv/internal/state/briefid"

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

// findThrottles decides who is slowed. evenRate is the fixed rate to one node of the levels before.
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
//  1. Its largest writers are slowed once a burst has used up a part of its steadyRate. Waiting until it is full
//     would stop them altogether, until their first records expire. That part is a half with whole records, and a
//     quarter with short ones. A quarter of those is still the longer burst, and leaves a more even rate.
//  2. They keep evenRate. If the store is too small for that, records stay for a shorter time.
//  3. Where checkRecordShare would refuse the largest one, it is slowed further instead, until it has made up for
//     its burst. With more writers than nodes that would not save any record.
func (s *State) throttleList(l *recordList, load, keptMs, evenRate int64) map[string]int64 {
	capacity := l.total.capacity(&s.settings)
	space := capacity * load / fullLoad
	burst := space/2 - space/4*l.total.short/max(1, l.total.count)
	if l.total.count <= burst {
		return nil
	}
	rate := l.steadyRate(space, keptMs, s.clockMs)
	if rate > (space-burst)*1000/max(1, keptMs) {
		return nil
	}
	names, largest := l.largestWriters(&s.settings)
	share := rate / int64(len(names)) / max(1, int64(s.members.Len()))
	rates := make(map[string]int64, len(names))
	for _, name := range names {
		rates[name] = max(evenRate, share)
	}
	if s.settings.guardsShares(capacity) && len(names) <= s.members.Len() {
		rates[largest] = max(1, evenRate/8, share)
	}
	return rates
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
	if b.s.level < Level4 || b.s.recordUse().count < nearly(most) || name == "" || b.caller.Limits.Rate != 0 {
		return nil
	}
	if kind := b.cmd.Op.Kind(); kind == KindRelease || kind == KindRevoke || kind == KindChangeAccess {
		return nil
	}
	if b.s.lasting.useOf(name).count+b.s.brief.useOf(name).count <= max(most/2, DefaultPrincipalInFlight) {
		return nil
	}
	if b.s.level >= Level5 && !b.s.isFilledBy(name) {
		return nil
	}
	return b.refuseLimit(LimitRequests, most)
}

// isFilledBy reports whether the records that must stay nearly reach a limit, and a principal has most of them.
// Their number alone doesn't say that, if some are short or spare.
func (s *State) isFilledBy(principal string) bool {
	all, own := s.lasting.total, s.lasting.useOf(principal)
	if !s.hasSpareRecord() {
		all, own = all.plus(s.brief.total), own.plus(s.brief.useOf(principal))
	}
	limits := &s.settings
	return limits.guardsShares(all.count) && all.load(limits) >= nearly(fullLoad) && own.load(limits) > fullLoad/2
}

// guardsShares reports whether checkRecordShare may refuse requests in a store with so many records. It never does
// if the store is too small for MaxRequests whole ones, because evenRate alone could fill that.
func (s *Settings) guardsShares(count int64) bool {
	return min(count, s.recordShare()/leastRecordSize) >= nearly(s.MaxRequests)
}

func nearly(limit int64) int64 { return limit - limit/64 }
