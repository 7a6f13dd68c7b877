package cluster_test

import (
	"bytes"
	"context"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// leastToProve is how often something must happen in a simulation, or its checks prove nothing.
func leastToProve() int { return int(*simLength / (12 * time.Second)) }

// checkAll ends all faults, and compares the answers that the clients got with the store.
func (w *simWorld) checkAll() {
	w.recover()
	states := w.agree("after the last fault")
	if w.calls < 20*leastToProve() || len(w.grants) < leastToProve() {
		w.t.Errorf("only %d calls and %d grants, too few to prove anything", w.calls, len(w.grants))
	}
	w.t.Logf("%d calls, %d acknowledged writes, %d grants, %d restores, %d members replaced; index %d", w.calls, len(w.writes), len(w.grants), len(w.restores), w.removals, states[0].Index())
	w.t.Logf("%v; %d TTLs were seen to be kept", w.codes, w.keptTTLs.Load())
	if w.keptTTLs.Load() < int64(leastToProve()) {
		w.t.Error("too few keys with a TTL to prove anything")
	}
	w.checkRoles()
	w.checkWrites(states[0])
	w.checkAccess(states[0])
	w.checkFences()
	w.checkRestores(states[0])
}

// checkElections checks that the faults did change the leader and hold messages back.
func (w *simWorld) checkElections(terms int) {
	held := w.net.HeldKinds()
	w.t.Logf("%d terms had a leader; held back %v", terms, held)
	if least := *simElections / 8; terms < least || held[sim.KindVote] < least {
		w.t.Errorf("only %d leaders and %d held votes, too few to prove anything", terms, held[sim.KindVote])
	}
}

// restart restarts every node, and checks that all acknowledged writes are still there.
func (w *simWorld) restart() {
	for _, name := range w.net.names {
		w.net.crash(name)
		w.net.start(name)
		for _, state := range w.agree("after a restart of " + name) {
			w.checkRead(state, w.writes, w.newest)
			w.checkWrites(state)
		}
	}
}

// agree waits until all nodes have applied the same entries, and compares their states.
func (w *simWorld) agree(when string) []*fsm.State {
	for try := range 400 {
		if try == 280 { // it takes unusually long, and a second run may not
			w.net.log.SetLevel(hclog.Debug)
		}
		time.Sleep(100 * time.Millisecond)
		w.readmit()
		states := w.agreed()
		if states == nil {
			continue
		}
		first := w.image(states[0])
		for _, state := range states[1:] {
			if !bytes.Equal(first, w.image(state)) {
				w.t.Error("nodes have different states at the same index")
			}
		}
		return states
	}
	for _, name := range w.net.names {
		if node := w.net.node(name); node != nil {
			w.t.Logf("%s: %+v, members %+v, ended by %v", name, node.Status(), node.Members(), node.Err())
		}
	}
	w.t.Fatalf("%s, the nodes did not agree within 40 simulated seconds", when)
	return nil
}

func (w *simWorld) agreed() []*fsm.State {
	var states []*fsm.State
	for _, name := range w.net.names {
		node := w.net.node(name)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		state, err := node.Read(ctx)
		cancel()
		if err != nil {
			return nil
		}
		states = append(states, state)
	}
	if slices.ContainsFunc(states, func(s *fsm.State) bool { return s.Index() != states[0].Index() }) {
		return nil
	}
	return states
}

// checkWrites checks promises 3 and 4. Every acknowledged write took effect exactly once. Writes
// that were answered with "not applied" had no effect.
func (w *simWorld) checkWrites(state *fsm.State) {
	for _, one := range w.refused {
		if r := state.Record(one.scope, one.id); r != nil && r.Verdict == fsm.VerdictApplied {
			w.t.Errorf("request %s of %s was said to have no effect (%q), but it was applied at revision %d", one.id, one.scope, one.why, r.Revision)
		}
	}
	type version struct {
		key    string
		number uint64
	}
	versions := map[version]uint64{} // revisions
	for _, one := range w.writes {
		if w.undone(state, one.revision) {
			continue
		}
		if r := state.Record(one.scope, one.id); one.id != "" && !one.matches(r) {
			w.t.Errorf("acknowledged write %+v is not on record: %+v", one, r)
		}
		at := version{one.key, one.version}
		if other, taken := versions[at]; taken && other != one.revision {
			w.t.Errorf("version %d of %s was written at revisions %d and %d", one.version, one.key, other, one.revision)
		}
		versions[at] = one.revision
	}
	for key, e := range map[string]*fsm.Entry{"app/a": state.Entry("app/a"), "app/b": state.Entry("app/b")} {
		if e == nil {
			continue
		}
		applied := 0
		for r := range state.Records() {
			written := r.Scope() == key && (r.Op == fsm.KindPut || r.Op == fsm.KindDelete) || r.Scope() == "app/" && r.Op == fsm.KindTxn
			if written && r.Verdict == fsm.VerdictApplied {
				applied++
			}
		}
		if uint64(applied) != e.Now.Version {
			w.t.Errorf("%s has version %d after %d applied requests", key, e.Now.Version, applied)
		}
	}
}

// checkFences checks promise 1: once a token is enforced on a resource, no write with an older
// token is applied there.
func (w *simWorld) checkFences() {
	for _, write := range w.writes {
		later := slices.IndexFunc(w.enforced, func(g simGrant) bool {
			return fsm.Covers(g.resource, write.key) && g.token > write.token && g.revision < write.revision
		})
		if later >= 0 {
			w.t.Errorf("write %+v was applied after token %d was enforced at %d", write, w.enforced[later].token, w.enforced[later].revision)
		}
	}
}

const (
	simSettle = 2 * time.Second  // long enough for a new cluster to come to rest
	simIdle   = 30 * time.Second // long enough for all timers and connections of past work to end
)

// census counts the goroutines of all nodes. Those of Raft's streams count apart, because Raft keeps idle
// streams in pools, which fill up as leaders change.
type census struct {
	streams, others int
	stacks          string
}

func countGoroutines() census {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2)
	streams := strings.Count(stacks.String(), "(*NetworkTransport).handleConn(")
	return census{streams, runtime.NumGoroutine() - 2*streams, stacks.String()} // a stream has one at each end
}

// checkResources checks that an idle cluster has no more goroutines than before the first client,
// and that a restart frees none of the memory that was added since. An earlier test's may be freed at any time.
func (w *simWorld) checkResources(before census, memory int64, restart func()) {
	time.Sleep(simIdle)
	now, nodes := countGoroutines(), len(w.net.names)
	if now.streams == 0 {
		w.t.Errorf("countGoroutines no longer finds the streams of Raft\n%s", now.stacks)
	}
	if pooled := 2 * 3 * nodes * (nodes - 1); now.streams > pooled { // a node has two pools of three for each other one
		w.t.Errorf("%d streams of Raft at rest, but its pools hold only %d\n%s", now.streams, pooled, now.stacks)
	}
	if now.others > before.others+10*nodes {
		w.t.Errorf("%d goroutines at rest, %d before the first client\n%s", now.others, before.others, now.stacks)
	}
	used := heap()
	restart()
	if leaked := used - max(heap(), memory); leaked > int64(len(w.net.names))*4<<20 { // each connection of Raft has 512 KiB of buffers
		w.t.Errorf("a restart gave back %d KiB of memory", leaked>>10)
	}
}

// heap returns how many bytes are in use.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
