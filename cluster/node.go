package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/discovery"
	"github.com/fencekv/fencekv/cluster/internal/duties"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/measure"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
)

// Node is one member of the cluster: a Raft server, the state machine that applies its log, and
// the duties around both. Each duty has an owner, and the methods of Node pass the work on to them.
type Node struct {
	cfg Config // complete; its Identity does not change
	log hclog.Logger

	life      *lifetime.Lifetime
	members   *roster.Membership
	peers     *roster.Peers
	store     *machine.Store
	formation *formation
	metrics   *measure.Metrics
	troubles  *trouble.Set

	// What the node does for its callers.
	succession *succession
	proposer   *proposer
	reader     *reader
	held       *heldRequests
	waiters    *waiters
	restorer   *restorer
	changes    *memberChanges
	transfers  *raftfix.Transfers
	departure  *duties.Departure

	// What it does by itself.
	leader      *leader
	commits     *duties.CommitWatch
	continuity  *duties.Continuity
	comparer    *duties.Comparer
	announcer   *discovery.Announcer
	finder      *discovery.Finder
	rivals      *discovery.Rivals
	snapshotter *machine.Snapshotter
	disk        *diskGuard
	writes      *recentWrites
	clock       *clockWatch
	clocks      *duties.Clocks
	voterURLs   *discovery.VoterURLs
	backups     *backups // nil if the node makes none
	backupRoom  backupRoom

	failOnce sync.Once
	err      error // why the node stopped by itself; set before life.Done closes
}

// newNode returns the node of cfg, which is complete. The owners come in the order in which they
// depend on each other.
func newNode(cfg Config) *Node {
	onDisk, self := cfg.Identity, *cfg.Identity
	cfg.Identity = &self
	log, heartbeat := cfg.Logger.Named("cluster"), cfg.heartbeat()
	n := &Node{cfg: cfg, log: log, life: lifetime.New()}
	life := n.life
	if cfg.After != nil {
		life.After = cfg.After
	}
	n.troubles = trouble.NewSet(life.Done)

	members := roster.NewMembership(raftfix.New(raftfix.Config{
		Self: self.ServerID(), Life: life, Stores: cfg.Stores, Port: cfg.Port,
		RTT: cfg.RTT, Heartbeat: heartbeat, TrailingEntries: cfg.TrailingEntries, Logger: cfg.Logger, Troubles: n.troubles,
	}), self.ClusterID)
	peers := roster.NewPeers(members, transport.NewPeers(cfg.Port, dialLimit), cfg.Stores.Stable, log, n.fail)
	store := machine.NewStore(n.fail, differs)
	n.members, n.peers, n.store = members, peers, store
	n.metrics = measure.New(members)
	n.metrics.AddTroubles(n.troubles)

	n.succession = &succession{members: members, calls: life.Calls, rtt: cfg.RTT}
	n.transfers = raftfix.NewTransfers(members.Raft, members.Leads)
	n.disk = &diskGuard{
		life: life, members: members, peers: peers, transfers: n.transfers, heartbeat: heartbeat, log: log,
		own: ownDisk{
			name: NameOf(members.Self), log: log, troubles: n.troubles, freeSpace: cfg.FreeSpace, mark: cfg.StorageLow,
			checkSpace: cfg.Stores.CheckSpace, checkFiles: watchFiles(cfg), alarm: make(chan struct{}, 1),
		},
	}
	n.rivals = &discovery.Rivals{
		Life: life, Members: members, Store: store, Stable: cfg.Stores.Stable, StoreAt: n.storeAt, URLs: cfg.otherURLs(),
		Log: log, Troubles: n.troubles,
	}
	n.proposer = &proposer{
		life: life, members: members, peers: peers, store: store,
		disk: n.disk, rivals: n.rivals, succession: n.succession, durations: n.metrics.Proposals,
		wall: n.stampTime, pace: new(lifetime.Pace), log: log, queue: newProposalQueue(maxPending, maxPendingBytes),
	}
	n.reader = &reader{
		life: life, members: members, peers: peers, store: store, entries: cfg.Stores.Log,
		proposer: n.proposer, succession: n.succession, rtt: cfg.RTT, forked: n.forked,
		poll: &roster.TermPoll{Life: life, Peers: peers, Self: members.Self, Late: cfg.RTT / 5},
	}
	n.held = newHeldRequests(life, n.Age, heartbeat, n.metrics)
	n.waiters = &waiters{
		members: members, store: store, proposer: n.proposer, absent: newAbsentCallers(), elapsed: cfg.Elapsed,
	}
	n.restorer = &restorer{
		dir: cfg.Dir, life: life, members: members, peers: peers, store: store, proposer: n.proposer, reader: n.reader,
		heartbeat: heartbeat, wall: cfg.Wall, log: log, keys: cfg.Keys, room: cfg.Stores.Room,
	}
	n.changes = &memberChanges{
		underWay: make(chan struct{}, 1),
		life:     life, members: members, peers: peers, store: store, proposer: n.proposer,
		transfers: n.transfers, disk: n.disk, heartbeat: heartbeat, rtt: cfg.RTT, log: log,
	}
	n.departure = &duties.Departure{
		Life: life, Members: members, Peers: peers, Store: store, Age: n.Age, LostFiles: n.disk.own.hasLostFiles, Heartbeat: heartbeat, Log: log,
	}

	n.commits = &duties.CommitWatch{
		Life: life, Members: members, Store: store, Unproven: n.proposer.unproven.Load, Heartbeat: heartbeat, Log: log,
		StartTick: func(deadline time.Time) {
			n.proposer.startCommit(deadline, &fsm.Command{Op: &fsm.Tick{}}, func(*fsm.Decision, error) {})
		},
	}
	n.metrics.Flag("fencekv_can_commit", "1 if this node leads, unless it has been failing to commit for two seconds.", n.commits.CanCommit)
	n.comparer = &duties.Comparer{
		Members: members, Peers: peers, Store: store, TryCommit: n.proposer.tryCommit, Heartbeat: heartbeat, Log: log, Troubles: n.troubles,
	}
	expirer := &duties.Expirer{
		Members: members, Peers: peers, Store: store, TryCommit: n.proposer.tryCommit,
		Wall: cfg.Wall, StampTime: n.stampTime, Log: log, Troubles: n.troubles,
	}
	n.continuity = &duties.Continuity{
		Life: life, Members: members, Peers: peers, Store: store, Witness: func() bool { return n.Age() != UnknownAge },
		Wall: cfg.Wall, Limit: heartbeat, Log: log,
	}
	n.leader = &leader{
		cfg: cfg, life: life, members: members, store: store, proposer: n.proposer, continuity: n.continuity,
		comparer: n.comparer, expirer: expirer, waiters: n.waiters, changes: n.changes, log: log, fail: n.fail,
		reach: &duties.Reach{Life: life, Members: members, Peers: peers, Commits: n.commits},
	}
	n.clocks = &duties.Clocks{
		Life: life, Members: members, Peers: peers, Wall: cfg.Wall, Elapsed: cfg.Elapsed, Log: log, Troubles: n.troubles,
		HandOver: func(to []raftfix.Server) error {
			return n.changes.transferTo(life.Ctx, n.disk.withSpace(to), raftfix.Stays)
		},
	}
	n.announcer = &discovery.Announcer{
		Life: life, Members: members, Peers: peers, Store: store, UpdateRecord: n.changes.updateRecord,
		Heartbeat: heartbeat, Log: log, Fail: n.fail, Removed: &Error{Reason: Removed}, Record: cfg.memberRecord(),
	}
	n.finder = &discovery.Finder{
		Life: life, Members: members, Peers: peers, Announcer: n.announcer, Greet: n.greet, URLs: cfg.Expect, Join: cfg.Join,
	}
	n.announcer.Contradicted = n.finder.Contradicts
	n.formation = &formation{
		cfg: cfg, life: life, members: members, log: log, troubles: n.troubles, identity: onDisk,
	}
	n.snapshotter = &machine.Snapshotter{
		Life: life, Raft: members.Raft, Stores: cfg.Stores, Store: store, Elapsed: cfg.Elapsed, Log: log, Troubles: n.troubles,
		Interval: cfg.SnapshotInterval, LeastEntries: cfg.SnapshotEntries, TrailingEntries: cfg.TrailingEntries,
		FreeSpace: cfg.FreeSpace, StorageLow: cfg.StorageLow,
	}
	n.metrics.Flag("fencekv_erase_pending", "1 while files of this node may still have values that were erased.", n.snapshotter.HoldsErased)
	n.writes = &recentWrites{elapsed: cfg.Elapsed}
	n.clock = &clockWatch{wall: cfg.Wall, elapsed: cfg.Elapsed, log: log}
	n.voterURLs = &discovery.VoterURLs{Life: life, Members: members, Store: store, Greet: n.greet}
	n.backupRoom = backupRoom{
		own: cfg.Stores.Room, nextSize: store.Backlog.NextSize,
		others: func(ctx context.Context) []storage.Usage { return askUsage(ctx, members, peers, heartbeat) },
	}
	if cfg.Backups.Dir != "" {
		n.backups = newBackups(cfg, self.Name, n.Stale, log, n.troubles)
		n.backups.room = n.backupRoom
		n.metrics.Gauge("fencekv_backup_interval_seconds", "Time between two backups (--backup-interval).", cfg.Backups.Interval.Seconds)
	}
	return n
}

// Propose commits c and returns what was decided. If this node does not lead, it passes c on to the
// leader, except for an acquire that may wait, which only the leader itself accepts.
//
// The error is an *fsm.InvalidError if nothing was proposed. Otherwise it is an *Error that says
// whether the outcome is not_applied or unknown. Propose waits no longer than patience. It tries
// again only while the leader changes, and only if c was not applied, see Hold.
func (n *Node) Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	deadline, holdFor := time.Now().Add(patience), patience/2 // the rest is for an outcome that is known
	var d fsm.Decision
	try := func() (err error) {
		d, err = n.proposer.propose(ctx, time.Until(deadline), c)
		return err
	}
	var err error
	if mayWaitForLock(c) { // its caller must take it to the next leader
		err = try()
	} else {
		err = n.held.run(ctx, holdFor, try)
	}
	if failed, ok := errors.AsType[*Error](err); ok && failed.Unknown {
		n.waiters.gaveUp(c)
	}
	return d, err
}

// StartPropose is Propose for a caller that does not wait. It needs no goroutine and no timer, and
// never tries again.
//
// It calls done exactly once, at the deadline at the latest, with a decision or with an error. That
// may happen on any goroutine, even before StartPropose returns. done must not block, because
// other calls wait for it. It must not change the decision.
func (n *Node) StartPropose(deadline time.Time, c *fsm.Command, done func(*fsm.Decision, error)) Call {
	return n.proposer.start(deadline, c, done)
}

// StartRead is Read for a caller that does not wait. It calls done like StartPropose.
func (n *Node) StartRead(deadline time.Time, done func(*fsm.State, error)) Call {
	return n.reader.start(deadline, done)
}

// Await returns the final decision on an acquire that Propose put in a queue: the lock, or
// lock_held when the wait was over. If ctx ends first, the caller has hung up. Its request keeps
// its place for a moment, in which the caller may call again. The error is an *Error with an
// unknown outcome.
func (n *Node) Await(ctx context.Context, resource, requestID string) (fsm.Decision, error) {
	return n.waiters.await(ctx, fsm.Wait{Resource: resource, RequestID: requestID})
}

// Read returns a state that includes every write acknowledged before the call. The error is an
// *Error.
func (n *Node) Read(ctx context.Context) (*fsm.State, error) {
	var state *fsm.State
	err := n.Hold(ctx, func() (err error) {
		state, err = n.reader.read(ctx)
		return err
	})
	return state, err
}

// Ready returns nil if the cluster can commit writes and this node has applied those acknowledged
// before the call. The error is an *Error.
func (n *Node) Ready(ctx context.Context) error { return n.reader.ready(ctx) }

// Watch reports the changes of keys that start with prefix, above revision after, as this node
// applies them. The node must have reached that revision: if another node returned it to the
// caller, the caller makes sure with Read. The error is watch.ErrCompacted, or that of ctx. The
// caller closes the Watcher.
func (n *Node) Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error) {
	return n.store.Changes.Watch(ctx, prefix, after)
}

// WatchListed is Watch without the keys that clients are not shown, see fsm.IsUnlisted.
func (n *Node) WatchListed(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error) {
	return n.store.Changes.WatchListed(ctx, prefix, after)
}

// Recent returns the changes of all keys after a revision and up to another, which this node must have reached. It
// returns false if they are no longer among the recent ones.
func (n *Node) Recent(after, upTo uint64) ([]*watch.Event, bool) {
	return n.store.Changes.Recent(after, upTo)
}

// Restore replaces the contents of the store with the image in r, on all nodes at once. It changes
// nothing before it has read and verified the whole image. It continues when the leader changes, as
// long as ctx allows. The error is an *fsm.InvalidError, an *Error, or one that r returned.
func (n *Node) Restore(ctx context.Context, r io.Reader, o RestoreOrder) (fsm.Decision, error) {
	return n.restorer.restore(ctx, r, o)
}

// Forecast returns what Restore would change now. It changes nothing.
func (n *Node) Forecast(ctx context.Context, r io.Reader, o RestoreOrder) (*fsm.Restoration, error) {
	return n.restorer.forecast(ctx, r, o)
}

// Join adds a node as a member without a vote. Unless it is a replica, it gets one once it has
// caught up. If a member has the same name and another instance ID, that one must be removed first. To
// join a member again changes nothing, because the first answer may have been lost.
//
// A Joiner only says where to find the node at first, because anybody who may add nodes can send
// it. The node itself announces the rest, see package discovery. The evidence log says that by has added it.
func (n *Node) Join(ctx context.Context, j Joiner, by fsm.Who) (Joined, error) {
	return n.changes.join(ctx, j, by)
}

// Remove removes a member from the cluster. Raft then sends it nothing more. So the member announces
// itself to the others, learns from the leader that it was removed, and stops. The evidence log says that
// by has removed it.
func (n *Node) Remove(ctx context.Context, name string, by fsm.Who) error {
	return n.changes.remove(ctx, name, by)
}

// Promote gives the named replica a vote. It refuses one that does not respond or is far behind, and changes
// nothing for a voter. The evidence log says that by has changed the member.
func (n *Node) Promote(ctx context.Context, name string, by fsm.Who) error {
	return n.changes.promoteReplica(ctx, name, by)
}

// Transfer transfers leadership to the named member, or to any if name is empty.
// It refuses a member that does not respond, and a transfer while another one is under way.
func (n *Node) Transfer(ctx context.Context, name string) error { return n.changes.transfer(ctx, name) }

// FinalizeUpgrade raises the cluster to the highest level that this build knows, and returns the level
// that the cluster had. Older builds cannot be members afterwards. Only the leader accepts it, and only
// if every member responds and knows that level. The evidence log says that by has raised it.
func (n *Node) FinalizeUpgrade(ctx context.Context, by fsm.Who) (before uint64, err error) {
	return n.changes.finalize(ctx, by)
}

// PrepareStop tells the other voters not to count on this node. While they have no majority without it,
// it first waits for up to limit. It does not wait if the majority is already lost, or if all nodes stop.
func (n *Node) PrepareStop(limit time.Duration) { n.departure.Await(limit) }

// HandOver transfers leadership to another voter, if this node leads and one responds. It returns when
// the others have had time to notice, and takes no longer than six of Raft's election timeouts.
func (n *Node) HandOver() {
	if err := n.changes.handOver(); err != nil {
		n.log.Warn("leadership not transferred", "error", err)
	}
}

// WhileLeads returns a context for a request to the named leader. It ends with ctx, or soon after
// another node has become the leader.
func (n *Node) WhileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc) {
	return n.succession.whileLeads(ctx, leader)
}

// ForwardedHTTP returns a listener for the HTTP requests that other members forward to this node. Its
// connections have a method Member, which returns the server ID of that member.
func (n *Node) ForwardedHTTP() net.Listener { return n.cfg.Port.HTTP() }

// DialHTTP connects to the named member's ForwardedHTTP.
func (n *Node) DialHTTP(ctx context.Context, name string) (net.Conn, error) {
	s, ok := n.members.Named(name)
	if !ok {
		return nil, &Error{Reason: NoSuchMember}
	}
	return n.cfg.Port.DialHTTP(ctx, s.ID, n.peers.Address(s), dialLimit)
}

// ClusterID returns the ID of the node's cluster. It is empty until the node has one.
func (n *Node) ClusterID() string { return n.members.ClusterID() }
