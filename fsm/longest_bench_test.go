//go:build unix

package fsm_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

const million = 1_000_000

// BenchmarkLongestEntry reports the longest log entry that an operation causes in a store of a million keys,
// with the ticks that continue it. A renewal waits that long. Each case first builds what is worst for it.
// Run it with -benchtime 1x.
func BenchmarkLongestEntry(b *testing.B) {
	for _, c := range []struct {
		name string
		run  func(*bigStore)
	}{
		{"policy", func(s *bigStore) {
			s.retainAll()
			s.measure(&fsm.SetPolicy{Prefix: "app/keys/", RetentionMs: 2 * dayMs, MaxKeys: million})
		}},
		{"lock-quota", func(s *bigStore) {
			s.lockAll(million-1, fsm.MaxTTLMs, nil)
			s.measure(&fsm.SetPolicy{Prefix: "app/", MaxKeys: million})
		}},
		{"erase", func(s *bigStore) {
			s.do(&fsm.SetPolicy{Prefix: "one/", RetentionMs: dayMs})
			for range million {
				s.do(&fsm.Put{Key: "one/key"})
			}
			s.measure(&fsm.Erase{Key: "one/key"})
		}},
		{"end-of-retention", func(s *bigStore) {
			s.retainAll()
			s.clock += 2 * dayMs
			s.measure(&fsm.Tick{})
		}},
		{"renewals", func(s *bigStore) {
			s.retainAll()
			s.clock += 2 * dayMs
			s.measure(&fsm.Renewals{Each: slices.Repeat([]fsm.Renewal{{Renew: fsm.Renew{Resource: "job", LeaseID: "l"}}}, fsm.MaxRenewals)})
		}},
		{"end-of-deleted-keys", func(s *bigStore) {
			for i := range million {
				s.do(&fsm.Delete{Key: bigKey(i)})
			}
			s.clock += 2 * dayMs
			s.measure(&fsm.Tick{})
		}},
		{"end-of-leases-with-keys", func(s *bigStore) {
			s.lockAll(million/10, 1_000, func(op *fsm.Acquire) { op.Put = &fsm.Put{Key: op.Resource} })
			s.clock += 1_000
			s.measure(&fsm.Tick{})
		}},
		{"disable-principal", func(s *bigStore) {
			s.as = fsm.SocketCredential
			s.do(&fsm.ChangeAccess{
				Control: fsm.SwitchOn, Principals: []fsm.Principal{bigPrincipal("root"), bigPrincipal("team")},
				Credentials: []fsm.Credential{{ID: "of-root", Principal: "root"}, {ID: "of-team", Principal: "team"}},
			})
			s.as = "team"
			s.lockAll(million-1, fsm.MaxTTLMs, nil)
			s.as = "root"
			s.measure(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "team", Disabled: true}}})
		}},
		{"release-to-waiters", func(s *bigStore) {
			s.queueAll()
			s.measure(&fsm.Release{Resource: "app/", LeaseID: "l"})
		}},
		{"revoke-to-waiters", func(s *bigStore) {
			s.queueAll()
			s.measure(&fsm.Revoke{Resource: "app/"})
		}},
		{"acquire-above-waiters", func(s *bigStore) {
			s.do(patientAcquire("app/other"))
			s.do(patientAcquire("app/")) // only this waiter blocks the next ones
			s.lockAll(fsm.MaxWaitersTotal-2, fsm.MaxTTLMs, nil)
			s.measure(patientAcquire("app/keys/"))
		}},
		{"end-of-lifetimes", func(s *bigStore) {
			s.giveTTLs(million / 10)
			s.clock += 2_000
			s.measure(&fsm.Tick{})
		}},
		{"end-of-lifetimes-under-lock", func(s *bigStore) {
			s.giveTTLs(million / 10)
			s.do(patientAcquire("app/"))
			s.clock += 2_000
			s.measure(&fsm.Tick{})
		}},
		{"waiters-for-slots", func(s *bigStore) { // only the last waiter can take any slot but the first
			forSlots := func(n int64) *fsm.Acquire {
				op := patientAcquire("workers/")
				op.Slots = n
				return op
			}
			for range fsm.MaxSlots {
				s.do(forSlots(fsm.MaxSlots))
			}
			for range 10_000 - 2 {
				s.do(forSlots(1))
			}
			s.measure(forSlots(fsm.MaxSlots))
			s.measure(&fsm.Release{Resource: fsm.SlotResource("workers/", fsm.MaxSlots-1), LeaseID: "l"})
			s.measure(&fsm.Release{Resource: "workers/0/", LeaseID: "l"})
			s.measure(patientAcquire("workers/other"))
		}},
		{"end-of-slots", func(s *bigStore) {
			s.lockAll(2*fsm.MaxSlots, 1_000, func(op *fsm.Acquire) { op.Resource, op.Slots = "workers/", fsm.MaxSlots })
			s.clock += 1_000
			s.measure(&fsm.Tick{})
		}},
		{"txn", func(s *bigStore) {
			s.retainAll()
			txn := &fsm.Txn{Resource: "app/"}
			for i := range fsm.MaxTxnOps {
				txn.Ops = append(txn.Ops, &fsm.Delete{Key: bigKey(i * (million / fsm.MaxTxnOps))})
			}
			s.measure(txn)
		}},
		{"unchanged", func(s *bigStore) {
			s.measure(&fsm.Txn{Resource: "app/", Unchanged: []fsm.Unchanged{{Prefix: "app/keys/0/", Since: s.batch.Head().Revision}}})
		}},
		{"tree-schema", func(s *bigStore) {
			put := &fsm.Put{Key: "_schema/app/keys/*/*/@tree", Value: []byte("{}")}
			state := s.batch.State()
			s.treeSum = state.TreeSum(state.TreesToCheck(put))
			s.measure(put)
		}},
		{"others", func(s *bigStore) {
			s.measure(&fsm.Put{Key: bigKey(1)})
			s.measure(&fsm.Delete{Key: bigKey(2)})
			s.measure(patientAcquire("app/"))
			s.measure(&fsm.Touch{Resource: "app/", Token: 1})
			s.measure(&fsm.Release{Resource: "app/", LeaseID: "l"})
			s.measure(&fsm.Require{Resource: "app/"})
			s.measure(&fsm.Seal{Scope: "app/"})
			s.measure(&fsm.Configure{Settings: fsm.DefaultSettings()})
			s.measure(&fsm.Audit{})
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			var s *bigStore
			for range b.N {
				s = newBigStore(b)
				c.run(s)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(s.longest.Seconds()*1000, "wall-ms")
			b.ReportMetric(s.longestCPU.Seconds()*1000, "cpu-ms")
			b.ReportMetric(float64(s.entries), "entries")
		})
	}
}

// bigStore has a million keys in a hundred thousand folders.
type bigStore struct {
	b       *testing.B
	batch   *fsm.Batch
	index   uint64
	clock   int64
	as      string // principal of the next commands
	treeSum uint64 // of the next commands

	// What measure has seen.
	longest, longestCPU time.Duration
	entries             int
}

func newBigStore(b *testing.B) *bigStore {
	s := &bigStore{b: b, batch: fsm.New().Begin(), clock: 1}
	settings := fsm.DefaultSettings()
	settings.History, settings.MaxSize = 0, 1<<40
	s.do(&fsm.Raise{Level: fsm.KnownLevel()})
	s.do(&fsm.Configure{Settings: settings})
	s.putAll()
	return s
}

func bigKey(i int) string { return fmt.Sprintf("app/keys/%d/%05d/%d", i/100_000, i/10, i%10) }

func bigPrincipal(name string) fsm.Principal {
	grants := []fsm.Grant{{Rights: fsm.RightAccess}, {Prefix: "app/", Rights: fsm.RightLock}}
	return fsm.Principal{Name: name, Grants: grants, Limits: fsm.PrincipalLimits{Locks: million}}
}

func (s *bigStore) putAll() {
	for i := range million {
		s.do(&fsm.Put{Key: bigKey(i)})
	}
}

// retainAll gives each key a retained value.
func (s *bigStore) retainAll() {
	s.do(&fsm.SetPolicy{Prefix: "app/", RetentionMs: dayMs})
	s.finish(s.do)
	s.putAll()
}

// lockAll acquires the locks of n keys, or waits for them. change may be nil.
func (s *bigStore) lockAll(n int, ttlMs int64, change func(*fsm.Acquire)) {
	for i := range n {
		op := patientAcquire(bigKey(i))
		if op.TTLMs = ttlMs; change != nil {
			change(op)
		}
		s.do(op)
	}
}

// giveTTLs overwrites n keys with values that expire.
func (s *bigStore) giveTTLs(n int) {
	for i := range n {
		s.do(putWithTTL(bigKey(i), "up", "l"))
	}
}

// queueAll lets as many acquires as possible wait for keys under a lock.
func (s *bigStore) queueAll() {
	s.do(patientAcquire("app/"))
	s.lockAll(fsm.MaxWaitersTotal, fsm.MaxTTLMs, nil)
}

func (s *bigStore) do(op fsm.Op) {
	s.index++
	s.applyTo(s.batch, op)
}

func (s *bigStore) applyTo(batch *fsm.Batch, op fsm.Op) {
	c := &fsm.Command{Op: op, Stamp: fsm.Stamp{Term: 1, ClockMs: s.clock}}
	c.Request = fsm.Request{ID: fmt.Sprint("r", s.index), TreeSum: s.treeSum}
	if s.as == fsm.SocketCredential {
		c.Request.Credential = s.as
	} else if s.as != "" {
		c.Request.Author, c.Request.Credential = s.as, "of-"+s.as
	}
	if d := batch.Apply(fsm.Position{Index: s.index, Term: 1}, c); d.Outcome == fsm.OutcomeRefused {
		s.b.Fatalf("%+v", d)
	}
}

// finish sends ticks as the leader does, as long as something is due.
func (s *bigStore) finish(send func(fsm.Op)) {
	for h := s.batch.Head(); h.Deadline != 0 && h.Deadline <= s.clock || h.CleanupMs != 0 && h.CleanupMs <= s.clock; h = s.batch.Head() {
		send(&fsm.Tick{})
	}
}

// measure applies op and the ticks after it. Each begins with a state that a reader has taken, so all that
// changes has to be copied. An entry that would be the longest gets a second try, because on a busy machine
// one of a thousand is always slow. The garbage collector runs only in between, or its threads would count.
func (s *bigStore) measure(op fsm.Op) {
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	timed := func(op fsm.Op) {
		if s.entries++; s.entries%250 == 0 {
			runtime.GC()
		}
		s.index++
		before := s.batch.State()
		try := func() (wall, cpu time.Duration) {
			s.batch = before.Begin()
			start, startCPU := time.Now(), processorTime(s.b)
			s.applyTo(s.batch, op)
			return time.Since(start), processorTime(s.b) - startCPU
		}
		wall, cpu := try()
		if wall > s.longest || cpu > s.longestCPU {
			wallAgain, cpuAgain := try()
			wall, cpu = min(wall, wallAgain), min(cpu, cpuAgain)
		}
		s.longest, s.longestCPU = max(s.longest, wall), max(s.longestCPU, cpu)
	}
	timed(op)
	s.finish(timed)
}

func processorTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
