package fsm

import (
	"iter"
	"strings"
)

// From Level3 on, the quota of a tree also limits its keys and locks under rollouts/. They count apart, because
// a full tree still needs its reports and an abort. The more a name matters, the later it is refused.

// Multiples of MaxLockBytes that Policy.RolloutBytes may reach.
const (
	roomOfNewReports = 1
	roomOfConsumers  = 2 // for turns, canary records, and reports that exist
	roomOfPipelines  = 4 // which consumers therefore can't use up
)

// rolloutQuotasOf yields the policies with a quota on the tree of a name under rollouts/.
func (s *State) rolloutQuotasOf(name string) iter.Seq[Policy] {
	return func(yield func(Policy) bool) {
		rest, found := strings.CutPrefix(name, rolloutsPrefix)
		if !found {
			return
		}
		for p := range s.policiesOf(rest) {
			if p.hasQuota() && !yield(p) {
				return
			}
		}
	}
}

func (s *State) rolloutBytesIn(r stretch) int64 { return s.usageIn(r).Bytes + s.lockBytesIn(r) }

// countRollouts is countKeys for TaskCountRollouts, whose prefix begins with rollouts/.
func (s *State) countRollouts(prefix string, rest stretch) string {
	most := s.stride(TaskCountRollouts)
	r := shorten(s.entries.shorten(rest, most), s.deleted, most)
	r = shorten(shorten(r, s.fences, most), s.queueLengths.counts, most)
	if p, found := s.policies.Get(strings.TrimPrefix(prefix, rolloutsPrefix)); found {
		p.RolloutBytes += s.rolloutBytesIn(r)
		s.policies.Set(p.Prefix, p)
	}
	return r.to
}

// chargeRollouts adds to the RolloutBytes of the quotas of name, unless they have yet to count it.
func (s *State) chargeRollouts(name string, bytes int64) {
	for p := range s.rolloutQuotasOf(name) {
		if !s.unswept(TaskCountRollouts, rolloutsPrefix+p.Prefix).contains(name) {
			p.RolloutBytes += bytes
			s.policies.Set(p.Prefix, p)
		}
	}
}

// rolloutRoom returns up to which RolloutBytes of p a name may grow, or 0 for no limit. Names without a role
// need a grant under rollouts/, where an operator can set a quota too.
func (s *State) rolloutRoom(p Policy, name string) int64 {
	parsed, _ := parseRolloutName(name)
	exists := s.entries.has(name)
	switch {
	case s.level < Level3 || parsed.role == roleOther:
		return 0
	case parsed.role == rolePipeline && !s.belongsToCluster(name): // a layer's name may begin with @
		return roomOfPipelines * s.MaxLockBytes(p)
	case parsed.role != roleReport || exists:
		return roomOfConsumers * s.MaxLockBytes(p)
	}
	return roomOfNewReports * s.MaxLockBytes(p)
}

// fitRolloutQuotas is fitQuotas for keys under rollouts/. They give up their earlier values when half of the room
// is used, so that history keeps no new consumer out.
func (d *draft) fitRolloutQuotas(entries []*Entry) *Decision {
	growth := map[string]int64{}
	for _, e := range entries {
		for p := range d.s.rolloutQuotasOf(e.Key) {
			room := d.s.rolloutRoom(p, e.Key)
			if room == 0 || e.Now.Deleted {
				continue
			}
			used := p.RolloutBytes + growth[p.Prefix]
			if used+d.s.growthBy(e).Bytes > d.s.MaxLockBytes(p)/2 && d.s.canFree(rolloutsPrefix, e) {
				e.Earlier = nil
			}
			more := d.s.growthBy(e).Bytes
			if exceeds(used, more, room) {
				return d.refuseRolloutQuota(p, room)
			}
			growth[p.Prefix] += more
		}
	}
	return nil
}

// checkRolloutQuota is checkLockQuota for a resource under rollouts/.
func (d *draft) checkRolloutQuota(resource string) *Decision {
	for p := range d.s.rolloutQuotasOf(resource) {
		if room := d.s.rolloutRoom(p, resource); exceeds(p.RolloutBytes, 1, room) {
			return d.refuseRolloutQuota(p, room)
		}
	}
	return nil
}

func (d *draft) refuseRolloutQuota(p Policy, room int64) *Decision {
	refusal := d.refuseLimit(LimitQuotaRolloutBytes, room)
	refusal.Key = p.Prefix
	return refusal
}
