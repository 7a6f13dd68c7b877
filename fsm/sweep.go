package fsm

import (
	"iter"
	"math"
	"slices"
)

// Sweep is work that is too much for one log entry, from Level3 on. It goes through the names under a prefix
// in order, one stride at a time:
//
//  1. The entry that causes the work does the first stride. In most stores that is all.
//  2. Each Tick does a stride of the first sweep, which then moves to the end of the line.
//  3. The leader sends ticks without a pause while there is a sweep, see State.NextDeadline.
//
// Below Level3, a stride has no end. Each task says what holds while it is half done.
type Sweep struct {
	Task   Task
	Prefix string // empty for the whole store
	From   string // the names below it are done
	Again  bool   // it was asked for once more, so it starts over at its end
}

// Task is what a Sweep does. The numbers are in snapshots.
type Task uint8

// The tasks of sweeps.
const (
	TaskCountKeys  Task = 1 // sets Policy.Usage
	TaskCountLocks Task = 2 // sets Policy.LockBytes
	TaskReschedule Task = 3 // moves the expiry of retained values after a change of their retention
	TaskEndRevoked Task = 4 // ends leases and waits after a change of access
	TaskServe      Task = 5 // serves the queues that an entry had no time for
	TaskCleanUp    Task = 6 // drops what is overdue

	TaskCountRollouts Task = 7 // sets Policy.RolloutBytes

	LastTask = TaskCountRollouts
)

// strides has the most names of a stride, and for TaskServe the most steps, see draft.mayServe.
// BenchmarkLongestEntry says how long they take. Only tests change them.
var strides = [...]int{
	TaskCountKeys:  10_000,
	TaskCountLocks: 10_000,
	TaskReschedule: 2_000,
	TaskEndRevoked: 1_000,
	TaskServe:      1_000 * stepsOfWaiter,
	TaskCleanUp:    1_000,

	TaskCountRollouts: 10_000,
}

func (s *State) stride(task Task) int {
	if s.level < Level3 {
		return math.MaxInt
	}
	return strides[task]
}

// Sweeps yields the work that is left for later entries, in the order in which they will continue it.
func (s *State) Sweeps() iter.Seq[Sweep] { return slices.Values(s.sweeps) }

// startSweep does the first stride of a task, and leaves the rest for later.
func (d *draft) startSweep(task Task, prefix string) {
	d.s.queueSweep(task, prefix)
	d.advanceSweep(task, prefix)
}

// queueSweep leaves all of a task for later. A sweep that is under way doesn't start over at once, or
// frequent requests could keep it from its last names.
func (s *State) queueSweep(task Task, prefix string) {
	switch i := s.findSweep(task, prefix); {
	case i < 0:
		s.appendSweep(Sweep{Task: task, Prefix: prefix, From: prefix})
	case !s.sweeps[i].Again:
		s.sweeps = slices.Clone(s.sweeps)
		s.sweeps[i].Again = true
	}
}

// continueSweeps does a stride of the first sweep. If there is none, it starts to clean up.
func (d *draft) continueSweeps() {
	if len(d.s.sweeps) > 0 {
		d.advanceSweep(d.s.sweeps[0].Task, d.s.sweeps[0].Prefix)
	} else if d.s.level >= Level3 {
		d.startSweep(TaskCleanUp, "")
	}
}

func (d *draft) advanceSweep(task Task, prefix string) {
	rest := d.s.unswept(task, prefix)
	var reached string
	switch task {
	case TaskCountKeys:
		reached = d.s.countKeys(prefix, rest)
	case TaskCountLocks:
		reached = d.s.countLocks(prefix, rest)
	case TaskCountRollouts:
		reached = d.s.countRollouts(prefix, rest)
	case TaskReschedule:
		reached = d.s.reschedule(rest)
	case TaskEndRevoked:
		reached = d.endRevoked(rest)
	case TaskServe:
		reached = d.serveRest(rest)
	case TaskCleanUp:
		reached = d.cleanUpRest(rest)
	}
	sweep := d.s.removeSweep(task, prefix)
	if sweep.From = reached; reached < rest.to {
		d.s.appendSweep(sweep)
	} else if sweep.Again {
		d.s.queueSweep(task, prefix)
	}
}

// findSweep returns the place of a sweep in the line, or -1.
func (s *State) findSweep(task Task, prefix string) int {
	return slices.IndexFunc(s.sweeps, func(one Sweep) bool { return one.Task == task && one.Prefix == prefix })
}

func (s *State) isSweeping(task Task) bool {
	return slices.ContainsFunc(s.sweeps, func(one Sweep) bool { return one.Task == task })
}

func (s *State) appendSweep(sweep Sweep) { s.sweeps = append(slices.Clip(s.sweeps), sweep) }

// removeSweep returns the sweep that it has removed, if there was one.
func (s *State) removeSweep(task Task, prefix string) (removed Sweep) {
	if i := s.findSweep(task, prefix); i >= 0 {
		removed, s.sweeps = s.sweeps[i], slices.Concat(s.sweeps[:i], s.sweeps[i+1:])
	}
	return removed
}

// unswept returns the names under prefix that a task has yet to reach. There are none without a sweep.
func (s *State) unswept(task Task, prefix string) stretch {
	if i := s.findSweep(task, prefix); i >= 0 {
		return stretch{s.sweeps[i].From, under(prefix).to}
	}
	return stretch{}
}

// swept returns the other names under prefix.
func (s *State) swept(task Task, prefix string) stretch {
	if i := s.findSweep(task, prefix); i >= 0 {
		return stretch{prefix, s.sweeps[i].From}
	}
	return under(prefix)
}

// stretch is a range of names. It includes from, but not to.
type stretch struct{ from, to string }

// under returns the names that start with prefix. No name has the byte 0xff.
func under(prefix string) stretch { return stretch{prefix, prefix + "\xff"} }

func (r stretch) contains(name string) bool { return r.from <= name && name < r.to }

// within yields the items of a tree that are in r, in order.
func within[V any](m sortedMap[string, V], r stretch) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		walkMap(m).Ascend(r.from, func(name string, v V) bool { return name < r.to && yield(name, v) })
	}
}

// shorten returns the beginning of r, with at most so many items of a tree.
func shorten[V any](r stretch, m sortedMap[string, V], most int) stretch {
	if m.Len() <= most {
		return r
	}
	for name := range within(m, r) {
		if most--; most < 0 {
			return stretch{r.from, name}
		}
	}
	return r
}
