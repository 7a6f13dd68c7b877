package history

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/internal/text/document"
)

// If this fails, the history of a large tree lacks a change, or claims to be complete although values are gone.
// The tree has three levels, and its keys are packed or whole, leased, deleted, erased and retained.
func TestSearchAgreesWithScan(t *testing.T) {
	defer packing.From(packing.From(1))
	for seed := range uint64(3) {
		w := newRandomWriter(t, seed)
		for step := range 1_201 {
			w.write()
			if step%400 != 0 {
				continue
			}
			s := w.batch.State()
			w.batch = s.Begin()
			for _, length := range []int{4, 6, 7, 8} {
				prefix := keyNumber(w.random.IntN(randomKeys))[:length]
				checkAgainstScan(t, s, prefix, w.random.Uint64N(s.Revision()+2))
			}
			checkAgainstScan(t, s, "app/", w.random.Uint64N(s.Revision()/2))
		}
	}
}

func checkAgainstScan(t *testing.T, s *fsm.State, prefix string, upTo uint64) {
	t.Helper()
	for _, in := range []Scope{Tree, WithLeased} {
		from := in.forgotten(s, prefix)
		for e := range ScanEntries(s, prefix) {
			from = from.Later(in.knownFrom(s, e))
		}
		if got := in.CompleteFrom(s, prefix); got != from {
			t.Fatalf("at revision %d, scope %d of %q is complete from %v, want %v", s.Revision(), in, prefix, got, from)
		}
		var got []writeFacts
		for writes := range in.Changes(s, prefix, upTo) {
			for i, w := range writes {
				got = append(got, writeFacts{w.Key, w.Value.Revision, w.Value.Deleted, w.Created, i == 0})
			}
		}
		want := scanWrites(in, s, prefix, upTo)
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				t.Fatalf("at revision %d, write %d in scope %d of %q up to %d is %+v, want %+v", s.Revision(), i, in, prefix, upTo, got[i], want[i])
			}
		}
		if len(got) != len(want) {
			t.Fatalf("at revision %d, scope %d of %q has %d writes up to %d, want %d", s.Revision(), in, prefix, len(got), upTo, len(want))
		}
	}
	var last uint64
	for e := range ScanEntries(s, prefix) {
		last = max(last, s.TreeChanged(e).Revision)
	}
	if got := LastChange(s, prefix); got != last {
		t.Fatalf("at revision %d, the last change of %q is %d, want %d", s.Revision(), prefix, got, last)
	}
}

type writeFacts struct {
	key                            string
	revision                       uint64
	deleted, created, beginsChange bool
}

// scanWrites returns what Changes must yield, by reading every value of every key.
func scanWrites(in Scope, s *fsm.State, prefix string, upTo uint64) (all []writeFacts) {
	for e := range ScanEntries(s, prefix) {
		for v, _ := in.keptAt(s, e, upTo); v != nil; {
			before, known := in.keptAt(s, e, v.Revision-1)
			all = append(all, writeFacts{key: e.Key, revision: v.Revision, deleted: v.Deleted, created: known && Existing(before) == nil})
			v = before
		}
	}
	slices.SortStableFunc(all, func(a, b writeFacts) int { return cmp.Compare(b.revision, a.revision) })
	for i := range all {
		all[i].beginsChange = i == 0 || all[i-1].revision != all[i].revision
	}
	return all
}

const randomKeys = 3_000

func keyNumber(n int) string { return fmt.Sprintf("app/%d/%03d", n/1000, n%1000) }

// randomWriter applies random commands to a store that keeps only a few values of each key.
type randomWriter struct {
	t       *testing.T
	random  *rand.Rand
	batch   *fsm.Batch
	index   uint64
	clockMs int64
}

func newRandomWriter(t *testing.T, seed uint64) *randomWriter {
	w := &randomWriter{t: t, random: rand.New(rand.NewPCG(seed, 1)), batch: fsm.New().Begin()}
	for level := uint64(fsm.Level2); level <= fsm.Level8; level++ {
		w.apply(&fsm.Raise{Level: level})
	}
	settings := fsm.New().Header().Settings
	settings.History = 1 + 2*int64(seed)
	w.apply(&fsm.Configure{Settings: settings})
	w.apply(&fsm.SetPolicy{Prefix: "app/1/", RetentionMs: fsm.DeletedKeptMs / 4})
	for range 300 { // so some keys have lost values before their neighbours exist
		w.write()
	}
	for n := 0; n < randomKeys; n += 10 {
		w.putRange(n, 10)
	}
	return w
}

func (w *randomWriter) write() {
	w.clockMs += w.random.Int64N(fsm.DeletedKeptMs / 500)
	n := w.random.IntN(randomKeys)
	if w.random.IntN(4) > 0 { // a few busy keys, which outrun their history
		n -= n % 150
	}
	key := keyNumber(n)
	switch w.random.IntN(20) {
	case 0:
		w.putRange(n, 1+w.random.IntN(100))
	case 1:
		w.apply(&fsm.Erase{Key: key})
	case 2, 3:
		w.apply(&fsm.Delete{Key: key})
	case 4:
		w.apply(&fsm.Put{Key: key, Value: []byte("{}"), ContentType: document.JobType})
	case 5:
		w.apply(&fsm.Put{Key: key, Value: make([]byte, 2_000)}) // too large to be packed
	case 6, 7, 8, 9:
		for range 1 + w.random.IntN(8) {
			w.apply(&fsm.Acquire{
				Resource: key, Holder: "h", LeaseID: fmt.Sprint("lease-", w.index), TTLMs: 60_000,
				Replace: true, Put: &fsm.Put{Key: key, Value: fmt.Append(nil, w.index)},
			})
		}
	default:
		w.apply(&fsm.Put{Key: key})
	}
}

func (w *randomWriter) putRange(from, keys int) {
	txn := &fsm.Txn{Resource: "app/"}
	for n := from; n < from+keys; n++ {
		txn.Ops = append(txn.Ops, &fsm.Put{Key: keyNumber(n)})
	}
	w.apply(txn)
}

func (w *randomWriter) apply(op fsm.Op) {
	w.index++
	c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("request-", w.index)}, op)
	if err := fsm.Validate(c); err != nil {
		w.t.Fatalf("%T: %v", op, err)
	}
	c.Stamp = fsm.Stamp{Term: 1, ClockMs: w.clockMs, WallMs: 1 + w.clockMs}
	w.batch.Apply(fsm.Position{Index: w.index, Term: 1}, c)
}

// If this fails, a page of history takes longer the more keys its tree has.
func TestPageReadsOnlyNearbyKeys(t *testing.T) {
	const keys, page, twoLeaves = 10_000, 20, 124
	for _, upTo := range []uint64{keys, keys / 2, page} {
		entries, s := oneKeyForEachRevision(t, keys)
		// All keys far from the page lose their value behind the tree's back, so that reading one panics.
		for _, e := range entries {
			if r := e.Now.Revision; r+page+twoLeaves < upTo || r > upTo+twoLeaves {
				e.Now = nil
			}
		}
		if from := Tree.CompleteFrom(s, "app/"); from.Revision != 0 {
			t.Errorf("the tree is complete from %d, want 0", from.Revision)
		}
		changes := 0
		for range Tree.WholeChanges(s, "app/", upTo, func(*fsm.Value) bool { return changes < page }) {
			changes++
		}
		if changes != page {
			t.Errorf("the page up to %d has %d changes, want %d", upTo, changes, page)
		}
		if upTo == keys && LastChange(s, "app/") != keys {
			t.Errorf("the last change is %d, want %d", LastChange(s, "app/"), keys)
		}
	}
}

// If this fails, the first page after an import reads the whole import, although it doesn't show it.
func TestPageSkipsRestOfNextChange(t *testing.T) {
	const keys, twoLeaves = 10_000, 124
	entries, s := oneKeyForEachRevision(t, keys)
	for _, e := range entries[:keys-1] {
		e.Now.Attributes = &fsm.Attributes{PartOf: ChangeID("import")}
	}
	for _, e := range entries[:keys-twoLeaves] {
		e.Now = nil // reading it panics
	}
	changes := 0
	for range Tree.WholeChanges(s, "app/", keys, func(*fsm.Value) bool { return changes == 0 }) {
		changes++
	}
	if changes != 1 {
		t.Errorf("the page has %d changes, want 1", changes)
	}
}

// oneKeyForEachRevision returns a state and its entries, which it shares, because packing is off.
func oneKeyForEachRevision(t *testing.T, keys int) (entries []*fsm.Entry, _ *fsm.State) {
	b := fsm.NewBuilder(fsm.Header{Revision: uint64(keys)})
	for n := range keys {
		revision := uint64(n + 1)
		e := fsm.NewEntry(keyNumber(n), revision, fsm.Value{Attributes: &fsm.Attributes{}, Version: 1, Revision: revision})
		b.AddEntry(e)
		entries = append(entries, e)
	}
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return entries, s
}
