package httpapi_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// fakeStartMs is the wall time when the clock of a fakeNode is zero.
const fakeStartMs = 1_764_000_000_000

// fakeNode is a cluster of one node in memory. It applies each command to a real State at once.
// Its clock moves only when a test calls pass.
type fakeNode struct {
	name string
	url  string // advertised

	mu         sync.Mutex
	changed    chan struct{} // closed with each change
	state      *fsm.State
	hub        *watch.Hub
	index      uint64
	clockMs    int64
	wallOffset time.Duration // by which the wall clock is wrong
	taken      atomic.Int64  // calls of Stale
	readFailed atomic.Bool   // Read has returned err
	leader     cluster.Peer  // zero: unknown
	through    *fakeNode     // the leader, where commands can be carried to it
	reach      string        // host:port at which the leader accepts forwarded requests
	dial       dialFunc      // connects to reach
	err        error         // returned by Propose, Read, restores and changes of members
	away       bool          // Read waits for the leader
	lag        *fsm.State    // what Stale returns until Read has caught up; nil if it has
	age        time.Duration
	backups    *cluster.BackupStatus
	protection cluster.BackupProtection
	asked      []string      // changes of members
	hold       chan struct{} // if not nil, changes of members wait until it is closed
	pending    []func()      // see beforeNext
}

// beforeNext runs act right before the next command is applied. Each further call is for the
// command after that.
func (n *fakeNode) beforeNext(act func()) { n.pending = append(n.pending, act) }

// do applies an operation without HTTP.
func (n *fakeNode) do(t *testing.T, op fsm.Op) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if d := n.apply(fsm.NewCommand(fsm.Request{}, op)); d.Outcome != fsm.OutcomeApplied {
		t.Errorf("%T: %+v", op, d)
	}
}

func newFakeNode(name, url string) *fakeNode {
	n := &fakeNode{name: name, url: url, changed: make(chan struct{}), state: fsm.New(), clockMs: 1_000}
	n.leader = cluster.Peer{Name: name, HTTPAddress: url}
	n.dial = new(net.Dialer).DialContext
	n.keep(0)
	return n
}

func (*fakeNode) Metrics() []prometheus.Collector { return nil }

func (n *fakeNode) Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	if err := fsm.Validate(c); err != nil {
		return fsm.Decision{}, err
	}
	leads := n.IsLeader()
	if len(n.pending) > 0 {
		act := n.pending[0]
		n.pending = n.pending[1:]
		act()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return fsm.Decision{}, &cluster.Error{Reason: cluster.Lost, Unknown: true, Err: ctx.Err()}
	case n.err != nil:
		return fsm.Decision{}, n.err
	case leads:
		return n.apply(c), nil
	case n.through != nil && n.through.IsLeader():
		return n.through.Propose(ctx, patience, c)
	}
	return fsm.Decision{}, &cluster.Error{Reason: cluster.NoLeader, RetryAfter: time.Second}
}

// fakeCall runs one of the fakeNode's blocking methods.
type fakeCall context.CancelFunc

func (c fakeCall) Withdraw(error) { c() }

func startFakeCall(deadline time.Time, run func(context.Context)) cluster.Call {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	go func() {
		defer cancel()
		run(ctx)
	}()
	return fakeCall(cancel)
}

func (n *fakeNode) StartPropose(deadline time.Time, c *fsm.Command, done func(*fsm.Decision, error)) cluster.Call {
	return startFakeCall(deadline, func(ctx context.Context) {
		if d, err := n.Propose(ctx, time.Until(deadline), c); err != nil {
			done(nil, err)
		} else {
			done(&d, nil)
		}
	})
}

func (n *fakeNode) StartRead(deadline time.Time, done func(*fsm.State, error)) cluster.Call {
	return startFakeCall(deadline, func(ctx context.Context) { done(n.Read(ctx)) })
}

func (n *fakeNode) apply(c *fsm.Command) fsm.Decision {
	n.index++
	c.Stamp = fsm.Stamp{Term: 1, ClockMs: n.clockMs, WallMs: fakeStartMs + n.clockMs + n.wallOffset.Milliseconds()}
	b := n.state.Begin()
	d := b.Apply(fsm.Position{Index: n.index, Term: 1}, c)
	n.state = b.State()
	close(n.changed)
	n.changed = make(chan struct{})
	if d.Code == fsm.Restored {
		n.hub.Reset(d.Revision, watch.ErrRestored)
	}
	var events []*watch.Event
	if changes := b.Changes(); len(changes) > 0 {
		events = append(events, watch.NewEvent(changes))
	}
	n.hub.Publish(events, n.state.Revision())
	if d.Code == fsm.AccessChanged {
		n.hub.Wake()
	}
	return d
}

// pass moves the clock, so that leases and waits can end.
func (n *fakeNode) pass(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clockMs += d.Milliseconds()
	n.apply(&fsm.Command{Op: &fsm.Tick{}})
}

func (n *fakeNode) Await(ctx context.Context, resource, requestID string) (fsm.Decision, error) {
	for {
		n.mu.Lock()
		state, changed := n.state, n.changed
		n.mu.Unlock()
		if state.Waiter(resource, requestID) == nil {
			return state.WaitResult(fsm.Wait{Resource: resource, RequestID: requestID}), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			n.mu.Lock()
			defer n.mu.Unlock()
			n.apply(fsm.NewCommand(fsm.Request{ID: requestID}, &fsm.Withdraw{Resource: resource}))
			return fsm.Decision{}, &cluster.Error{Reason: cluster.TimedOut, Unknown: true, Err: ctx.Err()}
		}
	}
}

func (n *fakeNode) Read(ctx context.Context) (*fsm.State, error) {
	if n.away {
		<-ctx.Done()
		return nil, &cluster.Error{Reason: cluster.TimedOut, Err: ctx.Err()}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err == nil {
		n.lag = nil
	} else {
		n.readFailed.Store(true)
	}
	return n.state, n.err
}

func (n *fakeNode) Ready(ctx context.Context) error {
	_, err := n.Read(ctx)
	return err
}

func (n *fakeNode) Stale() (*fsm.State, time.Duration) {
	n.taken.Add(1)
	return n.own()
}

func (n *fakeNode) own() (*fsm.State, time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lag != nil {
		return n.lag, n.age
	}
	return n.state, n.age
}

func (n *fakeNode) HasSchema(key string) bool {
	state, _ := n.own()
	return state.Schema(key) != nil || state.TreesOf(key) != nil
}

func (n *fakeNode) Access() *fsm.Access {
	state, _ := n.own()
	return fsm.AccessOf(state)
}

func (n *fakeNode) Age() time.Duration {
	_, age := n.own()
	return age
}

// keep sets how many events a watch can get from memory.
func (n *fakeNode) keep(events int) {
	state := func() *fsm.State { state, _ := n.own(); return state }
	n.hub = watch.NewHub(watch.Config{State: state, MaxEvents: events})
}

func (n *fakeNode) Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error) {
	return n.hub.Watch(ctx, prefix, after)
}

func (n *fakeNode) Recent(after, upTo uint64) ([]*watch.Event, bool) {
	return n.hub.Recent(after, upTo)
}

func (n *fakeNode) WatchListed(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error) {
	return n.hub.WatchListed(ctx, prefix, after)
}

func (n *fakeNode) Settings() fsm.Settings {
	state, _ := n.own()
	return state.Settings()
}

func (n *fakeNode) RequestWindow() time.Duration {
	return time.Duration(n.Settings().RequestRetentionMs) * time.Millisecond
}

func (n *fakeNode) Leader() (cluster.Peer, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader, n.leader.Name != ""
}

// WhileLeads implements httpapi.Node.
func (n *fakeNode) WhileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for ctx.Err() == nil {
			n.mu.Lock()
			changed, leads := n.changed, n.leader.Name == leader
			n.mu.Unlock()
			if !leads {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}()
	return ctx, cancel
}

func (n *fakeNode) DialHTTP(ctx context.Context, _ string) (net.Conn, error) {
	return n.dial(ctx, "tcp", n.reach)
}

func (n *fakeNode) IsLeader() bool {
	leader, known := n.Leader()
	return known && leader.Name == n.name
}

func (n *fakeNode) follow(leader cluster.Peer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader = leader
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *fakeNode) failWith(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err = err
}

func (n *fakeNode) Status() cluster.Status {
	leader, _ := n.Leader()
	n.mu.Lock()
	defer n.mu.Unlock()
	return cluster.Status{Name: n.name, ServerID: n.name + "-1", ClusterID: "c1", Role: "leader", Build: "test", Term: 1, Leader: leader}
}

func (n *fakeNode) Members() []cluster.MemberStatus {
	return []cluster.MemberStatus{{Name: n.name, ServerID: n.name + "-1", HTTPAddress: n.url, Voter: true, Leader: n.IsLeader()}}
}

func (n *fakeNode) VoterURLs() []string { return []string{"http://voter.example:8700"} }

func (n *fakeNode) Join(ctx context.Context, j cluster.Joiner, _ fsm.Who) (cluster.Joined, error) {
	return cluster.Joined{ClusterID: "c1", Servers: []string{n.name + "-1"}, Again: j.Name == n.name}, n.ask(ctx, "join "+j.Name)
}

func (n *fakeNode) Remove(ctx context.Context, name string, _ fsm.Who) error {
	return n.ask(ctx, "remove "+name)
}

func (n *fakeNode) Promote(ctx context.Context, name string, _ fsm.Who) error {
	return n.ask(ctx, "promote "+name)
}

func (n *fakeNode) Transfer(ctx context.Context, name string) error {
	return n.ask(ctx, "transfer "+name)
}

func (n *fakeNode) FinalizeUpgrade(ctx context.Context, _ fsm.Who) (uint64, error) {
	return fsm.Level1, n.ask(ctx, "finalize")
}

func (n *fakeNode) ask(ctx context.Context, what string) error {
	if n.hold != nil {
		<-n.hold
	}
	if ctx.Err() != nil {
		return &cluster.Error{Reason: cluster.Lost, Unknown: true, Err: ctx.Err()}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err == nil {
		n.asked = append(n.asked, what)
	}
	return n.err
}

func (n *fakeNode) Hello() cluster.Hello {
	return cluster.Hello{Name: n.name, ServerID: n.name + "-1", ClusterID: "c1", HTTPAddress: n.url}
}

func (n *fakeNode) Restore(_ context.Context, r io.Reader, o cluster.RestoreOrder) (fsm.Decision, error) {
	image, err := n.image(r)
	if err != nil {
		return fsm.Decision{}, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.apply(fsm.NewCommand(fsm.Request{}, &fsm.Stage{Upload: o.Request.ID, Data: []byte("image")}))
	op := &fsm.Restore{Upload: o.Request.ID, Parts: 1, Least: (o.MinEpoch + 1) * fsm.EpochSize, Access: o.Access, Image: image}
	return n.apply(fsm.NewCommand(o.Request, op)), nil
}

func (n *fakeNode) Forecast(_ context.Context, r io.Reader, o cluster.RestoreOrder) (*fsm.Restoration, error) {
	image, err := n.image(r)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	after, facts := n.state.Restored(image, (o.MinEpoch+1)*fsm.EpochSize, o.Access, fsm.Enforcement{})
	o.Previewer.Preview(n.state, after)
	return facts, nil
}

func (n *fakeNode) image(r io.Reader) (*fsm.State, error) {
	file, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if n.err != nil {
		return nil, n.err
	}
	image, _, err := snapshot.Read(bytes.NewReader(file), n.state.ImageLimit())
	if errors.Is(err, snapshot.ErrNewer) {
		return nil, &cluster.Error{Reason: cluster.NewerImage, Err: err}
	}
	if err != nil {
		return nil, &cluster.Error{Reason: cluster.BadImage, Err: err}
	}
	return image, nil
}

func (n *fakeNode) BackupStatus() *cluster.BackupStatus { return n.backups }

func (n *fakeNode) CheckDownload(_ context.Context, _ *fsm.State, disk string) error {
	if disk == "tight" {
		return &cluster.Error{Reason: cluster.StorageLow}
	}
	return nil
}

func (n *fakeNode) BackupProtection() cluster.BackupProtection { return n.protection }
