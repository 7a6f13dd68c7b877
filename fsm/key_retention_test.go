package fsm_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

const dayMs = 24 * 3_600_000

// newLevel2 returns an empty store with all rules.
func newLevel2(t *testing.T, clusterID string) *world {
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level2})
	w.do("", &fsm.FoundCluster{ClusterID: clusterID})
	return w
}

// next applies op under a new request ID.
func (w *world) next(op fsm.Op) fsm.Decision {
	w.t.Helper()
	return w.do(fmt.Sprint("n", w.at.Index), op)
}

func (w *world) write(key, value string) fsm.Decision {
	w.t.Helper()
	return w.next(&fsm.Put{Key: key, Value: []byte(value)})
}

func (w *world) retain(prefix string, ms int64) {
	w.t.Helper()
	w.is(w.next(&fsm.SetPolicy{Prefix: prefix, RetentionMs: ms, MaxBytes: fsm.KeepSetting, MaxKeys: fsm.KeepSetting}), fsm.OutcomeApplied, fsm.PolicySet)
}

// pass lets time pass with one tick.
func (w *world) pass(ms int64) {
	w.sleep(ms)
	w.do("", &fsm.Tick{})
}

// treeAt returns the keys under prefix at a revision, or nil if the store says that it doesn't know them.
func treeAt(s *fsm.State, prefix string, revision uint64) map[string]string {
	if s.Forgotten(prefix).Revision > revision {
		return nil
	}
	tree := map[string]string{}
	for e := range s.Entries(prefix, "") {
		v, known := s.ValueAt(e, revision)
		if !known {
			return nil
		}
		if v != nil && !v.Deleted {
			tree[e.Key] = string(v.Data)
		}
	}
	return tree
}

// pastKeys are the keys of the store from one revision on.
type pastKeys struct {
	revision uint64
	untilMs  int64 // when the next write replaced them
	keys     map[string]string
}

// If this fails, the store shows a past that never was, drops history that it has promised, counts wrong, or
// differs from a replica that started from a snapshot. The test keeps every past state of the keys.
func TestPastAgreesWithJournal(t *testing.T) {
	const promisedMs = 3 * dayMs
	outer := t
	seed.Check(t, func(t *rapid.T) {
		w := newLevel2(outer, "c")
		w.retain("kept/", promisedMs)
		journal, erasedAt := []pastKeys{{keys: map[string]string{}}}, uint64(0)
		steps := rapid.SliceOfN(rapid.SliceOfN(rapid.Byte(), 8, 8), 20, 60).Draw(t, "steps")
		replica, snapshotAt := *w, rapid.IntRange(0, len(steps)-1).Draw(t, "snapshot before")
		for i, step := range steps {
			c := choices(step)
			op := historyOp(&c)
			w.sleep(pick(&c, int64(0), 0, 1000, dayMs, 2*dayMs))
			if i == snapshotAt {
				replica = *w
				replica.s = reread(t, w.s)
			}
			before, d := w.s, w.next(op)
			if i >= snapshotAt {
				replica.clock = w.clock
				replica.next(op)
				sameCounts(t, replica.s, w.s)
			}
			checkLimitsHold(t, before, w.s, op)
			if d.Code == fsm.Erased {
				erasedAt = d.Revision
			}
			if d.Code == fsm.Committed {
				last := &journal[len(journal)-1]
				last.untilMs = w.clock
				journal = append(journal, pastKeys{revision: d.Revision, keys: afterTxn(last.keys, op.(*fsm.Txn))})
			}
			for _, past := range journal {
				for _, prefix := range []string{"", "kept/", "kept/db/", "app/", "ap"} {
					want, got := maps.Clone(past.keys), treeAt(w.s, prefix, past.revision)
					maps.DeleteFunc(want, func(key, _ string) bool { return !strings.HasPrefix(key, prefix) })
					promised := strings.HasPrefix(prefix, "kept/") && past.untilMs+promisedMs > w.clock && past.revision >= erasedAt
					if got == nil && promised || got != nil && !maps.Equal(want, got) {
						t.Fatalf("%q at revision %d is %v, want %v", prefix, past.revision, got, want)
					}
				}
			}
		}
		if !bytes.Equal(image(t, replica.s), image(t, w.s)) {
			t.Fatal("a replica that started from a snapshot differs")
		}
		sameCounts(t, reread(t, w.s), w.s)
		w.pass(6 * dayMs)
		if left := slices.Collect(w.s.Retained("")); len(left) > 0 {
			t.Fatalf("%d values outlive every retention", len(left))
		}
	})
}

func historyOp(c *choices) fsm.Op {
	names := []string{"kept/a", "kept/db/b", "app/c", "app/db/d", "apple"}
	switch c.of(16) {
	case 0:
		return &fsm.Erase{Key: pick(c, names...)}
	case 1, 2:
		return &fsm.SetPolicy{
			Prefix: pick(c, "app/", "app/db/", "kept/db/"), RetentionMs: pick(c, int64(0), 1000, dayMs, 5*dayMs),
			MaxBytes: pick(c, int64(0), 0, 900), MaxKeys: pick(c, int64(0), 0, 1),
		}
	case 3:
		s := fsm.DefaultSettings()
		s.History, s.MaxSize = pick(c, int64(0), 1, 2), pick(c, int64(1<<20), 1<<20, 4000)
		return &fsm.Configure{Settings: s}
	}
	txn := &fsm.Txn{Resource: "txn"}
	for first, n, i := c.of(len(names)), 1+c.of(2), 0; i < n; i++ {
		if key, value := names[(first+i)%len(names)], c.of(4); value == 3 {
			txn.Ops = append(txn.Ops, &fsm.Delete{Key: key})
		} else {
			txn.Ops = append(txn.Ops, &fsm.Put{Key: key, Value: fmt.Append(nil, value)})
		}
	}
	return txn
}

func afterTxn(keys map[string]string, txn *fsm.Txn) map[string]string {
	keys = maps.Clone(keys)
	for _, op := range txn.Ops {
		if put, ok := op.(*fsm.Put); ok {
			keys[put.Key] = string(put.Value)
		} else {
			delete(keys, op.(*fsm.Delete).Key)
		}
	}
	return keys
}

// sameCounts compares what is not in a snapshot, and is counted again when one is read.
func sameCounts(t *rapid.T, read, running *fsm.State) {
	counts := func(s *fsm.State) string {
		next, _ := s.NextCleanup()
		return fmt.Sprintf("%+v %+v, next cleanup at %d", slices.Collect(s.Policies()), s.Counts(), next)
	}
	if a, b := counts(read), counts(running); a != b {
		t.Fatalf("from a snapshot:\n%s\nrunning:\n%s", a, b)
	}
}

// checkLimitsHold checks that no put has grown beyond a quota or the size of the store.
func checkLimitsHold(t *rapid.T, before, after *fsm.State, op fsm.Op) {
	txn, ok := op.(*fsm.Txn)
	if !ok || slices.ContainsFunc(txn.Ops, func(op fsm.Op) bool { return op.Kind() == fsm.KindDelete }) {
		return
	}
	if size := after.Counts().Bytes; size > max(before.Counts().Bytes, after.Settings().MaxSize) {
		t.Fatalf("the store has grown to %d bytes", size)
	}
	was := slices.Collect(before.Policies())
	for i, p := range slices.Collect(after.Policies()) {
		if p.MaxBytes > 0 && p.Usage.Bytes > max(p.MaxBytes, was[i].Usage.Bytes) || p.MaxKeys > 0 && p.Usage.Keys > max(p.MaxKeys, was[i].Usage.Keys) {
			t.Fatalf("grown beyond its quota: %+v", p)
		}
	}
}

// If this fails, the history that an operator has asked for is lost with the cluster.
func TestRetentionSurvivesRestore(t *testing.T) {
	for _, into := range []string{"same", "other"} {
		source := newLevel2(t, "same")
		source.retain("app/", 90*dayMs)
		source.write("app/gone", "x")
		for i := range 20 {
			source.write("app/k", fmt.Sprint(i))
		}
		source.next(&fsm.Delete{Key: "app/gone"})
		source.pass(80 * dayMs)

		w := newLevel2(t, into)
		w.write("other", "x")
		w.next(&fsm.SetPolicy{Prefix: "app/", MaxKeys: 7})
		w.is(w.restore("r", reread(t, source.s), 0), fsm.OutcomeApplied, fsm.Restored)
		w.s = reread(t, w.s)
		w.pass(9 * dayMs)
		first := w.s.Oldest(w.s.Entry("app/k")).Revision
		if diff := cmp.Diff(map[string]string{"app/gone": "x", "app/k": "0"}, treeAt(w.s, "app/", first)); diff != "" {
			t.Errorf("restored into the %s cluster (-want +got):\n%s", into, diff)
		}
		if p := slices.Collect(w.s.Policies())[0]; p.MaxKeys != 7 {
			t.Errorf("the quota of the running store is gone: %+v", p)
		}
		if w.pass(2 * dayMs); treeAt(w.s, "app/", first) != nil || w.s.Entry("app/gone") != nil {
			t.Errorf("restored into the %s cluster, the values have not kept their age", into)
		}
	}
}

// If this fails, a full store drops promised history, or stays full for ever.
func TestFullStoreWithRetention(t *testing.T) {
	w := newLevel2(t, "c")
	w.limit(100_000)
	w.retain("app/", 90*dayMs)
	first := w.write("app/k", "first").Revision
	for w.write("app/k", "again").Outcome == fsm.OutcomeApplied {
	}
	if size := w.s.Counts().Bytes; size > 100_000 {
		t.Errorf("the store has grown to %d bytes", size)
	}
	w.is(w.next(&fsm.Delete{Key: "app/k"}), fsm.OutcomeApplied, fsm.Deleted)
	w.pass(2 * dayMs)
	if tree := treeAt(w.s, "app/", first); tree["app/k"] != "first" {
		t.Errorf("the first value is gone: %v", tree)
	}
	full := w.s.Counts().Bytes
	w.retain("app/", dayMs)
	w.next(&fsm.Seal{Scope: "x"})
	if size := w.s.Counts().Bytes; size == full || size < full/2 {
		t.Errorf("one command has shrunk the store from %d to %d bytes, want a small step", full, size)
	}
	if due, found := w.s.NextCleanup(); !found || due > w.clock {
		t.Errorf("the leader would not send a tick: next cleanup at %d", due)
	}
	if w.pass(0); w.s.Counts().Bytes != 0 {
		t.Errorf("%d bytes are left", w.s.Counts().Bytes)
	}
}

// If this fails, jobs that come and go make it impossible to roll back an unrelated tree.
func TestForgettingStaysInItsTree(t *testing.T) {
	w := newLevel2(t, "c")
	first := w.write("app/k", "1").Revision
	var jobs []uint64
	for part := range 3 {
		put, del := &fsm.Txn{Resource: "jobs/"}, &fsm.Txn{Resource: "jobs/"}
		for i := range fsm.MaxForgettings / 2 {
			key := fmt.Sprintf("jobs/%d-%d/state", part, i)
			put.Ops, del.Ops = append(put.Ops, &fsm.Put{Key: key}), append(del.Ops, &fsm.Delete{Key: key})
		}
		jobs = append(jobs, w.next(put).Revision)
		w.next(del)
	}
	w.retain("jobs/kept/", dayMs)
	w.pass(dayMs)
	w.s = reread(t, w.s)
	if treeAt(w.s, "app/", first) == nil || treeAt(w.s, "jobs/kept/", first) == nil {
		t.Error("a tree without deletions looks incomplete")
	}
	if treeAt(w.s, "jobs/0-0/", jobs[0]) != nil {
		t.Error("a tree with a forgotten key looks complete")
	}
	guarded := func(prefix string) fsm.Decision {
		return w.next(&fsm.Txn{Resource: "x", Unchanged: []fsm.Unchanged{{Prefix: prefix, Since: jobs[0]}}})
	}
	w.is(guarded("app/"), fsm.OutcomeApplied, fsm.Committed)
	w.is(guarded("jobs/0-0/"), fsm.OutcomeRefused, fsm.RevisionMismatch)
}

// If this fails, asking for a retention makes a deleted key impossible to bring back on the same day.
func TestShortRetentionKeepsDeletedKeys(t *testing.T) {
	const hourMs = dayMs / 24
	for _, laterMs := range []int64{hourMs, 0} { // 0 removes the retention
		w := newLevel2(t, "c")
		w.retain("app/", hourMs)
		var last uint64
		for i := range 20 {
			last = w.write("app/k", fmt.Sprint(i)).Revision
		}
		w.next(&fsm.Delete{Key: "app/k"})
		w.retain("app/", laterMs)
		w.pass(2 * hourMs)
		w.s = reread(t, w.s)
		if tree := treeAt(w.s, "app/", last); tree["app/k"] != "19" {
			t.Errorf("after two hours, the tree before the delete is %v", tree)
		}
		if size := w.s.Counts().Bytes; size != 0 {
			t.Errorf("%d bytes still count after the retention", size)
		}
		if w.pass(22 * hourMs); w.s.Entry("app/k") != nil {
			t.Error("the deleted key is kept for more than a day")
		}
	}
}
