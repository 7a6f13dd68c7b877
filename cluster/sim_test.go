package cluster_test

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/snapshot"
)

var (
	simSeeds  = flag.Int("sim.seeds", 6, "how many seeds TestSimulation runs")
	simSeed   = flag.Uint64("sim.seed", 1, "the first of these seeds")
	simLength = flag.Duration("sim.length", 20*time.Second, "simulated time of one seed")
)

// TestSimulation checks the promises of the store while nodes crash, leaders change, links break
// and requests are sent again. Workers take locks, sometimes sleep past the end of their leases, and
// write with the token they have. Readers and watchers use every node. Every few simulated seconds a
// fault comes and goes, and somebody's rights do. Each client remembers its answers, and at the end
// they are compared with the contents of the store.
//
// Before the clients begin, the leader changes many times while Raft's messages are out of order.
// Raft's own invariants are checked throughout. Each seed ends with a fault that stays, see TestSimulationEndings.
func TestSimulation(t *testing.T) {
	for seed := *simSeed; seed < *simSeed+uint64(*simSeeds); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			before := heap()
			synctest.Test(t, func(t *testing.T) { simulate(t, seed) })
			if kept := heap() - before; kept > 4<<20 {
				t.Errorf("%d KiB of memory are still in use after the end", kept>>10)
			}
		})
	}
}

// simNames returns the nodes of a seed. An even one has a replica.
func simNames(seed uint64) []string {
	return []string{"n1", "n2", "n3", "r1"}[:4-seed%2]
}

func simulate(t *testing.T, seed uint64) {
	defer packing.From(packing.From([]int{0, 1, 8}[seed%3]))
	net := newSimNet(t, seed, simNames(seed)...)
	defer net.close()
	if seed%5 < 3 { // so far that groups of writes and rounds of reads overlap
		net.SetDistance(time.Duration(1+seed%5) * time.Millisecond)
	}
	invariants := net.checkRaft()
	w := newSimWorld(t, net)
	w.newest = w.agree("at the beginning")[0].Revision()
	protected := seed%4 != 0
	if protected {
		w.protect()
	}
	time.Sleep(simSettle)
	goroutines, memory := countGoroutines(), heap()
	if w.elections(rand.New(rand.NewPCG(seed, 1000))); t.Failed() {
		return
	}
	end := time.Now().Add(*simLength)
	var clients sync.WaitGroup
	for i := range 4 {
		clients.Go(func() { w.worker(rand.New(rand.NewPCG(seed, uint64(100+i))), fmt.Sprintf("w%d", i), end) })
	}
	for i := range 2 {
		clients.Go(func() { w.reader(rand.New(rand.NewPCG(seed, uint64(200+i))), end) })
	}
	clients.Go(func() { w.watch(end) })
	clients.Go(func() { w.administrator(rand.New(rand.NewPCG(seed, 600)), end) })
	clients.Go(func() { w.treeWriter(rand.New(rand.NewPCG(seed, 400)), end) })
	for i := range 2 {
		clients.Go(func() { w.registrant(rand.New(rand.NewPCG(seed, uint64(450+i))), fmt.Sprint("tree-live", i), end) })
	}
	for i, key := range ttlKeys {
		clients.Go(func() { w.heartbeat(rand.New(rand.NewPCG(seed, uint64(460+i))), fmt.Sprint("tree-ttl", i), key, end) })
	}
	clients.Go(func() { w.lockAboveTTLs(rand.New(rand.NewPCG(seed, 470)), end) })
	clients.Go(func() { w.restorer(rand.New(rand.NewPCG(seed, 700)), end) })
	clients.Go(func() { w.runErrands(rand.New(rand.NewPCG(seed, 750)), end) })
	if protected {
		clients.Go(func() { w.guests(rand.New(rand.NewPCG(seed, 900)), end) })
		for i, p := range simPrincipals {
			clients.Go(func() { w.revoker(rand.New(rand.NewPCG(seed, uint64(800+i))), p, end) })
		}
	}
	reported := &reports{byRevision: map[uint64]string{}}
	var followers []*follower
	for i := range 3 {
		f := &follower{w: w, values: map[string]*fsm.Value{}}
		followers = append(followers, f)
		clients.Go(func() { f.follow(rand.New(rand.NewPCG(seed, uint64(500+i))), reported, end) })
	}
	w.faults(rand.New(rand.NewPCG(seed, 300)), end)
	clients.Wait()
	w.checkAll()
	w.needEveryOperation(rand.New(rand.NewPCG(seed, 751)), invariants)
	w.checkElections(invariants.terms())
	w.checkResources(goroutines, memory, w.restart)
	w.checkFollowers(followers, reported)
	if seed%2 == 1 { // these have no replica, and so have time to spare
		w.randomBursts(rand.New(rand.NewPCG(seed, 1200)))
	}
	w.end(seed)
}

// simWorld collects the answers that the clients got.
type simWorld struct {
	t     *testing.T
	net   *simNet
	begun time.Time

	mu       sync.Mutex
	writes   []simWrite
	refused  []simRefusal
	grants   []simGrant
	enforced []simGrant // after revision, resource accepts no token below token
	tokens   map[uint64]bool
	values   map[simVersion]string
	newest   uint64            // highest revision of the store in any answer
	bases    map[string]uint64 // what newest was when a request was first sent, by its ID
	restores []*simRestore
	codes    map[fsm.Code]int // number of decisions with each code
	calls    int

	uses        []simUse
	revocations []simRevocation

	revokedWatches atomic.Int64
	probes         atomic.Int64
	keptTTLs       atomic.Int64 // how often a read has shown that a TTL was kept

	removals int // of members; owned by the goroutine that makes the faults
}

type simRequest struct{ scope, id string }

// simRefusal is a request that was sealed, or that no try applied, according to the answers.
type simRefusal struct {
	simRequest
	why []string
}

type simGrant struct {
	resource string
	token    uint64
	revision uint64
}

// simVersion names a value that a key had.
type simVersion struct {
	key      string
	revision uint64
}

func newSimWorld(t *testing.T, net *simNet) *simWorld {
	return &simWorld{
		t: t, net: net, begun: time.Now(), tokens: map[uint64]bool{}, values: map[simVersion]string{},
		bases: map[string]uint64{}, codes: map[fsm.Code]int{},
	}
}

// watch compares the states of all nodes all the time. No number may fall, and nodes that have
// applied the same entries must have the same state.
func (w *simWorld) watch(end time.Time) {
	last := map[*cluster.Node]*fsm.State{}
	seen := map[uint64][]byte{}
	for time.Now().Before(end) {
		time.Sleep(20 * time.Millisecond)
		for _, name := range w.net.names {
			node := w.net.node(name)
			if node == nil {
				continue
			}
			state, _ := node.Stale()
			if before := last[node]; before != nil {
				w.monotone(name, before, state)
				if before.Index() == state.Index() {
					continue
				}
			}
			last[node] = state
			w.checkLocks(name, state)
			w.checkTTLs(state)
			if state.Index()%16 != 0 {
				continue
			}
			image := w.image(state)
			if known := seen[state.Index()]; known != nil && !bytes.Equal(known, image) {
				w.t.Errorf("%s differs from another node at index %d", name, state.Index())
			}
			seen[state.Index()] = image
		}
	}
}

func (w *simWorld) image(state *fsm.State) []byte {
	var b bytes.Buffer
	if _, err := snapshot.Write(&b, state); err != nil {
		w.t.Errorf("snapshot: %v", err)
	}
	return b.Bytes()
}

func (w *simWorld) monotone(name string, a, b *fsm.State) {
	if b.Index() < a.Index() || b.Revision() < a.Revision() || b.Token() < a.Token() || b.ClockMs() < a.ClockMs() || b.Header().EventSeq < a.Header().EventSeq {
		w.t.Errorf("%s went back from index %d to %d", name, a.Index(), b.Index())
	}
	// The clock may never run ahead of real time: no lease ends early.
	if real := time.Since(w.begun).Milliseconds(); b.ClockMs() > real {
		w.t.Errorf("%s: clock %d ms is ahead of real time %d ms", name, b.ClockMs(), real)
	}
	floor, _ := b.Floor() // a restore replaces the tokens of all fences with one number
	for f := range a.Fences("", "") {
		if g := b.Fence(f.Resource); g == nil || max(g.MaxToken, floor) < f.MaxToken || max(g.Issued, floor) < f.Issued {
			w.t.Errorf("%s: the fence of %s went back", name, f.Resource)
		}
	}
}

func (w *simWorld) leader() string {
	for _, name := range w.net.names {
		if node := w.net.node(name); node != nil && node.IsLeader() {
			return name
		}
	}
	return w.net.names[0]
}
