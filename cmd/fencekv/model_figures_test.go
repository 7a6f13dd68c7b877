package main

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var modelTimetables = flag.Uint64("model.timetables", 0, "how many seeds of each kind TestTimetables measures")

// TestTimetables measures what writes without a rollout cost a service. It prints the figures, and judges none.
func TestTimetables(t *testing.T) {
	if *modelTimetables == 0 {
		t.Skip("needs -model.timetables")
	}
	var mu sync.Mutex
	byKind := map[string]figures{}
	t.Cleanup(func() { printFigures(byKind) })
	for seed := *modelSeed; seed < *modelSeed+*modelTimetables; seed++ {
		for _, kind := range timetableKinds {
			t.Run(fmt.Sprint(kind.name, "-", seed), func(t *testing.T) {
				inWorld(t, seed, max(kind.nodes, 1), func(w *world) {
					tt := w.drawTimetable(kind)
					f := tt.measure()
					mu.Lock()
					defer mu.Unlock()
					byKind[kind.name] = byKind[kind.name].plus(f)
					fmt.Printf("story %s-%d: %d of %s, checked %t: broken %s, never %d, arrivals %v\n",
						kind.name, seed, tt.size, tt.service.kind, tt.service.checked, f.Broken, f.Never, f.Arrivals)
				})
			})
		}
	}
}

// If this fails, the figures are counted wrongly, so a comparison of two builds says nothing.
func TestFiguresOfKnownStory(t *testing.T) {
	const s = time.Second
	inWorld(t, 0, 1, func(w *world) {
		tt := w.newTimetable(&fleetService{name: "web", kind: "FollowConfig"}, 3)
		tt.length = 100 * s
		tt.retireAt(0, 2) // it counts neither as broken, nor as lacking a write

		tt.cutPowerAt(5*s, 1) // broken for 30 s
		tt.goodWriteAt(25*s, &fleetChange{name: "color"})
		tt.goodWriteAt(28*s, &fleetChange{name: "color"}) // the first one arrives with this one
		tt.startAllAt(35 * s)

		tt.outageAt(40*s, 10*s) // two are broken for 10 s each
		tt.breakMachineAt(55*s, 0, 5*s)

		tt.cutPowerAt(70*s, 1) // broken for the last 30 s
		tt.goodWriteAt(90*s, &fleetChange{name: "shape"})

		want := figures{Stories: 1, Broken: 80 * s, Never: 1, Arrivals: []time.Duration{10 * s, 7 * s}}
		if diff := cmp.Diff(want, tt.measure()); diff != "" {
			w.t.Errorf("the figures (-want +got):\n%s", diff)
		}
	})
}

// figures say what has happened to the programs of some stories. They use nothing that fencekv reports.
type figures struct {
	Stories  int
	Broken   time.Duration   // the sum over all instances
	Never    int             // good writes that an instance lacks at the end
	Arrivals []time.Duration // how long each other good write has taken
}

func (f figures) plus(other figures) figures {
	return figures{f.Stories + other.Stories, f.Broken + other.Broken, f.Never + other.Never, slices.Concat(f.Arrivals, other.Arrivals)}
}

func printFigures(byKind map[string]figures) {
	fmt.Println("| kind | stories | broken instance-seconds | good writes | never arrive | mean seconds to arrive | longest |")
	fmt.Println("|---|--:|--:|--:|--:|--:|--:|")
	var total figures
	for _, kind := range timetableKinds {
		byKind[kind.name].printRow("`" + kind.name + "`")
		total = total.plus(byKind[kind.name])
	}
	total.printRow("total")
}

func (f figures) printRow(name string) {
	times := "| |"
	if len(f.Arrivals) > 0 {
		var sum time.Duration
		for _, d := range f.Arrivals {
			sum += d
		}
		times = fmt.Sprintf("%.1f | %.1f |", sum.Seconds()/float64(len(f.Arrivals)), slices.Max(f.Arrivals).Seconds())
	}
	fmt.Printf("| %s | %d | %.0f | %d | %d | %s\n", name, f.Stories, f.Broken.Seconds(), f.Never+len(f.Arrivals), f.Never, times)
}

const (
	warmUp     = slowStart + 4*checkInterval // from the beginning of the world to that of a timetable
	sampleTime = 250 * time.Millisecond
)

// timetable is a story of one service whose events are all fixed before the first instance starts.
type timetable struct {
	*world
	service *fleetService
	size    int       // how many instances it begins with
	zero    time.Time // from which the times of events count
	length  time.Duration
	events  []timedEvent
	good    []*goodWrite
}

type timedEvent struct {
	at time.Duration
	do func()
}

// goodWrite is a write that all instances should get.
type goodWrite struct {
	*fleetChange
	at          time.Duration
	lackedUntil time.Duration // the end of the last sample in which an instance lacked it
}

func (w *world) newTimetable(s *fleetService, size int) *timetable {
	return &timetable{world: w, service: w.deploy(s, 0), size: size, zero: w.began.Add(warmUp), length: storyLength}
}

func (tt *timetable) at(at time.Duration, do func()) {
	tt.events = append(tt.events, timedEvent{at, do})
}

func (tt *timetable) sleepUntil(at time.Duration) { time.Sleep(time.Until(tt.zero.Add(at))) }

// measure tells the story. Each event has a goroutine, so that a slow command delays no other event.
func (tt *timetable) measure() figures {
	for range tt.size {
		tt.scaleUp(tt.service)
	}
	var events sync.WaitGroup
	defer events.Wait()
	for _, e := range tt.events {
		events.Go(func() {
			tt.sleepUntil(e.at)
			e.do()
		})
	}
	f := figures{Stories: 1}
	for end := sampleTime; end <= tt.length; end += sampleTime {
		tt.sleepUntil(end - sampleTime/2) // in the middle, because events happen at the edges
		tt.locked(func() {
			f.Broken += time.Duration(tt.countBroken()) * sampleTime
			for _, g := range tt.good {
				if tt.isLacked(g) {
					g.lackedUntil = end
				}
			}
		})
	}
	for _, g := range tt.good {
		if g.lackedUntil == tt.length {
			f.Never++
		} else {
			f.Arrivals = append(f.Arrivals, max(g.lackedUntil-g.at, 0))
		}
	}
	return f
}

// The callers of the methods below hold w.mu.

// countBroken returns how many instances don't serve their users now, although their machines work.
func (tt *timetable) countBroken() (n int) {
	now := time.Now()
	for _, i := range tt.service.instances {
		if i.retired || i.unwell.contains(now) {
			continue
		}
		if i.current == nil || !i.current.worksAt(now) {
			n++
		}
	}
	return n
}

// isLacked reports whether an instance has neither a write nor a later one of its key. One that is down counts with
// its last values, so that a crash loop can't decide the result by its phase.
func (tt *timetable) isLacked(g *goodWrite) bool {
	sinceWrite := tt.changes[slices.Index(tt.changes, g.fleetChange):]
	return slices.ContainsFunc(tt.service.instances, func(i *instance) bool {
		values := i.values()
		if i.retired || values == nil {
			return false
		}
		return !slices.ContainsFunc(sinceWrite, func(c *fleetChange) bool { return c.name == g.name && values.has(c) })
	})
}
