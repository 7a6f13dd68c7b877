package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// tcpCluster is nodes with real stores and real ports in this process. Only the
// greeting goes past HTTP: httpapi is not this package's to serve.
type tcpCluster struct {
	t     testing.TB
	mu    sync.Mutex
	nodes map[string]*tcpNode // under mu where nodes greet each other; only the test writes
}

type tcpNode struct {
	options cluster.Config
	process atomic.Pointer[cluster.Node] // nil while stopped
}

func newTCPCluster(t testing.TB, names ...string) *tcpCluster {
	t.Helper()
	return newTCPClusterWith(t, func(*cluster.Config) {}, names...)
}

// newSteadyCluster returns three nodes whose leader survives a stall of more than a second.
func newSteadyCluster(t testing.TB) *tcpCluster {
	t.Helper()
	return newTCPClusterWith(t, func(o *cluster.Config) { o.RTT = 50 * time.Millisecond }, "n1", "n2", "n3")
}

func newTCPClusterWith(t testing.TB, set func(*cluster.Config), names ...string) *tcpCluster {
	t.Helper()
	c := &tcpCluster{t: t, nodes: map[string]*tcpNode{}}
	expect := map[string]string{}
	for _, name := range names {
		expect[name] = name
	}
	for _, name := range names {
		c.add(name, func(o *cluster.Config) { o.Expect = expect; set(o) })
	}
	for _, name := range names {
		c.start(name)
	}
	t.Cleanup(c.close)
	return c
}

func (c *tcpCluster) add(name string, set func(*cluster.Config)) {
	o := cluster.Config{
		Name: name, Dir: filepath.Join(c.t.TempDir(), name), HTTPAddress: "http://" + name,
		RaftBind: freeAddress(c.t), RTT: 20 * time.Millisecond, Build: "test",
		Logger: hclog.NewNullLogger(), Parts: cluster.Parts{Greet: c.greet, AskJoin: c.askJoin},
	}
	set(&o)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[name] = &tcpNode{options: o}
}

// givenAddresses has the results of freeAddress. Their nodes may not listen yet, or be down.
var givenAddresses sync.Map

// freeAddress returns an address whose port the kernel gives to nobody else.
func freeAddress(t testing.TB) string {
	for {
		free, err := local.FreeAddresses(1)
		if err != nil {
			t.Fatal(err)
		}
		if _, given := givenAddresses.LoadOrStore(free[0], true); !given {
			return free[0]
		}
	}
}

func (c *tcpCluster) start(name string) {
	c.t.Helper()
	process, err := cluster.Start(c.nodes[name].options)
	if err != nil {
		c.t.Fatalf("open %s: %v", name, err)
	}
	c.nodes[name].process.Store(process)
}

func (c *tcpCluster) stop(name string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if p := c.nodes[name].process.Load(); p != nil {
		if err := p.Close(ctx); err != nil {
			c.t.Errorf("close %s: %v", name, err)
		}
		c.nodes[name].process.Store(nil)
	}
}

func (c *tcpCluster) close() {
	for name := range c.nodes {
		c.stop(name)
	}
}

func (c *tcpCluster) greet(_ context.Context, url string, self raft.ServerID) (cluster.Hello, error) {
	c.mu.Lock()
	n := c.nodes[url]
	c.mu.Unlock()
	if n != nil {
		if p := n.process.Load(); p != nil {
			return p.Hello().For(string(self)), nil
		}
	}
	return cluster.Hello{}, errors.New("nobody there")
}

func (c *tcpCluster) askJoin(ctx context.Context, _ string, j cluster.Joiner) (cluster.Joined, error) {
	return c.leader().Join(ctx, j, fsm.Who{})
}

// leader waits for a leader and returns it.
func (c *tcpCluster) leader() *cluster.Node {
	c.t.Helper()
	var found *cluster.Node
	c.until("a leader", func() bool {
		for _, n := range c.nodes {
			if p := n.process.Load(); p != nil && p.IsLeader() {
				found = p
			}
		}
		return found != nil
	})
	return found
}

// readyFollower waits for a node that follows a leader, and returns it.
func (c *tcpCluster) readyFollower() (found *cluster.Node) {
	c.t.Helper()
	c.until("a follower", func() bool {
		for _, n := range c.nodes {
			if p := n.process.Load(); p != nil && p != c.leader() && p.Ready(c.t.Context()) == nil {
				found = p
			}
		}
		return found != nil
	})
	return found
}

func (c *tcpCluster) until(what string, reached func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(60 * time.Second)
	for !reached() {
		if time.Now().After(deadline) {
			c.t.Fatalf("waited a minute for %s", what)
		}
		<-time.After(10 * time.Millisecond)
	}
}

// put writes a key, and repeats the request until a leader has decided.
func (c *tcpCluster) put(id, key, value string) fsm.Decision {
	c.t.Helper()
	var d fsm.Decision
	c.until("a decision on "+id, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		var err error
		d, err = c.leader().Propose(ctx, time.Minute, fsm.NewCommand(fsm.Request{ID: id}, &fsm.Put{Key: key, Value: []byte(value)}))
		return err == nil
	})
	return d
}

// holds waits until every running node has value at key.
func (c *tcpCluster) holds(key, value string) {
	c.t.Helper()
	for name, n := range c.nodes {
		p := n.process.Load()
		if p == nil {
			continue
		}
		c.until(fmt.Sprintf("%s to read %s", name, key), func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			state, err := p.Read(ctx)
			if err != nil {
				return false
			}
			if e := state.Entry(key); e == nil || string(e.Now.Data) != value {
				c.t.Fatalf("%s reads %v at %s, want %q", name, e, key, value)
			}
			return true
		})
	}
}

// TestThreeNodes: three new nodes must form one cluster. Acknowledged writes must survive a restart
// of each node, and of all of them.
func TestThreeNodes(t *testing.T) {
	c := newTCPCluster(t, "n1", "n2", "n3")
	first := c.put("1", "k", "a")
	c.holds("k", "a")
	c.checkCallsNeedNoGoroutines()
	for _, name := range []string{"n1", "n2", "n3"} {
		c.stop(name)
		c.put("while-"+name, "k", name)
		c.start(name)
		c.holds("k", name)
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.stop(name)
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.start(name)
	}
	c.holds("k", "n3")
	if again := c.put("1", "k", "a"); again.Outcome != fsm.OutcomeReplayed || again.Revision != first.Revision {
		t.Fatalf("a resend after all restarted: %+v", again)
	}
	ids := map[string]bool{}
	for _, n := range c.nodes {
		ids[n.process.Load().ClusterID()] = true
	}
	if len(ids) != 1 || ids[""] {
		t.Fatalf("cluster IDs %v", ids)
	}
}

// checkCallsNeedNoGoroutines lets many writes and reads of a follower wait for the leader.
func (c *tcpCluster) checkCallsNeedNoGoroutines() {
	const calls = 500
	leader, follower := c.leader(), c.readyFollower()
	release := leader.HoldApplying()
	before, deadline, ended := runtime.NumGoroutine(), time.Now().Add(time.Minute), make(chan error, 2*calls)
	for i := range calls {
		put := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("many-", i)}, &fsm.Put{Key: "many"})
		follower.StartPropose(deadline, put, func(_ *fsm.Decision, err error) { ended <- err })
	}
	c.until("the writes to reach the leader", func() bool { return leader.OpenCalls()+len(ended) >= calls })
	for range calls {
		follower.StartRead(deadline, func(_ *fsm.State, err error) { ended <- err })
	}
	if more := runtime.NumGoroutine() - before; more > calls/2 {
		c.t.Errorf("%d writes and reads need %d goroutines", 2*calls, more)
	}
	release()
	for range 2 * calls {
		if err := <-ended; err != nil {
			c.t.Fatal(err)
		}
	}
}

// TestFreshCluster: a new cluster's tokens must be above those of any cluster that was
// there before, or databases that compare them would refuse its workers. And it must
// refuse an image that unpacks to more than it may hold before any of it is in the log.
func TestFreshCluster(t *testing.T) {
	c := newTCPCluster(t)
	c.add("n1", func(o *cluster.Config) { o.MaxSize, o.Expect = 4<<20, map[string]string{"n1": "n1"} })
	c.start("n1")
	epoch := uint64(time.Since(time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)) / time.Hour)
	if d := c.put("1", "k", "v"); d.Revision < epoch*fsm.EpochSize || d.Revision > (epoch+2)*fsm.EpochSize {
		t.Errorf("the first write is at revision %d, and it is hour %d since 2025", d.Revision, epoch)
	}
	image := nodetest.Bomb(t)
	node, order := c.leader(), cluster.RestoreOrder{Request: fsm.Request{ID: "restore"}}
	_, forecast := node.Forecast(t.Context(), bytes.NewReader(image), order)
	_, restore := node.Restore(t.Context(), bytes.NewReader(image), order)
	for what, err := range map[string]error{"forecast": forecast, "restore": restore} {
		if refusal, ok := errors.AsType[*cluster.Error](err); !ok || refusal.Reason != cluster.LargeImage {
			t.Errorf("%s of %d bytes that unpack to 100 MiB: %v", what, len(image), err)
		}
	}
}

// TestWipedNode: a node that has lost its directory has forgotten its votes, so it must not vote
// again. After the old member was removed, it can join as a new one.
func TestWipedNode(t *testing.T) {
	c := newTCPCluster(t, "n1", "n2", "n3")
	c.put("1", "k", "a")
	c.stop("n3")
	if err := os.RemoveAll(c.nodes["n3"].options.Dir); err != nil {
		t.Fatal(err)
	}
	c.start("n3")
	wiped := c.nodes["n3"].process.Load()
	<-wiped.Done()
	if err := wiped.Err(); !errors.Is(err, cluster.ErrNotExpected) || !strings.Contains(err.Error(), "--join") {
		t.Fatalf("the wiped node ended with %v", err)
	}
	c.stop("n3")

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := c.leader().Remove(ctx, "n3", operator); err != nil {
		t.Fatal(err)
	}
	c.nodes["n3"].options.Expect, c.nodes["n3"].options.Join = nil, "n1"
	c.start("n3")
	c.until("n3 to vote", func() bool {
		for _, m := range c.leader().Members() {
			if m.Name == "n3" {
				return m.Voter
			}
		}
		return false
	})
	c.put("2", "k", "b")
	c.holds("k", "b")
}

// TestHalfWipedNode: a node must not start if either its identity or its Raft state is lost.
// Without Raft state it has forgotten its votes.
func TestHalfWipedNode(t *testing.T) {
	c := newTCPCluster(t, "n1")
	c.put("1", "k", "a")
	c.stop("n1")
	o := c.nodes["n1"].options
	aside := filepath.Join(t.TempDir(), "aside")
	for _, lost := range []string{"raft", "identity.json"} {
		if err := os.Rename(filepath.Join(o.Dir, lost), aside); err != nil {
			t.Fatal(err)
		}
		if p, err := cluster.Start(o); err == nil || !strings.Contains(err.Error(), "rejoin") {
			t.Errorf("without %s the node starts: %v, %v", lost, p, err)
		}
		if err := os.RemoveAll(filepath.Join(o.Dir, lost)); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(aside, filepath.Join(o.Dir, lost)); err != nil {
			t.Fatal(err)
		}
	}
	c.start("n1")
	c.holds("k", "a")
}

// TestDirectoryInUse: a second process on the same directory is refused at once.
func TestDirectoryInUse(t *testing.T) {
	c := newTCPCluster(t, "n1")
	c.put("1", "k", "a")
	if _, err := cluster.Start(c.nodes["n1"].options); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Fatalf("second open: %v", err)
	}
	c.holds("k", "a")
}

// If this fails, a removed member runs on, or its operator is not told why it stopped. The leader can
// be removed, too.
func TestRemovedNode(t *testing.T) {
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprintf("leads=%v", leads), func(t *testing.T) {
			c := newTCPCluster(t, "n1", "n2", "n3")
			c.put("1", "k", "a")
			c.holds("k", "a")
			leader := c.leader()
			victim, _ := c.follower()
			if leads {
				victim = leader.Hello().Name
			}
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			defer cancel()
			if err := leader.Remove(ctx, victim, operator); err != nil {
				t.Fatal(err)
			}
			removed := c.nodes[victim].process.Load()
			<-removed.Done()
			if err, ok := errors.AsType[*cluster.Error](removed.Err()); !ok || err.Reason != cluster.Removed {
				t.Fatalf("the removed node ended with %v", removed.Err())
			}
			c.stop(victim)
			c.put("2", "k", "b")
			c.holds("k", "b")
		})
	}
}
