package rollouts_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/test/kit/scenario"
)

var seeds = flag.Uint64("seeds", 10, "how many random histories to compare")

var layers = []string{"cfg/all/", "cfg/web/", "cfg/api/", "cfg/job/", "cfg/db/"}

// The services share layers, homes and principals. stray reports under a prefix that it doesn't follow, and blind
// names one that it may not read.
const services = `put cfg/all/a=v cfg/web/a=v cfg/api/a=v cfg/job/a=v cfg/db/a=v
service web cfg/all/ cfg/web/ --keeps-lease
service old cfg/web/ --as=web
service api cfg/all/ cfg/api/
service job cfg/job/ --keeps-lease {"hasCheck":true}
service stray cfg/stray/ --as=web {"prefixes":["cfg/web/"]}
service blind cfg/all/ cfg/db/ --reads=cfg/db/
backup
`

func readsAll(string) bool { return true }

// If this fails, a status depends on which reports a node has skipped, or on what it was asked before. All seeds
// share one cache, and have the same keys and revisions. Older states stand for replicas that lag.
func TestQueryEqualsWholeFleet(t *testing.T) {
	defer packing.From(packing.From(0))
	for seed := range *seeds {
		packing.From(int(seed % 2))
		h := &randomHistory{Rand: rand.New(rand.NewPCG(seed, 0)), running: map[string]bool{}}
		text := h.write(120)
		var states []*fsm.State
		var index rollouts.Index
		scenario.Observe(t, text, func(s *fsm.State) {
			states = append(states, s)
			if h.IntN(8) == 0 {
				s = states[h.IntN(len(states))]
			}
			readable := h.pick("", "", "cfg/", "cfg/web/")
			q := rollouts.Query{
				Prefix: h.pick(h.pick(layers...), h.pick("cfg/all/", "cfg/web/", "cfg/", "cfg/web/sub/")), Limit: 1 + h.IntN(12), Stages: true,
				MayRead: func(key string) bool { return strings.HasPrefix(key, readable) },
				Index:   &index, Written: writtenIn(s),
			}
			if diff := compareWithWholeFleet(s, q); diff != "" && !t.Failed() {
				t.Errorf("seed %d, line %d, %s (-want +got):\n%s\n%s", seed, len(states), q.Prefix, diff, text)
			}
		})
	}
}

func writtenIn(s *fsm.State) rollouts.Written {
	return func(after, upTo uint64) (keys []string, known bool) {
		if upTo%10 == 0 {
			return nil, false
		}
		for e := range s.Entries(wire.RolloutPrefix, "") {
			if e.Now.Revision > after {
				keys = append(keys, e.Key)
			}
		}
		return keys, true
	}
}

func compareWithWholeFleet(s *fsm.State, q rollouts.Query) string {
	withOthers := func(status *wire.RolloutStatus) []any {
		trees, causes := rollouts.Trees(s, time.Now(), q.MayRead)
		return []any{status, trees, causes, rollouts.NewOutcomes(s).FailedVersions(s.Entry("cfg/all/a"))}
	}
	var want []any
	rollouts.WithCache(0, func() {
		f := rollouts.Collect(s)
		status := f.Status(q.Prefix, q.MayRead)
		status.Stages = f.Progress(q.Prefix)
		status.Consumers = status.Consumers[:min(q.Limit, len(status.Consumers))]
		want = withOthers(status)
	})
	if got := withOthers(q.Status(s)); !reflect.DeepEqual(want, got) {
		return cmp.Diff(want, got)
	}
	return ""
}

// randomHistory writes a scenario.
type randomHistory struct {
	*rand.Rand
	running map[string]bool
	rolling string // the prefix with a pipeline
}

func (h *randomHistory) pick(from ...string) string { return from[h.IntN(len(from))] }

func (h *randomHistory) write(steps int) string {
	var lines []string
	for n := range steps {
		lines = append(lines, h.step(n))
	}
	return services + strings.Join(lines, "\n")
}

func (h *randomHistory) step(n int) string {
	name := h.pick("web", "web", "old", "api", "job", "stray", "blind") + h.pick("1", "2", "3")
	switch draw := h.IntN(100); {
	case draw < 1:
		h.rolling = ""
		clear(h.running)
		return "restore"
	case draw < 3:
		return h.pick("backup", "retain rollouts/", "history 20")
	case draw < 10:
		return "wait " + h.pick("1s", "9s", "16s", "61s")
	case draw < 16 && h.rolling == "":
		return fmt.Sprintf("put %sb=v%d %sc=v%[2]d", h.pick(layers...), n, h.pick(layers...))
	case draw < 26:
		return h.stepOfPipeline(n)
	case draw < 32:
		return "healthy " + strings.Join(slices.Sorted(maps.Keys(h.running)), " ")
	case draw < 70 && h.running[name]:
		delete(h.running, name)
		return h.pick("stop", "stop", "stop", "kill", "kill", "exit", "crash", "fail") + " " + name
	}
	h.running[name] = true
	return h.pick("healthy", "healthy", "healthy", "healthy", "healthy", "trying", "refused", "sick", "sick") + " " + name
}

func (h *randomHistory) stepOfPipeline(n int) string {
	prefix := h.rolling
	switch {
	case prefix == "":
		h.rolling = h.pick(layers[:3]...)
		rules := h.pick("{}", `{"repeatTrial":true}`)
		return fmt.Sprintf("rollout %s %[1]sa=v%d --stages=%s %s; admit %[1]s", h.rolling, n, h.pick("1,50%", "each,50%"), rules)
	case h.IntN(4) == 0:
		h.rolling = ""
		return h.pick("finish ", "undo ", "abandon ", "untested ") + prefix
	}
	return h.pick("admit ", "admit ", "next ") + prefix
}
