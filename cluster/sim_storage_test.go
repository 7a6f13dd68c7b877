package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
)

const simStorageLow = 128 << 20

// setFree sets the free space of a node's disk.
func (net *simNet) setFree(name string, bytes uint64) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.nodes[name].free = bytes
}

// If this fails, the cluster writes until its disks are full. A leader whose disk is nearly full
// hands over. If no majority has enough space left, operations that let the store grow are refused,
// and those that free space still work. When there is space again, the cluster recovers by itself.
func TestStorageLow(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		id := 0
		propose := func(name string, op fsm.Op) error {
			id++
			_, err := net.node(name).Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: fmt.Sprint("r", id)}, op))
			return err
		}
		refused := func(name string, op fsm.Op) {
			t.Helper()
			var failed *cluster.Error
			if err := propose(name, op); !errors.As(err, &failed) || failed.Reason != cluster.StorageLow || failed.Unknown {
				t.Fatalf("%s on %s without free space: %v", op.Kind(), name, err)
			}
		}
		accepted := func(name string, op fsm.Op) {
			t.Helper()
			if err := propose(name, op); err != nil {
				t.Fatalf("%s on %s: %v", op.Kind(), name, err)
			}
		}
		put := &fsm.Put{Key: "k", Value: []byte("v")}
		accepted(leader, &fsm.Acquire{Resource: "job", Holder: "w", LeaseID: "l", TTLMs: 600_000})
		accepted(leader, put)
		accepted(leader, &fsm.Put{Key: "app/old/a"})
		accepted(leader, &fsm.Put{Key: "app/b"})

		net.setFree(leader, simStorageLow-1)
		second := w.awaitLeader(leader)
		time.Sleep(5 * time.Second)
		if net.node(leader).IsLeader() {
			t.Fatalf("%s still leads without free space", leader)
		}
		if s := net.node(leader).Status(); !s.StorageLow || s.FreeSpace != simStorageLow-1 {
			t.Errorf("status of the full disk: %+v", s)
		}
		accepted(second, put)

		var third string
		for _, name := range net.names {
			if name != leader && name != second {
				third = name
			}
		}
		net.setFree(third, 1)
		time.Sleep(3 * time.Second)
		for _, name := range net.names {
			refused(name, put)
			refused(name, &fsm.Txn{Resource: "k", Ops: []fsm.Op{&fsm.Delete{Key: "k"}, &fsm.Put{Key: "j"}}})
		}
		refused(second, &fsm.Acquire{Resource: "other", Holder: "w", LeaseID: "l2", TTLMs: 600_000})
		// Without its record, the failed write of a service would reach all instances.
		accepted(second, &fsm.KeepRecords{Records: []fsm.KeptRecord{{Key: "rollouts/app/canary@records/1", Value: []byte("{}")}}})
		// A delete may need the lock of its keys.
		lock := func(resource string) fsm.Op {
			return &fsm.Acquire{Resource: resource, Holder: "w", LeaseID: resource, TTLMs: 600_000}
		}
		refused(second, lock("app/o"))
		accepted(second, lock("app/b"))
		accepted(third, lock("app/old/"))
		err := propose(second, put)
		if !strings.Contains(err.Error(), leader+" has 127 MiB free, ") && !strings.Contains(err.Error(), ", "+leader+" has 127 MiB free") {
			t.Errorf("it says %v", err)
		}
		accepted(second, &fsm.Renew{Resource: "job", LeaseID: "l"})
		accepted(second, &fsm.Delete{Key: "k"})
		refused(second, lock("k"))
		accepted(third, &fsm.Release{Resource: "job", LeaseID: "l"})
		if !net.node(second).IsLeader() {
			t.Errorf("%s handed over to nobody with room", second)
		}

		net.setFree(third, simStorageLow+1)
		time.Sleep(3 * time.Second)
		refused(second, put)
		net.setFree(third, simStorageLow*5/4)
		time.Sleep(3 * time.Second)
		for _, name := range net.names {
			accepted(name, put)
		}
		return true
	})
}
