package cluster_test

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/test/kit/sim"
)

var simLogged = flag.Bool("sim.log", false, "print what the nodes of a simulation log")

// simNet runs three real nodes in one process, with a simulated network and clock. They use the
// real transport. Their stores survive a crash, like disks on which every write was synced.
type simNet struct {
	*sim.Network
	log   hclog.Logger // of all nodes
	t     *testing.T
	names []string

	mu    sync.Mutex
	nodes map[string]*simNode

	invariants atomic.Pointer[raftInvariants] // nil if they are not checked

	silentDNS atomic.Bool
	oldHellos atomic.Bool // hellos come without a level, like those of a build of level 1
}

type simNode struct {
	name     string
	identity *cluster.Identity
	stores   *storage.Stores
	node     *cluster.Node // nil while crashed
	die      context.CancelFunc
	join     bool          // it replaces a removed member
	joinURL  string        // the member that it names in Config.Join, if that matters
	alone    bool          // it starts with neither Config.Expect nor Config.Join
	lacksCA  bool          // it trusts the members only for a join, whose secret names their CA
	copied   bool          // it has the data of another machine, and is no further peer
	replica  bool          // it joins without a vote
	hostPort string        // that it advertises; empty for its IP address
	dir      string        // where it looks for the file of its identity; usually empty
	free     uint64        // free bytes on its disk
	ahead    time.Duration // of its wall clock
	interval time.Duration // between its snapshots; 0 for simSnapshotInterval
	entries  uint64        // between its snapshots; 0 for simSnapshotEntries
}

// leaderURL reaches whichever node leads.
const leaderURL = "the leader"

// simDelay is the maximum delay of a message.
const simDelay = 2 * time.Millisecond

// Snapshots are frequent, so that even short runs have some.
const (
	simSnapshotEntries  = 64
	simTrailingEntries  = 16
	simSnapshotInterval = 5 * time.Second
)

// newSimNet starts the nodes. Those whose names begin with "r" join as replicas.
func newSimNet(t *testing.T, seed uint64, names ...string) *simNet {
	net := &simNet{Network: sim.NewNetwork(seed, simDelay, names...), t: t, names: names, nodes: map[string]*simNode{}}
	net.log = hclog.New(&hclog.LoggerOptions{Level: hclog.Off, Output: os.Stdout, TimeFormat: "05.000"})
	if *simLogged {
		net.log.SetLevel(hclog.Debug)
	}
	for _, name := range names {
		replica := strings.HasPrefix(name, "r")
		net.nodes[name] = &simNode{name: name, free: 1 << 40, replica: replica, join: replica}
		net.wipe(name)
	}
	for _, name := range names {
		net.start(name)
	}
	return net
}

// wipe gives a stopped node a new identity and empty stores.
func (net *simNet) wipe(name string) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.nodes[name].identity, net.nodes[name].stores = cluster.NewIdentity(name), sim.NewStores()
}

func (net *simNet) start(name string) {
	machine := net.nodes[name]
	expect := map[string]string{}
	for _, n := range net.names {
		if m := net.nodes[n]; !m.replica && !m.copied {
			expect[n] = n
		}
	}
	join := ""
	if machine.join {
		expect, join = nil, cmp.Or(machine.joinURL, leaderURL)
	}
	if machine.alone {
		expect, join = nil, ""
	}
	life, die := context.WithCancel(context.Background())
	net.logOf(name).Check(func(entries []*raft.Log, log raft.LogStore) {
		if invariants := net.invariants.Load(); invariants != nil {
			invariants.check(name, log, entries)
		}
	})
	port, err := transport.Listen(transport.Config{
		Listener: net.Listen(name, sim.PeerPort), Dial: net.Dial(life, name), Self: machine.identity.ServerID(), Key: machine.identity.PrivateKey(),
		Lookup: net.lookUp, Advertise: machine.hostPort,
	})
	if err != nil {
		net.t.Fatal(err)
	}
	history, retention := int64(64), int64(3_600_000)
	node, err := cluster.Start(cluster.Config{
		Name: name, Dir: machine.dir, HTTPAddress: "http://" + name, Build: "sim", Expect: expect, Join: join, Replica: machine.replica, StorageLow: simStorageLow,
		Settings:        cluster.SettingsChange{History: &history, RequestRetentionMs: &retention},
		SnapshotEntries: cmp.Or(machine.entries, simSnapshotEntries), SnapshotInterval: cmp.Or(machine.interval, simSnapshotInterval), Logger: net.log.Named(name),
		Parts: cluster.Parts{
			Identity: machine.identity, Stores: machine.stores, Port: port, Greet: net.greet(name), AskJoin: net.askJoin(name),
			FreeSpace:       func() (uint64, error) { net.mu.Lock(); defer net.mu.Unlock(); return machine.free, nil },
			Wall:            func() time.Time { net.mu.Lock(); defer net.mu.Unlock(); return time.Now().Add(machine.ahead) },
			TrailingEntries: simTrailingEntries, After: net.After,
		},
	})
	if err != nil {
		net.t.Fatalf("start %s: %v", name, err)
	}
	net.mu.Lock()
	defer net.mu.Unlock()
	machine.node, machine.die = node, die
}

// crash stops a node without letting it say goodbye to the others.
func (net *simNet) crash(name string) {
	net.mu.Lock()
	machine := net.nodes[name]
	node := machine.node
	machine.node = nil
	net.mu.Unlock()
	if node == nil {
		return
	}
	machine.die()
	net.HangUp(name)
	node.Fail(errors.New("crashed"))
	if err := node.Close(context.Background()); err != nil {
		net.t.Errorf("close %s: %v", name, err)
	}
}

func (net *simNet) close() {
	net.Heal()
	for _, name := range net.names {
		net.crash(name)
	}
	time.Sleep(5 * time.Second) // lets raft's last timers run out inside the bubble
}

func (net *simNet) node(name string) *cluster.Node {
	net.mu.Lock()
	defer net.mu.Unlock()
	if machine := net.nodes[name]; machine != nil && machine.node != nil {
		return machine.node
	}
	return nil
}

func (net *simNet) address(name string) string { return net.Address(name, sim.PeerPort).String() }

// setNames says which machines there are. Callers hold mu.
func (net *simNet) setNames(names []string) {
	net.names = names
	net.SetMachines(names)
}

// currentNames is names for the goroutines of nodes. A story may add or move machines while they run.
func (net *simNet) currentNames() []string {
	net.mu.Lock()
	defer net.mu.Unlock()
	return net.names
}

func (net *simNet) greet(from string) func(context.Context, string, raft.ServerID) (cluster.Hello, error) {
	return func(ctx context.Context, url string, self raft.ServerID) (cluster.Hello, error) {
		to := strings.TrimPrefix(url, "http://")
		node := net.node(to)
		if url == leaderURL {
			to, node = net.findLeader()
		}
		if err := errors.Join(net.Deliver(ctx, sim.Message{From: from, To: to}), net.Deliver(ctx, sim.Message{From: to, To: from, Answer: true})); err != nil || node == nil {
			return cluster.Hello{}, sim.ErrCut
		}
		net.mu.Lock()
		lacksCA := net.nodes[from].lacksCA
		net.mu.Unlock()
		if lacksCA {
			return cluster.Hello{}, x509.UnknownAuthorityError{}
		}
		hello := node.Hello().For(string(self))
		if net.oldHellos.Load() {
			hello.KnownLevel = 0
		}
		return hello, nil
	}
}

// askJoin asks the leader directly. A real node asks any node, which forwards the request.
func (net *simNet) askJoin(from string) func(context.Context, string, cluster.Joiner) (cluster.Joined, error) {
	return func(ctx context.Context, _ string, joiner cluster.Joiner) (cluster.Joined, error) {
		to, node := net.findLeader()
		if node == nil {
			return cluster.Joined{}, sim.ErrCut
		}
		if err := net.Deliver(ctx, sim.Message{From: from, To: to}); err != nil {
			return cluster.Joined{}, err
		}
		joined, err := node.Join(ctx, joiner, operator)
		return joined, errors.Join(err, net.Deliver(ctx, sim.Message{From: to, To: from, Answer: true}))
	}
}

// findLeader returns a node that leads, or nil.
func (net *simNet) findLeader() (string, *cluster.Node) {
	for _, name := range net.currentNames() {
		if node := net.node(name); node != nil && node.IsLeader() {
			return name, node
		}
	}
	return "", nil
}
