package rollouts

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file keeps an outage from being blamed on the return to values that have worked. It changes no verdict.

// explain is examine for people. An instance that starts during an outage has failed only with the newest keys, so
// examine blames those even if they are the way back. It also lets one survivor clear keys that kill all others.
func (f *Fleet) explain(x *failure) *finding {
	found, s := f.examine(x), x.instance.service
	if found.doubt == whySameKeys && x.crashes > 0 {
		return cmp.Or(f.doubtSurvivors(x), found)
	}
	if !x.isSickness() || len(found.suspects) == 0 {
		return found
	}
	for _, suspect := range found.suspects {
		if !history.IsRollback(suspect.value) || !f.hasWorked(s, suspect) || !s.isDownSinceBefore(suspect.value.Revision) {
			return found
		}
	}
	return &finding{comparison: noSuspects, doubt: whySameKeys, own: true}
}

// isDownSinceBefore reports whether no instance passes its health check, and one was sick before it had a change.
func (s *service) isDownSinceBefore(change uint64) bool {
	wasSick := false
	for _, i := range s.instances {
		p, x := i.newest(), i.lastFailure()
		if p.isPassing() {
			return false
		}
		if p.isUncured() && x != nil && !x.began.has(change) {
			wasSick = true
		}
	}
	return wasSick
}

// hasWorked reports whether a suspect only brings back a value with which a service has worked before.
func (f *Fleet) hasWorked(s *service, suspect suspect) bool {
	return slices.ContainsFunc(f.workedFor(s), func(in version) bool {
		earlier, known := f.past.lookUp(suspect.key, in)
		return known && !in.has(suspect.value.Revision) && !history.Differ(earlier, suspect.value)
	})
}

// workedFor returns the first keys with which a service was healthy, and all with which a process stayed so for
// lateSickness.
func (f *Fleet) workedFor(s *service) []version {
	if s.worked != nil {
		return s.worked
	}
	s.worked = append([]version{}, firstOf(f.everHealthy(s), 1)...)
	for _, i := range s.instances {
		for _, p := range i.processes {
			if f.isForeign(p) {
				continue
			}
			for _, v := range p.lastingKeys(f.nowMs) {
				v.revision = f.past.lastWriteUpTo(s.layers, v.revision)
				if !slices.ContainsFunc(s.worked, func(known version) bool { return f.past.isSame(s.layers, known, v) }) {
					s.worked = append(s.worked, v)
				}
			}
		}
	}
	return s.worked
}

// lastingKeys returns the keys with which a process stayed healthy for lateSickness, the newest first.
func (p *process) lastingKeys(nowMs int64) (lasting []version) {
	untilMs := p.livedUntilMs(nowMs)
	for v, r := range p.history(anyValue) {
		if r.State == wire.ConsumerHealthy && untilMs-v.WallMs >= lateSickness.Milliseconds() {
			lasting = append(lasting, newVersion(r.Running, r.RunningHeld))
		}
		untilMs = v.WallMs
	}
	return lasting
}
