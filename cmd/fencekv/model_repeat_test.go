package main

import (
	"flag"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/scenario"
)

var modelSave = flag.Bool("model.save", false, "save each story as a scenario, and not only those that fail")

// randomFor returns the same numbers for a seed and a name, whatever else has been drawn.
func (w *world) randomFor(name string) *rand.Rand {
	sum := fnv.New64a()
	sum.Write([]byte(name))
	return rand.New(rand.NewPCG(w.seed, sum.Sum64()))
}

// seededDelays give a machine its own distance from the nodes, so the seed decides who wins a race. The distance
// changes every few seconds, or the same machine would always win.
type seededDelays struct {
	w    *world
	name string
}

func (d seededDelays) Now() time.Duration {
	period := int64(time.Since(d.w.began) / (4 * time.Second))
	return time.Millisecond + time.Duration(d.w.randomFor(fmt.Sprint(d.name, " ", period)).Int64N(int64(3*time.Millisecond)))
}

func (w *world) machineOf(name string) *machine {
	m := w.company.newMachine()
	m.delays = seededDelays{w, name}
	return m
}

func (w *world) newMachine() *machine { return w.machineOf("commands") }

// random chooses the lock for the turns of a life.
func (l *life) random(n int) int {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.randomFor(fmt.Sprint(l.name, slices.Index(l.lives, l))).IntN(n)
}

// storeLog has the entries that the nodes have written.
type storeLog struct {
	mu      sync.Mutex
	entries map[uint64]storedEntry // by index
}

type storedEntry struct {
	term    uint64
	command []byte // nil for Raft's own entries
}

func (l *storeLog) add(index, term uint64, command []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.entries == nil {
		l.entries = map[uint64]storedEntry{}
	}
	if term > l.entries[index].term {
		l.entries[index] = storedEntry{term, command}
	}
}

// The callers of the methods below hold w.mu.

// transcribe returns the story so far as a scenario, which expects the status that the store has now.
func (w *world) transcribe() string {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	transcript := scenario.NewTranscript(w.t)
	for _, index := range slices.Sorted(maps.Keys(w.log.entries)) {
		if e := w.log.entries[index]; e.command != nil {
			transcript.Add(fsm.Position{Index: index, Term: e.term}, e.command)
		}
	}
	return transcript.Finish(w.t.Name(), append(w.layers(), "cfg/")...)
}

func (w *world) saveScenario() {
	f, err := os.CreateTemp("", "fencekv-scenario-*.txt")
	if err != nil {
		w.t.Error(err)
		return
	}
	defer f.Close()
	if _, err := f.WriteString(w.transcribe()); err != nil {
		w.t.Error(err)
	}
	w.t.Logf("saved as %s. Copy it to configuration/rollouts/testdata, and correct the status at its end", f.Name())
}

// If this fails, the scenario that the model saves doesn't show the fault that it has found.
func TestModelSavesScenario(t *testing.T) {
	t.Parallel()
	var saved string
	runWorld(t, 0, 1, func(w *world) {
		web := w.deployPlain(fleetService{name: "web", kind: "exec"}, 3)
		w.cutPower(web.instances[2])
		w.change(&fleetChange{layer: web.own(), name: "size", method: "1", failsAfter: atStart})
		bad := w.begin(&fleetChange{layer: sharedLayer, name: "limit", method: "each", failsAfter: late})
		w.pass(trialTime)
		w.killPipeline(bad)
		w.finish(bad)
		w.locked(func() { saved = w.transcribe() })
	})
	if !strings.Contains(saved, "> stuck: ") {
		t.Errorf("the scenario has no stuck rollout:\n%s", saved)
	}
	if diff := cmp.Diff(strings.Split(saved, "\n"), strings.Split(scenario.Run(t, saved), "\n")); diff != "" {
		t.Errorf("the scenario gives another status (-store +scenario):\n%s", diff)
	}
}
