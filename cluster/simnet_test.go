package cluster_test

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"slices"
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
)

var simLogged = flag.Bool("sim.log", false, "print what the nodes of a simulation log")

// simNet runs three real nodes in one process, with a simulated network and clock. They use the
// real transport. Their stores survive a crash, like disks on which every write was synced.
type simNet struct {
	log   hclog.Logger // of all nodes
	t     *testing.T
	names []string

	mu     sync.Mutex
	links  map[[2]string]simLink                            // faults by sender and receiver
	healed chan struct{}                                    // closed and replaced by heal
	rule   func(simMessage) (hold time.Duration, lost bool) // set by a story, applies in addition to links; nil for none
	slow   time.Duration                                    // maximum delay of a message
	rng    *rand.Rand
	nodes  map[string]*simNode
	conns  map[*simConn]bool
	dials  int

	refusing  map[[2]string]bool // by dialer and port, see refuse
	holds     []*simHold
	heldKinds map[simKind]int // how many packets were held back

	invariants atomic.Pointer[raftInvariants] // nil if they are not checked

	oldHellos atomic.Bool // hellos come without a level, like those of a build of level 1
}

// simLink is the fault of one direction between two nodes.
type simLink struct {
	lost     bool          // nothing arrives
	reported bool          // the sender gets an error
	slow     time.Duration // maximum additional delay
}

type simNode struct {
	name     string
	identity *cluster.Identity
	stores   *storage.Stores
	port     *simPort
	node     *cluster.Node // nil while crashed
	die      context.CancelFunc
	join     bool          // it replaces a removed member
	replica  bool          // it joins without a vote
	free     uint64        // free bytes on its disk
	ahead    time.Duration // of its wall clock
}

// simMessage is a request or an answer, either Raft's own or of a call between nodes.
type simMessage struct {
	from, to     string
	raft, answer bool
	kind         simKind
}

var (
	errCut   = errors.New("network cut")
	errBroke = errors.New("connection broke after a silence")
)

// Snapshots are frequent, so that even short runs have some.
const (
	simSnapshotEntries  = 64
	simSnapshotInterval = 5 * time.Second
)

// newSimNet starts the nodes. Those whose names begin with "r" join as replicas.
func newSimNet(t *testing.T, seed uint64, names ...string) *simNet {
	net := &simNet{
		t: t, names: names, links: map[[2]string]simLink{}, healed: make(chan struct{}), nodes: map[string]*simNode{},
		conns: map[*simConn]bool{}, rng: rand.New(rand.NewPCG(seed, 1)), slow: 2 * time.Millisecond,
		heldKinds: map[simKind]int{}, refusing: map[[2]string]bool{},
	}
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
	sim, log := net.nodes[name], raft.NewInmemStore()
	sim.identity = cluster.NewIdentity(name)
	sim.stores = &storage.Stores{Log: &simLog{InmemStore: log, net: net, owner: name}, Stable: &simStable{values: map[string][]byte{}}, Snapshots: &simSnapshots{}}
}

func (net *simNet) start(name string) {
	sim := net.nodes[name]
	expect := map[string]string{}
	for _, n := range net.names {
		if !net.nodes[n].replica {
			expect[n] = n
		}
	}
	join := ""
	if sim.join {
		expect, join = nil, "the leader"
	}
	life, die := context.WithCancel(context.Background())
	listener := newSimPort(net.place(name))
	port, err := transport.Listen(transport.Config{
		Listener: listener, Dial: net.dial(life, name), Self: sim.identity.ServerID(), Key: sim.identity.PrivateKey(),
	})
	if err != nil {
		net.t.Fatal(err)
	}
	history, retention := int64(64), int64(3_600_000)
	node, err := cluster.Start(cluster.Config{
		Name: name, HTTPAddress: "http://" + name, Build: "sim", Expect: expect, Join: join, Replica: sim.replica, StorageLow: simStorageLow,
		Settings:        cluster.SettingsChange{History: &history, RequestRetentionMs: &retention},
		SnapshotEntries: simSnapshotEntries, SnapshotInterval: simSnapshotInterval, Logger: net.log.Named(name),
		Parts: cluster.Parts{
			Identity: sim.identity, Stores: sim.stores, Port: port, Greet: net.greet(name), AskJoin: net.askJoin(name),
			FreeSpace:       func() (uint64, error) { net.mu.Lock(); defer net.mu.Unlock(); return sim.free, nil },
			Wall:            func() time.Time { net.mu.Lock(); defer net.mu.Unlock(); return time.Now().Add(sim.ahead) },
			TrailingEntries: 16,
		},
	})
	if err != nil {
		net.t.Fatalf("start %s: %v", name, err)
	}
	net.mu.Lock()
	defer net.mu.Unlock()
	sim.node, sim.port, sim.die = node, listener, die
}

// crash stops a node without letting it say goodbye to the others.
func (net *simNet) crash(name string) {
	net.mu.Lock()
	sim := net.nodes[name]
	node := sim.node
	sim.node = nil
	net.mu.Unlock()
	if node == nil {
		return
	}
	sim.die()
	net.hangUp(name)
	node.Fail(errors.New("crashed"))
	if err := node.Close(context.Background()); err != nil {
		net.t.Errorf("close %s: %v", name, err)
	}
}

func (net *simNet) close() {
	net.heal()
	for _, name := range net.names {
		net.crash(name)
	}
	time.Sleep(5 * time.Second) // lets raft's last timers run out inside the bubble
}

func (net *simNet) node(name string) *cluster.Node {
	net.mu.Lock()
	defer net.mu.Unlock()
	if sim := net.nodes[name]; sim != nil && sim.node != nil {
		return sim.node
	}
	return nil
}

func (net *simNet) place(name string) int { return slices.Index(net.names, name) }

func (net *simNet) address(name string) string {
	return simAddress(net.place(name), simPeerPort).String()
}

// currentNames is names for the goroutines of nodes. A story may add or move machines while they run.
func (net *simNet) currentNames() []string {
	net.mu.Lock()
	defer net.mu.Unlock()
	return net.names
}

func (net *simNet) nameAt(address string) string {
	for i, name := range net.currentNames() {
		if strings.HasPrefix(address, simAddress(i, simPeerPort).String()) {
			return name
		}
	}
	return "" // no node has this address
}

// isolate cuts a node off in both directions. Senders get errors.
func (net *simNet) isolate(name string) { net.cutOff(name, simLink{lost: true, reported: true}) }

// silence cuts a node off like a firewall that drops packets. Senders get no errors, and wait until
// they time out.
func (net *simNet) silence(name string) { net.cutOff(name, simLink{lost: true}) }

func (net *simNet) cutOff(name string, fault simLink) {
	for _, other := range net.names {
		if other != name {
			net.setLink(name, other, fault)
			net.setLink(other, name, fault)
		}
	}
}

// setLink sets the fault of one direction between two nodes.
func (net *simNet) setLink(from, to string, fault simLink) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.links[[2]string{from, to}] = fault
	if fault.reported {
		for conn := range net.conns {
			if conn.out.from == from && conn.out.to == to {
				conn.sever()
			}
		}
	}
}

func (net *simNet) heal() {
	net.mu.Lock()
	defer net.mu.Unlock()
	clear(net.links)
	close(net.healed)
	net.healed = make(chan struct{})
	net.resume()
}

// setRule sets the rule of a story, which decides about each message.
func (net *simNet) setRule(rule func(simMessage) (time.Duration, bool)) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.rule = rule
}

// decideDelivery decides what happens to a message. Callers hold mu.
func (net *simNet) decideDelivery(m simMessage) (delay time.Duration, lost, reported bool) {
	link := net.links[[2]string{m.from, m.to}]
	delay = time.Duration(net.rng.Int64N(int64(net.slow+link.slow) + 1))
	if net.rule != nil {
		hold, loses := net.rule(m)
		return delay + hold, link.lost || loses, link.reported
	}
	return delay, link.lost, link.reported
}

// deliver waits until a message has arrived. It is for messages outside of connections.
func (net *simNet) deliver(ctx context.Context, m simMessage) error {
	net.mu.Lock()
	delay, lost, reported := net.decideDelivery(m)
	healed := net.healed
	net.mu.Unlock()
	if reported {
		return errCut
	}
	arrival := time.After(delay)
	if lost {
		arrival = nil
	} else {
		healed = nil
	}
	select {
	case <-arrival:
		return nil
	case <-healed:
		return errBroke
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (net *simNet) greet(from string) func(context.Context, string, raft.ServerID) (cluster.Hello, error) {
	return func(ctx context.Context, url string, self raft.ServerID) (cluster.Hello, error) {
		to := strings.TrimPrefix(url, "http://")
		node := net.node(to)
		if err := errors.Join(net.deliver(ctx, simMessage{from: from, to: to}), net.deliver(ctx, simMessage{from: to, to: from, answer: true})); err != nil || node == nil {
			return cluster.Hello{}, errCut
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
		for _, to := range net.currentNames() {
			node := net.node(to)
			if node == nil || !node.IsLeader() {
				continue
			}
			if err := net.deliver(ctx, simMessage{from: from, to: to}); err != nil {
				return cluster.Joined{}, err
			}
			joined, err := node.Join(ctx, joiner, operator)
			return joined, errors.Join(err, net.deliver(ctx, simMessage{from: to, to: from, answer: true}))
		}
		return cluster.Joined{}, errCut
	}
}
