package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

const (
	largeValue = 12 << 10
	smallSpace = 10 << 10 // for many renewals, but for no large value
)

// writers counts the results of callers that keep writing.
type writers struct {
	written, refused atomic.Int64 // refused for lack of space
	stop             func()
}

// keepWriting starts a caller at each node. It writes values of a size that can't be compressed, with a pause between them.
func (w *simWorld) keepWriting(names []string, size int, pause time.Duration) *writers {
	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	all := &writers{stop: func() {
		cancel()
		callers.Wait()
	}}
	for _, name := range names {
		callers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				err := w.store(ctx, name, "large", noise(size))
				if err == nil {
					all.written.Add(1)
				} else if failed, ok := errors.AsType[*cluster.Error](err); ok && failed.Reason == cluster.StorageLow && !failed.Unknown {
					all.refused.Add(1)
				}
			}
		})
	}
	return all
}

func noise(size int) []byte {
	value := make([]byte, size)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	return value
}

func (net *simNet) hasTrouble(name string, kind trouble.Kind) bool {
	return slices.ContainsFunc(net.node(name).Troubles().Current(), func(c trouble.Condition) bool { return c.Kind == kind })
}

// If this fails, one full disk stops all writes. Its node wins one election after the other, because its own
// entries are small. The free space shows nothing, as with a quota.
func TestFullLeaderLeavesElectionToOthers(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		full, term := w.settledLeader()
		net.logOf(full).Fill(smallSpace)
		// The worst case: the others don't get the entry that fails, and are slow to ask for votes.
		entries := net.Hold(func(m sim.Message) bool { return m.From == full && m.Kind == sim.KindEntries && !m.Answer })
		time.AfterFunc(3*simElectionTimeout, net.Hold(func(m sim.Message) bool {
			return m.From != full && m.Kind == sim.KindPreVote && !m.Answer
		}))
		load := w.keepWriting(net.names, largeValue, 200*time.Millisecond)
		defer load.stop()
		time.Sleep(100 * time.Millisecond)
		net.HangUp(full)
		entries()
		for range 280 {
			time.Sleep(10 * time.Millisecond)
			if s := net.node(full).Status(); s.Role == "leader" && s.Term > term {
				t.Fatalf("%s leads again in term %d, although its disk is full", full, s.Term)
			}
		}
		if leader, _ := w.raftLeader(); leader == "" {
			return false // the votes were split
		}
		time.Sleep(2 * time.Second)
		if written, refused := load.written.Load(), load.refused.Load(); written == 0 || refused > 0 {
			t.Errorf("%d writes were applied and %d refused, although most voters have space", written, refused)
		}
		if !net.node(full).Status().StorageLow || !net.hasTrouble(full, trouble.DiskFull) {
			t.Errorf("%s does not say that its disk is full", full)
		}
		load.stop()
		net.logOf(full).Empty()
		w.agree("with space again")
		time.Sleep(time.Second)
		if net.node(full).Status().StorageLow || net.hasTrouble(full, trouble.DiskFull) {
			t.Errorf("%s still says that its disk is full", full)
		}
		return true
	})
}

// If this fails, writers keep a cluster with full disks in elections, so that nobody can renew a lease or delete a key.
func TestAllDisksFull(t *testing.T) {
	const more = 40 * largeValue
	for name, left := range map[string][]int{ // the leader first
		"at the same entry": {smallSpace, smallSpace, smallSpace},
		"the leader first":  {smallSpace, more, more + 5*largeValue},
		"a follower first":  {more, smallSpace, more + 5*largeValue},
		"the only voter":    {smallSpace},
	} {
		t.Run(name, func(t *testing.T) {
			runStoryOf(t, []string{"n1", "n2", "n3"}[:len(left)], func(w *simWorld, net *simNet) bool {
				leader, _ := w.settledLeader()
				apply := func(op fsm.Op, want fsm.Code) {
					t.Helper()
					request := fsm.Request{ID: fmt.Sprint("small-", w.probes.Add(1))}
					d, err := net.node("n1").Propose(context.Background(), time.Second, fsm.NewCommand(request, op))
					if err != nil || d.Code != want {
						t.Fatalf("%s: %q, %v; want %s", op.Kind(), d.Code, err, want)
					}
				}
				apply(&fsm.Acquire{Resource: "job", Holder: "w", LeaseID: "l", TTLMs: 10_000}, fsm.Granted)
				apply(&fsm.Put{Key: "old"}, fsm.Written)
				time.Sleep(100 * time.Millisecond)
				for i, bytes := range left {
					net.logOf(net.names[(net.Place(leader)+i)%len(left)]).Fill(bytes)
				}
				load := w.keepWriting(net.names, largeValue, 200*time.Millisecond)
				defer load.stop()

				time.Sleep(6 * time.Second)
				_, term := w.raftLeader()
				written, refused := load.written.Load(), load.refused.Load()
				for range 5 {
					apply(&fsm.Renew{Resource: "job", LeaseID: "l"}, fsm.Renewed)
					time.Sleep(time.Second)
				}
				apply(&fsm.Delete{Key: "old"}, fsm.Deleted)
				if _, now := w.raftLeader(); now != term {
					t.Errorf("the term has risen from %d to %d", term, now)
				}
				if load.written.Load() > written || load.refused.Load() == refused {
					t.Errorf("%d large writes were applied, and %d refused", load.written.Load()-written, load.refused.Load()-refused)
				}

				for _, name := range net.names {
					net.logOf(name).Empty()
				}
				time.Sleep(3 * time.Second)
				if load.written.Load() == written {
					t.Error("there is space again, but writes still fail")
				}
				return true
			})
		})
	}
}
