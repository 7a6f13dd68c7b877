package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// simRestore is a restore that a client has requested.
type simRestore struct {
	image uint64 // revision of the backup
	above uint64 // revision from which the store continued; 0 until there is an answer
}

// restorer sometimes makes a backup, and restores it a little later.
func (w *simWorld) restorer(rng *rand.Rand, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		time.Sleep(time.Duration(rng.IntN(15_000)) * time.Millisecond)
		w.backUpAndRestore(rng, fmt.Sprint("admin-restore-", n))
	}
}

func (w *simWorld) backUpAndRestore(rng *rand.Rand, id string) {
	state, err := w.linearizable(rng)
	if err != nil {
		return
	}
	backup := w.image(state)
	time.Sleep(time.Duration(rng.IntN(3_000)) * time.Millisecond)
	one := &simRestore{image: state.Revision()}
	w.mu.Lock()
	w.restores = append(w.restores, one)
	w.mu.Unlock()
	if d, ok := w.restore(rng, id, backup); ok {
		w.mu.Lock()
		one.above, w.newest = d.Revision, max(w.newest, d.Revision)
		w.mu.Unlock()
		w.enforce(simGrant{"app/", d.MaxToken, d.Revision})
	}
}

// restore asks one node after the other, until one has restored the backup.
func (w *simWorld) restore(rng *rand.Rand, id string, backup []byte) (fsm.Decision, bool) {
	for range 30 {
		if node := w.net.node(pick(rng, w.net.names)); node != nil {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			d, err := node.Restore(ctx, bytes.NewReader(backup), cluster.RestoreOrder{Request: w.request(id)})
			cancel()
			if err == nil {
				if d.Code != fsm.Restored {
					w.t.Errorf("%s: %s %s", id, d.Outcome, d.Code)
				}
				return d, d.Code == fsm.Restored
			}
		}
		time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
	}
	return fsm.Decision{}, false
}

// undone reports whether a restore has undone the change at a revision. It fails the test if the
// change is missing but no restore can have undone it.
func (w *simWorld) undone(state *fsm.State, revision uint64) bool {
	if !state.LostAt(revision) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.ContainsFunc(w.restores, func(r *simRestore) bool {
		return r.image < revision && (r.above == 0 || revision <= r.above)
	}) {
		w.t.Errorf("revision %d is lost, but no restore can have undone it", revision)
	}
	return true
}

// checkRestores checks that every acknowledged restore took place, and that no request from before
// a restore took effect after it.
func (w *simWorld) checkRestores(state *fsm.State) {
	for _, one := range w.restores {
		if one.above == 0 {
			continue
		}
		if !state.LostAt(one.above) {
			w.t.Errorf("the restore of revision %d is gone, which continued from %d", one.image, one.above)
		}
		for r := range state.Records() {
			if base, sent := w.bases[r.RequestID()]; sent && base < one.above && r.Revision > one.above {
				w.t.Errorf("request %s was first sent at revision %d, and recorded at %d after a restore at %d", r.RequestID(), base, r.Revision, one.above)
			}
		}
	}
}

// simImage returns an image to restore.
func simImage(t *testing.T) []byte {
	t.Helper()
	var image bytes.Buffer
	state, _ := fsm.New().Apply(fsm.Position{Index: 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "k", Value: []byte("image")}))
	if _, err := snapshot.Write(&image, state); err != nil {
		t.Fatal(err)
	}
	return image.Bytes()
}

// If this fails, a restore into a new cluster fails although /readyz has said 200, because the
// members have not announced their builds yet.
func TestRestoreIntoFreshCluster(t *testing.T) {
	image := simImage(t)
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		for _, name := range net.names {
			state, _ := net.node(leader).Stale()
			if state.Member(name) == nil {
				d, err := net.node(name).Restore(context.Background(), bytes.NewReader(image), cluster.RestoreOrder{Request: fsm.Request{ID: "restore"}})
				if err != nil || d.Code != fsm.Restored {
					t.Errorf("restore at %s: %+v, %v", name, d, err)
				}
				return true
			}
		}
		return false
	})
}

// If this fails, a restore into a cluster with full disks tries again for a quarter of an hour
// instead of failing at once.
func TestRestoreWithoutRoom(t *testing.T) {
	image := simImage(t)
	runStory(t, func(w *simWorld, net *simNet) bool {
		w.awaitLeader("")
		for _, name := range net.names {
			net.setFree(name, 1)
		}
		time.Sleep(3 * time.Second) // until the leader has noticed
		for _, name := range net.names {
			begun := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
			_, err := net.node(name).Restore(ctx, bytes.NewReader(image), cluster.RestoreOrder{Request: fsm.Request{ID: "restore"}})
			cancel()
			if failed, ok := errors.AsType[*cluster.Error](err); !ok || failed.Reason != cluster.StorageLow || failed.Unknown {
				t.Errorf("restore at %s: %v, want %s", name, err, cluster.StorageLow)
			}
			if took := time.Since(begun); took > time.Second {
				t.Errorf("%s took %s to refuse a restore", name, took)
			}
		}
		return true
	})
}
