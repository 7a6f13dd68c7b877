package rollouts_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/packing"
)

// fleetOnOneLayer has a report and a canary record for each service, all under sharedLayer, and a rollout.
func fleetOnOneLayer(tb testing.TB, services int) *largeFleet {
	f := newLargeFleet(tb, 1, 0)
	for n := range services {
		c := &consumer{key: fmt.Sprint(wire.RolloutPrefix, sharedLayer, wire.ConsumerInfix, n)}
		c.ConsumerReport = wire.ConsumerReport{Name: fmt.Sprint("program:", n), Prefixes: []string{fmt.Sprintf("cfg/%d/", n), sharedLayer}}
		f.consumers = append(f.consumers, c)
		f.report(c, wire.ConsumerHealthy)
		key := fmt.Sprint(wire.RolloutPrefix, sharedLayer, wire.CanaryRecordInfix, n)
		f.apply("", &fsm.KeepRecords{Records: []fsm.KeptRecord{{Key: key, Value: []byte("{}")}}})
	}
	f.beginRollout("1")
	return f
}

// If this fails, each request of a consumer pays for all services on its layer. To read a packed entry takes an
// allocation.
func TestStandingSkipsOtherServices(t *testing.T) {
	defer packing.From(packing.From(1))
	few, many := fleetOnOneLayer(t, 10), fleetOnOneLayer(t, 1_000)
	for name, task := range map[string]func(*largeFleet){
		"StandingOf": func(f *largeFleet) { rollouts.StandingOf(f.s, sharedLayer, f.consumers[0].key) },
		"FindAround": func(f *largeFleet) { rollouts.FindAround(f.s, f.consumers[0].Prefixes) },
		"CountStuck": func(f *largeFleet) { rollouts.CountStuck(f.s) },
	} {
		count := func(f *largeFleet) float64 { return testing.AllocsPerRun(3, func() { task(f) }) }
		if more := count(many) - count(few); more > 10 {
			t.Errorf("%s: 990 other services add %v allocations", name, more)
		}
	}
}

// If this fails, the jump over the canary records passes a rollout.
func TestRolloutsAfterCanaryRecordsAreFound(t *testing.T) {
	f := fleetOnOneLayer(t, 12)
	const below = sharedLayer + "web/"
	f.apply("", &fsm.Put{Key: rollouts.RecordKey(below), Value: f.record.Encode()})
	if unfinished, _, _ := rollouts.FindAround(f.s, []string{sharedLayer}).Changes(); len(unfinished) != 2 {
		t.Errorf("the unfinished changes are %v, want that of the layer and that of %s", unfinished, below)
	}
}

func BenchmarkStandingOf(b *testing.B) {
	for _, services := range []int{10, 1_000} {
		b.Run(fmt.Sprint(services, " services"), func(b *testing.B) {
			f := fleetOnOneLayer(b, services)
			for b.Loop() {
				rollouts.StandingOf(f.s, sharedLayer, f.consumers[0].key)
			}
		})
	}
}
