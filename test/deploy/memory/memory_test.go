//go:build linux

// Package memory tests that nodes with a full store stay within the memory of their containers.
package memory

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var (
	sizes    = flag.String("sizes", "256", "MiB of the containers, separated by commas")
	previous = flag.String("previous", "", "binary of release 0.2.0, for TestStoreOfPreviousRelease")
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// shape says what a store is filled with. The values can't be compressed.
type shape struct {
	name         string
	bytes, batch int // of a value, and values in one write
}

// eachCase runs test for each size of container and each shape.
func eachCase(t *testing.T, test func(t *testing.T, image string, mib int64, s shape)) {
	machine.NeedTime(t)
	machine.NeedDocker(t)
	image := buildImage(t, os.Getenv(harness.BinaryVariable))
	for size := range strings.SplitSeq(*sizes, ",") {
		mib, err := strconv.ParseInt(size, 10, 64)
		check(t, err)
		for _, s := range []shape{
			{"small", 64, 500},
			{"medium", 33 << 10, 1},  // Go rounds up to whole pages, which wastes the most at this size
			{"large", 250 << 10, 15}, // the largest log entries
		} {
			t.Run(size+"/"+s.name, func(t *testing.T) { test(t, image, mib, s) })
		}
	}
}

// If this fails, all nodes of a cluster can be killed together, because they have the same contents.
func TestFullStore(t *testing.T) {
	eachCase(t, func(t *testing.T, image string, mib int64, s shape) {
		c := newCluster(t, image, mib)
		if limit := c.status(c.nodes[0]).Settings.MaxSize; limit > mib<<20/2 {
			t.Fatalf("the store may have %d bytes, so the node does not see the limit of its container", limit)
		}
		w := fill(c, s)
		c.endPhase("fill")

		late := c.follower()
		c.kill(late)
		for range 3 { // more than the log keeps
			w.overwrite()
		}
		c.start(late)
		if !strings.Contains(c.logOf(late), "Installed remote snapshot") {
			t.Error("the follower has needed no snapshot")
		}
		c.endPhase("overwrites and snapshots")

		file, saved := w.backup(), *w
		w.round++
		var writers sync.WaitGroup
		writers.Go(func() {
			inParallel(2*w.batches, func(i int) error { return w.write("key", i%w.batches, false) }) // the restore may end some
		})
		saved.restore(c, file)
		writers.Wait()
		c.awaitSame()
		saved.restore(c, file)
		c.endPhase("restore")

		c.kill(c.nodes...)
		c.start(c.nodes...)
		saved.verify(c)
		c.endPhase("restart")
	})
}

// A service of systemd sees all control groups, and its own is not the one at the top. If this fails,
// a node ignores MemoryMax=.
func TestLimitOfNestedGroup(t *testing.T) {
	machine.NeedTime(t)
	machine.NeedDocker(t)
	image, container := buildImage(t, os.Getenv(harness.BinaryVariable)), machine.UniqueName()
	machine.Docker(t, "run", "-d", "--name", container, "--memory", "280m", "--network", "none", "--no-healthcheck",
		"--cgroupns", "host", "-v", "/sys/fs/cgroup:/sys/fs/cgroup:ro", image, "serve")
	defer machine.Docker(t, "rm", "-f", container)
	harness.Await(t, "the node to be ready", func() bool {
		_, err := machine.Try("docker", "exec", container, "fencekv", "ready")
		return err == nil
	})
	status := machine.Docker(t, "exec", container, "fencekv", "status", "-o", "json")
	if want := fmt.Sprintf(`"maxSize":%d`, 40<<20); !strings.Contains(status, want) {
		t.Errorf("want %s in %s", want, status)
	}
}

// Release 0.2.0 let a store have a quarter of the memory. If this fails, an upgrade loses such a
// store or its backups, or a restore that can't fit kills the nodes.
func TestStoreOfPreviousRelease(t *testing.T) {
	if *previous == "" {
		machine.Skip(t, "the flag -previous")
	}
	old := buildImage(t, *previous)
	eachCase(t, func(t *testing.T, image string, mib int64, s shape) {
		c := newCluster(t, old, 8*mib, "--max-size", fmt.Sprint(mib<<20/4)) // it would not survive in mib
		w := fill(c, s)
		file, saved := w.backup(), *w
		c.kill(c.nodes...)
		c.image, c.mib = image, mib
		c.start(c.nodes...)
		w.verify(c)
		w.overwrite()
		c.endPhase("upgrade")
		if out, err := c.command("restore", file, "--yes"); err == nil {
			w = &saved
		} else if t.Log(out); !strings.Contains(out, "Give all nodes more memory") {
			t.Fatal(err)
		}
		w.verify(c)
		c.endPhase("restore")
		c.kill(c.nodes...)

		c = newCluster(t, image, mib)
		saved.restore(c, file)
		saved.verify(c)
		c.endPhase("restore into a new cluster")
	})
}

// workload writes the keys of a full store.
type workload struct {
	*cluster
	shape
	batches int    // that fill the store
	round   uint64 // in which all keys were written last
}

// fill fills the store, and its shares for deleted keys and request records.
func fill(c *cluster, s shape) *workload {
	w := &workload{cluster: c, shape: s}
	limit := int(c.status(c.nodes[0]).Settings.MaxSize)
	batch := s.batch * (s.bytes + 300) // bytes in the store
	check(c.t, inParallel(limit/8/batch+1, func(i int) error {
		return errors.Join(w.write("gone", i, false), w.write("gone", i, true))
	}))
	long := strings.Repeat("k", 500) // so that few writes are enough
	check(c.t, inParallel(limit/8/700, func(i int) error {
		_, err := c.client.Put(c.t.Context(), fmt.Sprint(long, i%8), nil)
		return err
	}))
	w.batches = limit / batch * 9 / 10
	check(c.t, inParallel(w.batches, func(i int) error { return w.write("key", i, false) }))
	for ; ; w.batches++ {
		if err := w.write("key", w.batches, false); client.CodeOf(err) == wire.CodeLimitExceeded {
			return w
		} else {
			check(c.t, err)
		}
	}
}

func (w *workload) overwrite() {
	w.round++
	check(w.t, inParallel(w.batches, func(i int) error { return w.write("key", i, false) }))
}

// write puts or deletes the keys of one batch.
func (w *workload) write(tree string, batch int, deletes bool) error {
	var ops []client.Op
	for i := batch * w.batch; i < (batch+1)*w.batch; i++ {
		if deletes {
			ops = append(ops, client.DeleteOp(keyOf(tree, i), client.Condition{}))
		} else {
			ops = append(ops, client.PutOp(keyOf(tree, i), w.value(i), client.Condition{}))
		}
	}
	if len(ops) == 1 && !deletes {
		_, err := w.client.Put(w.t.Context(), keyOf(tree, batch), w.value(batch))
		return err
	}
	_, err := w.client.Txn(w.t.Context(), tree, ops)
	return err
}

func keyOf(tree string, i int) string { return fmt.Sprintf("%s/%08d", tree, i) }

func (w *workload) value(i int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], w.round<<32|uint64(i))
	value := make([]byte, w.bytes)
	rand.NewChaCha8(seed).Read(value)
	return value
}

func (w *workload) backup() (file string) {
	file = filepath.Join(w.t.TempDir(), "backup.fksnap")
	if out, err := w.command("backup", file); err != nil {
		w.t.Fatal(out, err)
	}
	return file
}

func (w *workload) restore(c *cluster, file string) {
	if out, err := c.command("restore", file, "--yes"); err != nil {
		w.t.Fatal(out, err)
	}
}

// verify counts the keys on each node of c, and compares some of their values.
func (w *workload) verify(c *cluster) {
	c.awaitSame()
	keys := w.batches * w.batch
	for _, n := range c.nodes {
		if got := c.status(n).Counts.Keys; got != int64(keys)+8 { // with the long ones of fill
			w.t.Errorf("%s has %d keys, want %d", n.Name, got, keys+8)
		}
	}
	for i := 0; i < keys; i += keys/100 + 1 {
		entry, err := c.client.Get(w.t.Context(), keyOf("key", i))
		check(w.t, err)
		if !bytes.Equal(entry.Value, w.value(i)) {
			w.t.Fatalf("%s has another value", keyOf("key", i))
		}
	}
}

// inParallel calls work for the numbers below n, from 32 callers. Each stops at its first error.
func inParallel(n int, work func(i int) error) error {
	var next atomic.Int64
	var callers sync.WaitGroup
	errs := make([]error, 32)
	for caller := range errs {
		callers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && errs[caller] == nil; i = int(next.Add(1)) - 1 {
				errs[caller] = work(i)
			}
		})
	}
	callers.Wait()
	return cmp.Or(errs...)
}
