package fsm_test

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// TestChanges: a watch that resumes must miss nothing. For each revision of a random history, every
// later state returns exactly the changes since then, or says that it does not know them any more.
func TestChanges(t *testing.T) {
	answered, unknown := 0, 0
	seed.Check(t, func(t *rapid.T) {
		var all []fsm.Change
		var twin *fsm.Batch // applies the same commands
		last := uint64(0)
		run(t, scripts().Draw(t, "script"), func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
			if twin == nil {
				twin = reread(t, before).Begin()
			}
			twin.Apply(e.at, e.c)
			if d.Code == fsm.Restored { // all watches end
				return
			}
			step := sortedChanges(twin.Changes())
			outdated := func(c fsm.Change) bool { // forgotten, or changed again because a lease began or ended
				now := after.Entry(c.Key)
				return now == nil || now.Now.Revision != c.Value.Revision
			}
			got, want := slices.DeleteFunc(slices.Clone(step), outdated), sortedChanges(changed(before, after))
			if !slices.EqualFunc(got, want, sameChange) {
				h.fatalf("the command changed %v, the batch says %v", want, got)
			}
			all = append(all, step...)
			if len(step) == 0 {
				return
			}
			for _, since := range []uint64{0, before.Revision(), last, after.Revision(), after.Revision() / 2} {
				for _, prefix := range []string{"", "app/", "app/db/x"} {
					got, complete := after.Changes(prefix, since)
					want := slices.DeleteFunc(slices.Clone(all), func(c fsm.Change) bool {
						return c.Value.Revision <= since || !strings.HasPrefix(c.Key, prefix)
					})
					switch {
					case complete && !slices.EqualFunc(got, want, sameChange):
						h.fatalf("changes of %q above %d are %v, want %v", prefix, since, got, want)
					case !complete && len(got) > 0:
						h.fatalf("changes of %q above %d are not all there, yet some are told: %v", prefix, since, got)
					case complete:
						answered++
					default:
						unknown++
					}
				}
			}
			last = before.Revision()
		})
	})
	if answered == 0 || unknown == 0 {
		t.Errorf("%d questions were answered and %d not: the run proves nothing", answered, unknown)
	}
}

// changed returns the keys that differ between two states.
func changed(before, after *fsm.State) (changes []fsm.Change) {
	for e := range after.Entries("", "") {
		if was := before.Entry(e.Key); was == nil || was.Now.Revision != e.Now.Revision {
			changes = append(changes, fsm.Change{Key: e.Key, Value: e.Now})
		}
	}
	return changes
}

func sortedChanges(changes []fsm.Change) []fsm.Change {
	return slices.SortedFunc(slices.Values(changes), func(x, y fsm.Change) int {
		return cmp.Or(cmp.Compare(x.Value.Revision, y.Value.Revision), strings.Compare(x.Key, y.Key))
	})
}

func sameChange(x, y fsm.Change) bool { return reflect.DeepEqual(x, y) }

// TestChangesReach checks how far back a store knows its changes: nine writes of each key, until a
// deleted key is forgotten, and not beyond a restore.
func TestChangesReach(t *testing.T) {
	w := newWorld(t)
	first := w.s.Revision()
	for i := range 9 {
		w.put(fmt.Sprint("p", i), "app/k", "v", 0)
	}
	w.knowsChanges("app/", first, 9)
	w.put("p9", "app/k", "v", 0)
	w.forgotChangesSince("app/", first)
	w.knowsChanges("other/", first, 0)
	w.knowsChanges("app/", first+2, 8)

	w.is(w.do("delete", &fsm.Delete{Key: "app/k"}), fsm.OutcomeApplied, fsm.Deleted)
	deleted := w.s.Revision()
	w.knowsChanges("app/", deleted-1, 1)
	w.sleep(fsm.DeletedKeptMs)
	w.do("", &fsm.Tick{})
	w.forgotChangesSince("app/", deleted-1)
	w.put("again", "app/k", "v", 0)
	w.knowsChanges("app/", deleted, 1)

	img, seen := w.s, w.s.Revision()
	w.put("lost", "app/k", "lost", 0)
	next, d := restoring(w.s, img, "restore", 0)
	w.s, w.at.Index = next, next.Index()
	w.forgotChangesSince("app/", seen)
	w.forgotChangesSince("app/", seen+1)
	w.knowsChanges("app/", d.Revision, 0)
	w.put("new", "app/k", "new", 0)
	w.knowsChanges("app/", d.Revision, 1)
}

// If this fails, one server that leaves its list keeps the watchers of all other trees from resuming.
func TestChangesOutlastOtherPrefixes(t *testing.T) {
	for level := uint64(fsm.Level2); level <= fsm.KnownLevel(); level++ {
		w := newWorld(t)
		w.do("", &fsm.Raise{Level: level})
		seen := w.write("app/k", "old").Revision
		w.write("app/k", "new")
		w.beat("live/a", "up")
		w.write("jobs/1", "done")
		w.next(&fsm.Delete{Key: "jobs/1"})
		w.pass(2_000)
		w.pass(fsm.DeletedKeptMs)
		w.knowsChanges("app/", seen, 1)
		for _, prefix := range []string{"", "li", "live/", "live/a", "jobs/"} {
			w.forgotChangesSince(prefix, seen)
		}
		w.restore("r", backupOf(t, w.s), 0)
		w.forgotChangesSince("app/", seen)
	}
}

func (w *world) knowsChanges(prefix string, since uint64, want int) {
	w.t.Helper()
	if got, complete := w.s.Changes(prefix, since); !complete || len(got) != want {
		w.t.Fatalf("changes of %q above %d: %v, complete %t, want %d", prefix, since, got, complete, want)
	}
}

func (w *world) forgotChangesSince(prefix string, since uint64) {
	w.t.Helper()
	if got, complete := w.s.Changes(prefix, since); complete {
		w.t.Fatalf("changes of %q above %d are said to be %v", prefix, since, got)
	}
}
