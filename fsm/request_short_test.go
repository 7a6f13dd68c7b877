package fsm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// fill writes so many times as ann, and returns the last request.
func (w *world) fill(writes int) (last *fsm.Command) {
	for range writes {
		last = w.newPut("ann", "app/k", false)
		w.is(w.send(last), fsm.OutcomeApplied, fsm.Written)
	}
	return last
}

// If this fails, a node that starts from a snapshot comes to differ from the others, or an idle store keeps records.
func TestReplicasAgreeOnShortRecords(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	leader, follower := protectedWorld(t, fsm.Level5, 300, 20_000), protectedWorld(t, fsm.Level5, 300, 20_000)
	for step := range 6_000 {
		leader.sleep(random.Int64N(30))
		follower.clock = leader.clock
		writers := []string{"ann", "bob", "root", "ann", "cy"}[step/1_500:][:2] // they come and go
		c := leader.newPut(writers[random.IntN(2)], fmt.Sprint("app/", random.IntN(step+1)), random.IntN(4) > 0)
		leader.send(c)
		follower.send(c)
		if step%499 == 0 {
			follower.s = follower.fromSnapshot()
			if !bytes.Equal(image(t, leader.s), image(t, follower.s)) {
				t.Fatalf("after step %d, the snapshots differ", step)
			}
		}
	}
	if len(slices.Collect(leader.s.ShortWriters(true))) == 0 {
		t.Fatal("no record was short and brief")
	}
	for atMs, due := leader.s.NextCleanup(); due; atMs, due = leader.s.NextCleanup() {
		leader.clock = atMs + 5_000
		leader.do("", &fsm.Tick{})
	}
	writers := slices.AppendSeq(slices.Collect(leader.s.ShortWriters(true)), leader.s.ShortWriters(false))
	if c := leader.s.Counts(); c.Requests != 0 || c.RequestBytes != 0 || len(writers) > 0 {
		t.Errorf("an idle store keeps %+v, and the writers %v", c, writers)
	}
}

// If this fails, a resend to the cluster that replaces a lost one runs again, or gets an ETag of another value.
func TestShortRecordsInAnotherCluster(t *testing.T) {
	lost, other := protectedWorld(t, fsm.Level5, 400, 600_000), protectedWorld(t, fsm.Level5, 400, 600_000)
	lost.do("", &fsm.FoundCluster{ClusterID: "lost"})
	other.do("", &fsm.FoundCluster{ClusterID: "other"})
	lost.sleep(900_000)
	last := lost.fill(500)
	lost.sleep(100_000)
	lost.do("", &fsm.Tick{})
	other.fill(300)
	if lost.s.HashKey() == other.s.HashKey() {
		t.Error("two clusters have the same key")
	}

	other.as = "root"
	other.is(other.restore("r", lost.fromSnapshot(), 0), fsm.OutcomeApplied, fsm.Restored)
	other.s = other.fromSnapshot()
	d := other.send(last)
	other.is(d, fsm.OutcomeReplayed, fsm.Written)
	if now := other.s.Entry("app/k").Now; d.Revision != now.Revision || d.Version != 500 {
		t.Errorf("the replay has revision %d and version %d, and the key %d and 500", d.Revision, d.Version, now.Revision)
	}
	if leftMs := other.s.KeptUntilMs(other.s.Record("app/k", last.Request.ID)) - other.s.ClockMs(); leftMs != 500_000 {
		t.Errorf("the record has %d ms left, want as many as in the backup", leftMs)
	}
}

// If this fails, a busy store announces another time than that for which it remembers a request.
func TestWindowOfShortRecords(t *testing.T) {
	for _, wholeEvery := range []int64{4, 1 << 40} {
		w := protectedWorld(t, fsm.Level5, 1_000, 600_000)
		b := w.s.Begin()
		for w.clock = 1; w.clock < 40_000; w.clock++ {
			c := w.newPut([]string{"ann", "bob", "root"}[w.clock%3], "app/k", false)
			if w.clock%wholeEvery == 0 {
				c = fsm.NewCommand(c.Request, &fsm.Delete{Key: "app/missing"})
			}
			w.applyTo(b, c)
		}
		keptMs := b.State().Counts().Requests // one for each millisecond
		for what, got := range map[string]int64{"window": b.Head().RequestWindowMs, "limit": b.State().RecordLimit()} {
			if got < keptMs*9/10 || got > keptMs*101/100 {
				t.Errorf("with a whole record in %d, the %s is %d, want about %d", wholeEvery, what, got, keptMs)
			}
		}
	}
}

// BenchmarkRecords measures a write to a store with many request records, and what each record costs in memory and
// in a snapshot.
func BenchmarkRecords(b *testing.B) {
	for _, c := range []struct {
		level   uint64
		records int
	}{{fsm.Level4, 1_000_000}, {fsm.Level5, 1_000_000}, {fsm.Level5, 8_000_000}} {
		b.Run(fmt.Sprintf("level=%d/records=%d", c.level, c.records), func(b *testing.B) {
			batch, index := loaded(1_000)
			apply := func(command *fsm.Command) {
				index++
				command.Stamp = fsm.Stamp{Term: 1, ClockMs: int64(index) * 600_000 / int64(c.records)}
				batch.Apply(fsm.Position{Index: index, Term: 1}, command)
			}
			write := func() { apply(benchPut(int(index%1_000), fmt.Sprintf("%016x-uu-%016x", rand.Uint64(), rand.Uint64()))) }
			settings := fsm.DefaultSettings()
			settings.MaxSize = 4 << 30
			apply(&fsm.Command{Op: &fsm.Raise{Level: c.level}})
			apply(&fsm.Command{Op: &fsm.Configure{Settings: settings}})
			for range c.records * 5 / 4 {
				write()
			}
			for b.Loop() {
				write()
				if index%64 == 0 {
					batch.Head()
					batch.State()
				}
			}
			reportCostOfRecords(b, batch.State())
		})
	}
}

func reportCostOfRecords(b *testing.B, s *fsm.State) {
	report := func(all int64, unit string) { b.ReportMetric(float64(all)/float64(s.Counts().Requests), unit) }
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	report(int64(stats.HeapAlloc), "heap-B/record")

	began := time.Now()
	file := image(b, s)
	if _, err := snapshot.Verify(bytes.NewReader(file), snapshot.NoLimit); err != nil {
		b.Fatal(err)
	}
	report(time.Since(began).Nanoseconds(), "snapshot-ns/record")
	report(int64(len(file)), "file-B/record")

	began = time.Now()
	if _, _, err := snapshot.Read(bytes.NewReader(file), snapshot.NoLimit); err != nil {
		b.Fatal(err)
	}
	report(time.Since(began).Nanoseconds(), "read-ns/record")
}
