package rollouts

import (
	"cmp"
	"slices"
	"time"
)

// linkRestarts finds out which process has taken the place of which. No process can say that, so the best
// evidence goes first: the same name, then the same service, and then the same principal and home.
func linkRestarts(all []*process) {
	all = slices.DeleteFunc(slices.Clone(all), func(p *process) bool { return p.startMs == 0 })
	if !slices.ContainsFunc(all, (*process).isAbsent) {
		return
	}
	slices.SortFunc(all, func(a, b *process) int { return cmp.Or(cmp.Compare(a.startMs, b.startMs), byAge(a, b)) })
	for _, namesakes := range groupBy(all, func(p *process) [2]string { return [2]string{p.service, p.Name} }) {
		replaceAbsent(namesakes)
		replaceSilent(namesakes)
	}
	for _, group := range groupBy(all, func(p *process) string { return p.service }) {
		unlinkLateNamesakes(group)
		replaceAbsent(group)
	}
	for _, group := range groupBy(all, func(p *process) [2]string { return [2]string{p.author, p.home} }) {
		replaceAbsent(group)
	}
}

// unlinkLateNamesakes takes its claim from a namesake that came over a minute late, and after a process with a new
// name. Default names have a process ID, which a host uses again. The place would seem to have been kept for all that
// time, and another one would stay vacant.
func unlinkLateNamesakes(byStart []*process) {
	known := map[string]bool{}
	var newNameMs int64 // when the last process with a new name started
	for _, p := range byStart {
		if !known[p.Name] {
			known[p.Name], newNameMs = true, p.startMs
		}
		if old := p.previous; old != nil && old.seenMs < newNameMs && p.startMs-old.seenMs > time.Minute.Milliseconds() {
			old.next, p.previous = nil, nil
		}
	}
}

func groupBy[K comparable](all []*process, keyOf func(*process) K) map[K][]*process {
	groups := map[K][]*process{}
	for _, p := range all {
		key := keyOf(p)
		groups[key] = append(groups[key], p)
	}
	return groups
}

// replaceAbsent lets each process of a group take the place of the one that was last seen before its start. So one
// that runs on without reports stays missed while others come and go. An election delays the expiry of a report,
// so a second round allows for that.
func replaceAbsent(byStart []*process) {
	fillVacancies(byStart, func(p *process) int64 { return p.seenMs })
	fillVacancies(byStart, (*process).earliestEndMs)
}

func fillVacancies(byStart []*process, endMs func(*process) int64) {
	var absent, vacant []*process
	for _, p := range byStart {
		if p.isAbsent() && p.next == nil {
			absent = append(absent, p)
		}
	}
	vacatedMs := func(p *process) int64 { return max(endMs(p), p.startMs+1) }
	slices.SortStableFunc(absent, func(a, b *process) int { return cmp.Compare(vacatedMs(a), vacatedMs(b)) })
	for _, p := range byStart {
		for len(absent) > 0 && vacatedMs(absent[0]) <= p.startMs {
			vacant, absent = append(vacant, absent[0]), absent[1:]
		}
		if last := len(vacant) - 1; last >= 0 && p.previous == nil {
			vacant[last].next, p.previous = p, vacant[last]
			vacant = vacant[:last]
		}
	}
}

// replaceSilent lets a process take the place of a namesake that keeps crashing, before that one is
// missed. Names need not be unique, so it does nothing if two namesakes have been alive at the same time.
func replaceSilent(byStart []*process) {
	for i, p := range byStart[1:] {
		if byStart[i].earliestEndMs() > p.startMs {
			return
		}
	}
	crashes := 0
	for i, p := range byStart[1:] {
		old := byStart[i]
		if old.end == stopped || old.previous == nil {
			crashes = 0
		}
		if old.end.isCrash() {
			crashes++
		}
		if crashes > 1 && p.startMs-old.startMs < time.Minute.Milliseconds() && old.next == nil && p.previous == nil {
			old.next, p.previous = p, old
		}
	}
}
