package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
)

// runWithDirs runs a story in which nodes can lose a file. The leader comes first among the names.
func runWithDirs(t *testing.T, story func(w *simWorld, names []string, lose func(names ...string))) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		for _, name := range net.names {
			net.crash(name)
			net.nodes[name].dir = t.TempDir()
			if err := os.WriteFile(filepath.Join(net.nodes[name].dir, "identity.json"), []byte(name), 0o600); err != nil {
				t.Fatal(err)
			}
			net.start(name)
		}
		w.agree("at the beginning")
		time.Sleep(simSettle)
		at := net.Place(w.leader())
		story(w, slices.Concat(net.names[at:], net.names[:at]), func(names ...string) {
			for _, name := range names {
				if err := os.RemoveAll(net.nodes[name].dir); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(3 * time.Second)
		})
		return true
	})
}

// If this fails, the callers of one node are told to wait, and nobody backs up.
func TestIntactFollowerNamesLostFiles(t *testing.T) {
	runWithDirs(t, func(w *simWorld, names []string, lose func(...string)) {
		lose(names[1])
		lose(names[0]) // and stays the leader
		for _, name := range names {
			if err := w.store(context.Background(), name, "k", nil); !errors.Is(err, cluster.ErrFilesLost) {
				t.Errorf("%s says %v", name, err)
			}
		}
	})
}

// If this fails, an operator's command lets a working cluster refuse changes.
func TestNothingCountsOnLostFiles(t *testing.T) {
	runWithDirs(t, func(w *simWorld, names []string, lose func(...string)) {
		ctx, lost := context.Background(), names[2]
		lose(lost)
		leader := w.net.node(names[0])
		for what, err := range map[string]error{
			"the transfer to it":       leader.Transfer(ctx, lost),
			"the removal of the other": leader.Remove(ctx, names[1], fsm.Who{}),
		} {
			if !strings.Contains(fmt.Sprint(err), lost+" has lost its files") {
				t.Fatalf("%s: %v", what, err)
			}
		}
		if err := leader.Transfer(ctx, names[1]); err != nil {
			t.Fatal(err)
		}
		if w.net.node(w.awaitLeader(names[0])).Remove(ctx, names[0], fsm.Who{}) == nil {
			t.Fatal("a new leader removes the other")
		}
		if _, err := w.net.node(lost).Restore(ctx, strings.NewReader(""), cluster.RestoreOrder{Request: fsm.Request{ID: "r"}}); !strings.Contains(fmt.Sprint(err), "has lost its files") {
			t.Errorf("a restore through it: %v", err)
		}
		time.Sleep(2 * time.Second)
		for range 8 {
			w.net.node(w.leader()).HandOver()
			if w.leader() == lost {
				t.Fatal("a leader that stops hands over to the node without files")
			}
			time.Sleep(2 * time.Second)
		}
		if err := w.net.node(w.leader()).Remove(ctx, lost, fsm.Who{}); err != nil {
			t.Errorf("its own removal: %v", err)
		}
	})
}

// If this fails, a rolling restart lets the cluster refuse changes, or the nodes wait for each other.
func TestStopWaitWithLostFiles(t *testing.T) {
	const limit = time.Minute
	runWithDirs(t, func(w *simWorld, names []string, lose func(...string)) {
		waits := func(name string) bool {
			began := time.Now()
			w.net.node(name).PrepareStop(limit)
			return time.Since(began) >= limit
		}
		lose(names[2])
		if !waits(names[1]) {
			t.Error("a voter stops, and counts on one that has lost its files")
		}
	})
	runWithDirs(t, func(w *simWorld, names []string, lose func(...string)) {
		lose(names...)
		began, stopped := time.Now(), make(chan struct{})
		for _, name := range names {
			go func() {
				w.net.node(name).PrepareStop(limit)
				stopped <- struct{}{}
			}()
			time.Sleep(time.Second)
		}
		for range names {
			<-stopped
		}
		if took := time.Since(began); took > limit/4 {
			t.Errorf("to stop all nodes takes %s", took)
		}
	})
}
