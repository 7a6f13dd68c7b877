package shortrecord

import (
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
)

// numbered returns an ordinary record, whose hash follows from its revision.
func numbered(revision uint64) *Record {
	r := &Record{Op: 1, Revision: 1e12 + revision, Version: revision / 1000, Token: 1e12 + revision%128, AtMs: int64(revision / 12)}
	binary.BigEndian.PutUint64(r.Hash[:], revision)
	return r
}

func randomRecord(random *rand.Rand) Record {
	number := func() uint64 { return random.Uint64() >> random.IntN(80) }
	r := Record{
		Op: uint8(random.IntN(64)), Created: random.IntN(2) == 0,
		Writer: number(), Revision: number(), Version: number(), Token: number(), AtMs: int64(number()),
	}
	binary.BigEndian.PutUint64(r.Hash[4:], random.Uint64())
	binary.BigEndian.PutUint64(r.Fingerprint[:], random.Uint64())
	return r
}

// If this fails, a state loses a record, or sees one that belongs to an earlier, a later or a discarded state.
func TestCopiesAreIndependent(t *testing.T) {
	type version struct {
		queue Queue
		want  []Record
	}
	random := rand.New(rand.NewPCG(1, 2))
	versions := make([]version, 4)
	var made []Record
	for step := range 400 {
		v := versions[random.IntN(len(versions))]
		v.want = slices.Clip(v.want)
		for range random.IntN(150) {
			r := randomRecord(random)
			v.queue.Push(&r)
			v.want, made = append(v.want, r), append(made, r)
		}
		if step%7 == 0 {
			v.queue = v.queue.Shifted(Shift{LaterMs: 5, Revision: func(old uint64) uint64 { return 3*old + 1 }})
			v.want = slices.Clone(v.want)
			for i, r := range v.want {
				v.want[i].Revision, v.want[i].AtMs = 3*r.Revision+1, r.AtMs+5
			}
		}
		for range min(len(v.want), random.IntN(155)) {
			if got := v.queue.Oldest(); *got != v.want[0] {
				t.Fatalf("step %d: the oldest is %+v, want %+v", step, got, v.want[0])
			}
			v.queue.Pop()
			v.want = v.want[1:]
		}
		versions[random.IntN(len(versions))] = v

		for _, v := range versions {
			var all []Record
			for r := range v.queue.All() {
				all = append(all, *r)
			}
			if !slices.Equal(all, v.want) {
				t.Fatalf("step %d: the %d records differ from the %d that were pushed", step, len(all), len(v.want))
			}
			for range 20 {
				hash := made[len(made)-1-random.IntN(min(len(made), 1_500))].Hash
				i := slices.IndexFunc(v.want, func(r Record) bool { return r.Hash == hash })
				got, found := v.queue.Find(hash)
				if found != (i >= 0) || found && got != v.want[i] {
					t.Fatalf("step %d: the search for record %d gave %+v, %t", step, i, got, found)
				}
			}
		}
	}
}

// If this fails, a large queue loses records where its tables meet or beside a writer, or takes more memory than
// the store has set aside.
func TestLargeQueue(t *testing.T) {
	t.Run("short", func(t *testing.T) { fillAndDrain(t, Queue{}, Size) })
	t.Run("bare", func(t *testing.T) { fillAndDrain(t, Queue{Bare: true}, BareSize) })
}

func fillAndDrain(t *testing.T, q Queue, size int64) {
	const kept = 10 * quickToIndex
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heap()
	var readers sync.WaitGroup
	for n := range uint64(2*kept + 1) {
		if n%(kept/2) == 0 {
			earlier := q
			readers.Go(func() {
				for i := uint64(0); i < 2*kept; i += 61 {
					if _, found := earlier.Find(numbered(i).Hash); found != (i < n && i+kept >= n) {
						t.Errorf("after %d records, number %d is found: %t", n, i, found)
						return
					}
				}
			})
		}
		q.Push(numbered(n))
		if q.Len() > kept {
			q.Pop()
		}
	}
	readers.Wait()
	if each := (heap() - before) / kept; each > size*11/10 {
		t.Errorf("a record takes %d bytes, and counts for %d", each, size)
	}
	for q.Len() > 1 {
		q.Pop()
	}
	if left := heap() - before; left > 1<<20 {
		t.Errorf("the last record takes %d bytes", left)
	}
	if _, found := q.Find(numbered(2 * kept).Hash); !found {
		t.Error("the last record is gone")
	}
}

// If this fails, replicas that restore a faulty backup may answer a resend differently.
func TestReindexFindsTwins(t *testing.T) {
	for twin, want := range map[uint64]bool{0: false, 199: false, 200: true} {
		var q Queue
		for n := range uint64(200) {
			q.Load(numbered(n))
		}
		q.Load(numbered(twin))
		if got := q.Reindex(); got != want {
			t.Errorf("with record %d at the end, all hashes differ: %t", twin, got)
		}
	}
}

// If this fails, a damaged snapshot makes a node panic.
func TestCutRecord(t *testing.T) {
	for _, bare := range []bool{false, true} {
		run := (&Coder{Bare: bare}).Append(nil, numbered(1e6))
		for length := range run {
			if _, err := (&Coder{Bare: bare}).Next(run[:length], new(Record)); err == nil {
				t.Errorf("%d of %d bytes pass for a record", length, len(run))
			}
		}
	}
}
