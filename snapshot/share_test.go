package snapshot_test

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/snapshot"
)

const measuredKeys = 20_000

// putKeys writes a value of size bytes to each key that pick accepts.
func putKeys(t *testing.T, s *fsm.State, size int, pick func(int) bool) *fsm.State {
	t.Helper()
	b, index := s.Begin(), s.Index()
	for i := range measuredKeys {
		if !pick(i) {
			continue
		}
		index++
		d := b.Apply(fsm.Position{Index: index}, &fsm.Command{
			Request: fsm.Request{ID: fmt.Sprintf("%032d", index)},
			Op:      &fsm.Put{Key: fmt.Sprintf("app/config/%09d", i), ContentType: fmt.Sprint("text/type-", i%3), Value: make([]byte, size)},
		})
		if d.Code != fsm.Written {
			t.Fatalf("key %d: %v", i, d.Code)
		}
	}
	return b.State()
}

// cost is memory for each key.
type cost struct{ bytes, objects, allocations float64 }

// costOf returns how much the result of build keeps on the heap, and how often build allocates.
func costOf(build func() *fsm.State) (*fsm.State, cost) {
	read := func() (m runtime.MemStats) {
		runtime.GC()
		runtime.GC() // a sync.Pool survives the first
		runtime.ReadMemStats(&m)
		return m
	}
	before, s, after := read(), build(), read()
	each := func(from, to uint64) float64 { return (float64(to) - float64(from)) / measuredKeys }
	return s, cost{each(before.HeapAlloc, after.HeapAlloc), each(before.HeapObjects, after.HeapObjects), each(before.Mallocs, after.Mallocs)}
}

// If this fails, a large store needs more memory than the docs say, or takes longer to start.
func TestMemoryOfAKey(t *testing.T) {
	atMost := func(what string, got, most float64) {
		t.Helper()
		t.Logf("%s: %.1f", what, got)
		if got > most {
			t.Errorf("%s: %.1f for each key, want at most %.1f", what, got, most)
		}
	}
	const buckets = 0.8 // that find the request records; there are never more than 32,768
	h := fsm.New().Header()
	h.Settings.History, h.Settings.MaxRequests = 0, measuredKeys
	empty := stateOf(t, parts{Header: h})
	written, c := costOf(func() *fsm.State { return putKeys(t, empty, valueBytes, func(int) bool { return true }) })
	atMost("bytes after writing", c.bytes, 690)
	atMost("objects after writing", c.objects, 3.2+buckets)

	var file bytes.Buffer
	if _, err := snapshot.Write(&file, written); err != nil {
		t.Fatal(err)
	}
	read := func() *fsm.State {
		s, _, err := snapshot.Read(bytes.NewReader(file.Bytes()), snapshot.NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	_, c = costOf(read)
	atMost("bytes after reading a snapshot", c.bytes, 690)
	atMost("allocations to read it", c.allocations, 3.4+buckets)

	// A few old values must not keep the memory of their neighbours.
	_, c = costOf(func() *fsm.State { return putKeys(t, read(), 0, func(i int) bool { return i%50 != 0 }) })
	atMost("bytes after emptying most values", c.bytes, 540)

	_, c = costOf(func() *fsm.State {
		if _, err := snapshot.Verify(bytes.NewReader(file.Bytes()), snapshot.NoLimit); err != nil {
			t.Fatal(err)
		}
		return nil
	})
	atMost("allocations to verify it", c.allocations, 0.1)
}

// If this fails, a node starts with keys that point into a reused buffer, or it makes garbage for each key.
func TestReadPacksWithoutGarbage(t *testing.T) {
	h := fsm.New().Header()
	h.Settings = fsm.DefaultSettings()
	h.Settings.MaxRequests = 100
	written := putKeys(t, stateOf(t, parts{Header: h}), valueBytes, func(int) bool { return true })
	written = putKeys(t, written, 7, func(i int) bool { return i%100 == 0 })
	written = putKeys(t, written, 2_000, func(i int) bool { return i%150 == 0 }) // too large to pack
	var file, again bytes.Buffer
	if _, err := snapshot.Write(&file, written); err != nil {
		t.Fatal(err)
	}

	defer packing.From(packing.From(10))
	read, c := costOf(func() *fsm.State {
		s, _, err := snapshot.Read(bytes.NewReader(file.Bytes()), snapshot.NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		return s
	})
	if c.allocations > 2.3 {
		t.Errorf("%.1f allocations for each key, want little more than its name and its packed bytes", c.allocations)
	}
	if _, err := snapshot.Write(&again, read); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(file.Bytes(), again.Bytes()) {
		t.Error("the state that was read differs from the one that was written")
	}
}
