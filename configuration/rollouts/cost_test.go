package rollouts_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const sharedLayer = "cfg/all/"

// largeFleet has services with one shared layer, and one layer each. Its leases never need a renewal.
type largeFleet struct {
	tb        testing.TB
	s         *fsm.State
	consumers []*consumer
	record    records.Record
	index     *rollouts.Index
	written   []string // reports since the last poll
}

type consumer struct {
	wire.ConsumerReport
	key   string
	token uint64
}

func newLargeFleet(tb testing.TB, services, consumers int) *largeFleet {
	f := &largeFleet{tb: tb, s: fsm.New(), index: &rollouts.Index{}}
	f.apply("", &fsm.Raise{Level: fsm.KnownLevel()})
	f.change()
	for n := range consumers {
		home := fmt.Sprintf("cfg/%d/", n%services)
		c := &consumer{key: fmt.Sprintf("%s%s%s%022x", wire.RolloutPrefix, home, wire.ConsumerInfix, uint32(n)*2654435761)}
		c.ConsumerReport = wire.ConsumerReport{Name: fmt.Sprint("program@host:", n), Prefixes: []string{sharedLayer, home}, StartedMs: 1, Stages: true}
		f.consumers = append(f.consumers, c)
		f.report(c, wire.ConsumerHealthy)
	}
	return f
}

func (f *largeFleet) apply(reason string, op fsm.Op) (d fsm.Decision) {
	c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("id-", f.s.Index()), Reason: reason}, op)
	c.Stamp = fsm.Stamp{Term: 1, WallMs: time.Now().UnixMilli()}
	f.s, d = f.s.Apply(fsm.Position{Index: f.s.Index() + 1, Term: 1}, c)
	if d.Outcome == fsm.OutcomeRefused {
		f.tb.Fatalf("the store refuses %s: %s", d.Op, d.Code)
	}
	return d
}

func (f *largeFleet) change() uint64 {
	return f.apply("", &fsm.Put{Key: sharedLayer + "size", Value: fmt.Append(nil, f.s.Index())}).Revision
}

// report is about the newest keys.
func (f *largeFleet) report(c *consumer, state string) {
	c.State, c.Revision, c.Tried = state, f.s.Revision(), &wire.Tried{Revision: f.s.Revision()}
	if state == wire.ConsumerRefused {
		c.Failed = c.Revision
	} else {
		c.Running = c.Revision
	}
	value, _ := json.Marshal(c.ConsumerReport) // it has only texts and numbers
	f.written = append(f.written, c.key)
	put := &fsm.Put{Key: c.key, Value: value, Token: c.token}
	if c.token != 0 {
		f.apply("", put)
		return
	}
	c.token = f.apply("", &fsm.Acquire{Resource: c.key, Holder: c.Name, LeaseID: c.Name, TTLMs: 15000, Put: put, Replace: true}).Token
}

func (f *largeFleet) reportAll(state string) {
	for _, c := range f.consumers {
		f.report(c, state)
	}
}

func (f *largeFleet) beginRollout(sizes ...string) {
	change := f.change()
	f.record = records.Record{
		StoredPhase: wire.PhaseRolling, Previous: change - 1, Revision: change, Changes: 1,
		KnowsUnrelated: true, RepeatTrial: true,
		Stages: &records.Stages{Stage: wire.Stage{Sizes: sizes, Number: 1}},
	}
	f.writeRecord()
}

func (f *largeFleet) writeRecord() {
	f.apply("", &fsm.Put{Key: rollouts.RecordKey(sharedLayer), Value: f.record.Encode()})
}

// fillStage admits consumers, lets them report, and returns all that have the change.
func (f *largeFleet) fillStage() (admitted []*consumer) {
	f.record.AdmitMore(f.poll(sharedLayer).Stages, f.s.Revision())
	f.writeRecord()
	for _, c := range f.consumers {
		if len(rollouts.StandingOf(f.s, sharedLayer, c.key).Excluded) > 0 {
			continue
		}
		admitted = append(admitted, c)
		if c.Revision < f.record.Revision {
			f.report(c, wire.ConsumerHealthy)
		}
	}
	return admitted
}

func (f *largeFleet) retainRecords(n int) {
	f.apply("", &fsm.SetPolicy{Prefix: wire.RolloutPrefix + sharedLayer, RetentionMs: time.Hour.Milliseconds()})
	for range n {
		f.beginRollout("1")
	}
}

func (f *largeFleet) poll(prefix string) *wire.RolloutStatus {
	keys := f.written
	f.written = nil
	return rollouts.Query{
		Prefix: prefix, MayRead: readsAll, Limit: 5, Stages: true,
		Index: f.index, Written: func(_, _ uint64) ([]string, bool) { return keys, true },
	}.Status(f.s)
}

func (f *largeFleet) scrape() { rollouts.Trees(f.s, time.Now(), readsAll) }

func (f *largeFleet) readMeta() {
	rollouts.NewOutcomes(f.s).FailedVersions(f.s.Entry(sharedLayer + "size"))
}

// If this fails, each service's pipeline pays for the whole fleet. To decode or judge a report takes allocations.
func TestStatusSkipsOtherServices(t *testing.T) {
	for _, state := range []string{wire.ConsumerHealthy, wire.ConsumerRefused} {
		const others = 500
		count := func(services int) float64 {
			f := newLargeFleet(t, services, services*100)
			f.change()
			f.report(f.consumers[0], state)
			return testing.AllocsPerRun(3, func() { f.poll("cfg/0/") })
		}
		if more := count(1+others/100) - count(1); more > others/5 {
			t.Errorf("%s: %d consumers of other services add %v allocations", state, others, more)
		}
	}
}

// If this fails, each poll walks over all reports. An empty cache shows which ones it looks at.
func TestIndexReadsOnlyNewReports(t *testing.T) {
	f := newLargeFleet(t, 10, 100)
	f.poll("cfg/0/")
	f.report(f.consumers[1], wire.ConsumerHealthy)
	rollouts.WithCache(1<<20, func() {
		if got := rollouts.CountDecodes(func() { f.poll("cfg/0/") }); got != 11 {
			t.Errorf("the status reads %d reports, want its own 10 and the new one", got)
		}
	})
}

// If this fails, scrapes, polls or reads of a key's history decode the same values again and again.
func TestOnlyNewValuesAreDecoded(t *testing.T) {
	f := newLargeFleet(t, 2, 50)
	f.retainRecords(30)
	expect := func(what string, want int, task func()) {
		if got := rollouts.CountDecodes(task); got != want {
			t.Errorf("%s decodes %d values, want %d", what, got, want)
		}
	}
	rollouts.WithCache(1<<20, func() {
		expect("the first scrape", 51, f.scrape)
		expect("the second scrape", 0, f.scrape)
		expect("the first history", 30, f.readMeta)
		expect("the second history", 0, f.readMeta)
		f.beginRollout("each")
		expect("a stage with two records", 2, func() { f.fillStage() })
		expect("a status after two reports", 2, func() { f.poll(sharedLayer) })
		f.apply("", &fsm.Erase{Key: sharedLayer + "size"})
		expect("a scrape after an erasure", 51, f.scrape)
	})
}

// If this fails, reports can take any amount of a node's memory, or a full cache loses consumers.
func TestCacheHasALimit(t *testing.T) {
	const limit = 20_000
	f := newLargeFleet(t, 2, 100)
	rollouts.WithCache(limit, func() {
		if got := f.poll(sharedLayer).Counts.Healthy; got != 100 {
			t.Errorf("%d consumers are healthy, want 100", got)
		}
		if got := rollouts.CacheBytes(); got < limit/2 || got > limit {
			t.Errorf("the cache has %d bytes, want nearly %d", got, limit)
		}
	})
}

// If this fails, stages admit the wrong share of a large fleet, or their work or record grows too fast.
func TestStagesOfALargeFleet(t *testing.T) {
	const size = 10_000
	for _, services := range []int{1, 20} {
		synctest.Test(t, func(t *testing.T) {
			f := newLargeFleet(t, services, size)
			f.beginRollout("each", "25%")
			decodes := rollouts.CountDecodes(func() {
				for _, want := range []int{services, size / 4, size} {
					admitted := len(f.fillStage())
					status := f.poll(sharedLayer)
					counts := wire.ConsumerCounts{Healthy: int64(want), Waiting: int64(size - want)}
					if admitted != want || status.Counts != counts {
						t.Fatalf("%d services: %d are admitted with %+v, want %d", services, admitted, status.Counts, want)
					}
					f.record.OpenNextStage(status.Stages, f.s.Revision())
					f.writeRecord()
				}
			})
			if decodes > 2*size+10 {
				t.Errorf("%d services: %d values were decoded, want each only once", services, decodes)
			}
			if n := len(f.record.Encode()); n > 1000 {
				t.Errorf("%d services: the record has %d bytes", services, n)
			}
		})
	}
}

// BenchmarkFleet measures what a node computes for 10,000 consumers, whose reports have a full history.
func BenchmarkFleet(b *testing.B) {
	for _, services := range []int{20, 1} {
		f := newLargeFleet(b, services, 10_000)
		run := func(name string, task func()) {
			b.Run(fmt.Sprintf("services=%d/%s", services, name), func(b *testing.B) {
				b.ReportAllocs()
				task()
				for b.Loop() {
					task()
				}
			})
		}
		pollOne, pollAll := func() { f.poll("cfg/0/") }, func() { f.poll(sharedLayer) }
		for range 8 {
			f.reportAll(wire.ConsumerHealthy)
		}
		run("service", pollOne)
		pollWithoutIndex := func() {
			f.index = &rollouts.Index{}
			pollOne()
		}
		run("service-unindexed", pollWithoutIndex)
		run("service-cold", func() { rollouts.WithCache(32<<20, pollWithoutIndex) })
		run("no-consumers", func() { f.poll("other/") })
		run("scrape", f.scrape)

		f.beginRollout("each", "25%")
		f.record.Stages.Number++
		f.writeRecord()
		canaries := f.fillStage()
		run("stage", pollAll)
		run("admission", func() { rollouts.StandingOf(f.s, sharedLayer, canaries[0].key) })

		staged := f.s
		for _, c := range canaries[:1900] {
			f.apply(wire.ConsumerStopped, &fsm.Delete{Key: c.key, Token: c.token})
		}
		run("scale-in", pollAll)
		f.s = staged
		f.report(canaries[0], wire.ConsumerRefused)
		run("refusal", pollOne)
		f.reportAll(wire.ConsumerRefused)
		run("all-refuse", pollAll)

		f.retainRecords(1000)
		run("meta", f.readMeta)
	}
}
