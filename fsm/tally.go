package fsm

// tally counts things by name. It forgets a name whose count is 0.
type tally struct{ counts sortedMap[string, int64] }

func newTally() tally { return tally{newSortedMap[string, int64]()} }

func (t tally) copy() tally { return tally{t.counts.Copy()} }

func (t tally) get(name string) int64 {
	n, _ := t.counts.Get(name)
	return n
}

func (t tally) add(name string, change int64) {
	if n := t.get(name) + change; n != 0 {
		t.counts.Set(name, n)
	} else {
		t.counts.Delete(name)
	}
}
