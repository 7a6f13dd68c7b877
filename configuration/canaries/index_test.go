package canaries

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// describeVerdict has all that a response depends on.
func describeVerdict(s *fsm.State, v Verdict, readAt uint64) string {
	text := fmt.Sprintf("canary=%t unproven=%t watch=%q outdated=%t", v.IsCanary, v.IsUnproven, v.Watch, v.Outdates(s, readAt))
	if v.Hold == nil {
		return text
	}
	return fmt.Sprintf("%s held=%v keys=%v gone=%v", text, v.Hold.Held, v.Hold.keys, v.Hold.Gone())
}

func describePlan(updates []Update) (lines []string) {
	for _, u := range updates {
		lines = append(lines, fmt.Sprintf("%s if %d: %s\n", u.Key, u.If, u.Value))
	}
	slices.Sort(lines)
	return lines
}

// If this fails, what a consumer gets depends on what its node has seen before, or the leader overlooks a service.
func TestIndexDecidesNothing(t *testing.T) {
	services := [][]string{{"base/", "a/"}, {"b/", "base/"}, {"a/", "base/"}, {"base/db/"}}
	keys := []string{"base/x", "base/y", "base/db/x", "a/x", "b/x", "other/x"}
	states := []string{wire.ConsumerHealthy, wire.ConsumerHealthy, wire.ConsumerTrying, wire.ConsumerRefused}
	var holds, plans int
	for seed := range uint64(8) {
		random, w := rand.New(rand.NewPCG(seed, 0)), newTestStore(t)
		forgetful := func(after, upTo uint64) (iter.Seq[fsm.Change], bool) {
			if random.IntN(50) == 0 {
				return nil, false
			}
			return w.recent(after, upTo)
		}
		node := &Index{Recent: forgetful}
		keeper := &Keeper{Index: node, Since: testEpoch}
		var consumers []*testConsumer
		for _, key := range keys {
			w.put(key)
		}
		for _, layers := range services {
			consumers = append(consumers, w.start(layers...), w.start(layers...), w.start(layers...))
		}
		w.settle(keeper)
		past := []*fsm.State{w.s}
		for step := range 150 {
			n, key := random.IntN(len(consumers)), keys[random.IntN(len(keys))]
			switch action := random.IntN(20); {
			case action < 4:
				w.put(key)
			case action == 4:
				w.put(key)
				w.apply(&fsm.Delete{Key: key})
			case action == 5:
				w.apply(&fsm.Put{Key: AcceptedKey("base/"), Value: []byte(wire.FormatNumber(w.s.Revision()))})
			case action == 6:
				w.stop(consumers[n])
				consumers[n] = w.start(consumers[n].Prefixes...)
			case action == 7:
				w.now = w.now.Add(time.Duration(1+random.IntN(40)) * time.Second)
			default:
				w.report(node, consumers[n], states[random.IntN(len(states))])
			}
			for random.IntN(3) > 0 { // the leader may miss some states
				want := describePlan((&Keeper{Index: &Index{}, Since: testEpoch}).Plan(w.s, w.now))
				updates := keeper.Plan(w.s, w.now)
				if got := describePlan(updates); !slices.Equal(got, want) {
					t.Fatalf("seed %d, step %d: the leader plans\n%s\nand a new one\n%s", seed, step, got, want)
				}
				plans += len(updates)
				w.store(updates)
			}
			past = append(past, w.s)
			for range 4 { // a request may have read its state some writes ago
				s, c := past[max(0, len(past)-1-random.IntN(4))], consumers[random.IntN(len(consumers))]
				readAt := s.Revision() - random.Uint64N(5)
				v := w.verdict(node, s, c)
				if got, want := describeVerdict(s, v, readAt), describeVerdict(s, w.verdict(&Index{}, s, c), readAt); got != want {
					t.Fatalf("seed %d, step %d: at revision %d of %d, %s gets\n%s\nand from a new node\n%s", seed, step, s.Revision(), w.s.Revision(), c.key, got, want)
				}
				if v.Hold != nil {
					holds++
				}
			}
		}
	}
	if holds < 400 || plans < 200 {
		t.Errorf("the stories have only %d holds and %d updates of records", holds, plans)
	}
}
