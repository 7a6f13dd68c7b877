package rollouts

import "fmt"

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
		if f.past.covers(s.layers, f.survivedBy(i.newest(), x.probation()), x.began) {
			survivors++
			continue
		}
		other := i.lastFailure()
		if f.isOver(other) || other.crashes == 0 || !f.past.isSame(s.layers, other.began, x.began) {
			continue
		}
		steady := f.survivedBy(other.first, x.probation())
		if steady.revision == 0 {
			continue
		}
		good = newest(good, steady) // if that has the keys, nothing is left to suspect
		victims++
		if other.crashes > 1 {
			loops++
		}
	}
	// Without lasting names, several loops can look like one. But a single kill may also have been meant.
	if loops > 1 || loops == 1 && victims > max(survivors, 1) {
		return good
	}
	return version{}
}
