package rollouts

import (
	"fmt"
	"slices"
)

// This file keeps a survivor from clearing a write that kills other instances. It changes no verdict.

// doubtSurvivors is for crashes with keys that have worked elsewhere. It returns nil if that clears them.
func (f *Fleet) doubtSurvivors(x *failure) *finding {
	s := x.instance.service
	id := fmt.Sprint(s.name, f.past.lastWriteUpTo(s.layers, x.began.revision), x.began.held, x.probation())
	good, known := f.beforeCrashes[id]
	if !known {
		good = f.findBeforeCrashes(x)
		f.beforeCrashes[id] = good
	}
	if good.revision == 0 {
		return nil
	}
	c := f.compareWith(x, good)
	if len(c.suspects) == 0 || c.earlier != nil { // the crashes have outlasted a correction
		return nil
	}
	return &finding{comparison: c, doubt: c.doubt}
}

// findBeforeCrashes looks for victims, which are instances that ran steadily until they got the first keys of a
// failure, and have been down since. It returns their last good keys, with revision 0 if they prove too little.
func (f *Fleet) findBeforeCrashes(x *failure) (good version) {
	s := x.instance.service
	var survivors, victims, loops int
	for _, i := range s.instances {
		last := i.lastFailure()
		isDown := !f.isOver(last) && last.crashes > 0
		hasSurvived := func(p *process) bool { return f.past.covers(s.layers, f.survivedBy(p, x.probation()), x.began) }
		if slices.ContainsFunc(i.processes, hasSurvived) {
			if isDown && last.crashes > 1 { // so the loops have another cause
				return version{}
			}
			survivors++
		} else if steady := f.steadyUntil(i, x); isDown && steady.revision != 0 {
			good = newest(good, steady)
			victims++
			if last.crashes > 1 && !f.isStale(last) {
				loops++
			}
		}
	}
	// Without lasting names, several loops can look like one. But a single kill may also have been meant.
	if loops > 1 || loops == 1 && victims > max(survivors, 1) {
		return good
	}
	return version{}
}

// steadyUntil returns the keys that an instance had survived when it began to fail with the first keys of x. Their
// revision is 0 if there are none. That may be several failures ago, because a brief report of health can end one.
func (f *Fleet) steadyUntil(i *instance, x *failure) version {
	for n, own := range slices.Backward(i.failures) {
		isUnbroken := n == len(i.failures)-1 || f.follows(own, i.failures[n+1].first)
		if !isUnbroken || !f.past.isSame(i.service.layers, own.began, x.began) {
			break
		}
		if steady := f.survivedBy(own.first, x.probation()); steady.revision != 0 {
			return steady
		}
	}
	return version{}
}
