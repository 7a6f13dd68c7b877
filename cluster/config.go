package cluster

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
)

// Config is what an operator decides about a node. Numbers that are zero get their value from
// DefaultConfig. `fencekv serve` checks that its flags fit together.
type Config struct {
	Name string // lower-case letters, digits and dashes
	Dir  string // data directory

	HTTPAddress   string // base URL on which clients and nodes reach this node, e.g. http://127.0.0.1:8700
	RaftBind      string // host:port to listen on for other nodes
	RaftAdvertise string // host:port others dial; default RaftBind

	// Issued returns the certificate and the CAs for connections between nodes, if an authority issues
	// them. Default: none, because nodes need no authority.
	Issued func() *certs.Content

	// How a node without Raft state becomes part of a cluster. At most one of the two may be set.
	// With neither, the node founds a cluster alone. Later it looks there for members that have moved.
	Expect map[string]string // name → base URL of every founding member, this one included
	Join   string            // base URL of any node of the cluster to join

	// Replica makes the node join without a vote. The cluster remembers that, so later it has no effect.
	Replica bool

	// JoinSecret returns the secret with which the node joins, and the CA of the servers that may see it.
	// Without a CA, HTTP decides. It is only called to join. With a secret, a node also joins
	// the cluster that the nodes of Expect have already. Default: none.
	JoinSecret func() (string, *certs.Pin, error)

	HTTP http.RoundTripper // for requests to other nodes' base URLs; default http.DefaultTransport

	// Keys open the data directory. A new directory is encrypted if they are set. Default: none.
	Keys *keyfile.Keys

	Backups    BackupPlan     // default: none
	StorageLow uint64         // bytes of free space below which the node counts as full; 0 for no mark
	Settings   SettingsChange // of the whole cluster, made by this node whenever it leads

	// For a store that this node founds.
	MaxSize      int64 // fsm.Settings.MaxSize; 0 for the default
	SmallNumbers bool  // tokens and revisions begin at 1 and don't jump at a restart, which is easier to read

	// FirstAccess returns the first administrator of that store, and whether access control is on. The
	// node calls it each time before it tries to found the store. Default: access control is off.
	FirstAccess func() (fsm.ChangeAccess, error)

	// CheckStored may refuse the start of a member, before its log and snapshots change. It gets their state,
	// with the entries that may not be committed. That costs a second replay. It may be nil.
	CheckStored func(*fsm.State) error

	RTT              time.Duration // unit of Raft's timeouts: heartbeat and election 50, lease 25
	SnapshotEntries  uint64        // log entries after which a small store takes a snapshot under any load
	SnapshotInterval time.Duration // how often to see whether a snapshot is due

	// OnReplayed is called once, when the node has built its state from its snapshot and log, or has
	// waited for that too long. It may be nil.
	OnReplayed func()

	Build  string       // version of the binary, shown to operators
	Logger hclog.Logger // default: none

	Parts
}

// Parts are the parts of a node that tests replace, so that real nodes run in one process on a
// simulated network, disk and clock. Start makes those that are missing.
type Parts struct {
	Identity *Identity       // default: the one in Dir
	Stores   *storage.Stores // default: those in Dir
	Port     *transport.Port // default: one on RaftBind

	Greet   func(ctx context.Context, url string, self raftfix.ServerID) (Hello, error) // default: GET url/v1/peer
	AskJoin func(ctx context.Context, url string, joiner Joiner) (Joined, error)        // default: POST url/v1/cluster/members

	FreeSpace       func() (uint64, error) // free bytes for the stores; default: those of Dir
	Elapsed         func() time.Duration   // monotonic time since a fixed point; default: since the node started
	Wall            func() time.Time       // wall clock, decides when credentials expire and where tokens begin; default time.Now
	TrailingEntries uint64                 // small log entries kept behind a snapshot for slow followers

	After func(time.Duration) <-chan time.Time // for the timers that stop while the node does not run; default time.After
}

// DefaultConfig returns the defaults of a node's settings.
func DefaultConfig() Config {
	return Config{
		RTT: 10 * time.Millisecond, SnapshotEntries: 262_144, SnapshotInterval: time.Second,
		Backups: BackupPlan{Interval: time.Hour, Keep: 24},
		Parts:   Parts{TrailingEntries: 10_240},
	}
}

func (c Config) withDefaults() Config {
	standard := DefaultConfig()
	c.RTT = cmp.Or(c.RTT, standard.RTT)
	c.SnapshotEntries = cmp.Or(c.SnapshotEntries, standard.SnapshotEntries)
	c.SnapshotInterval = cmp.Or(c.SnapshotInterval, standard.SnapshotInterval)
	c.TrailingEntries = cmp.Or(c.TrailingEntries, standard.TrailingEntries)
	c.Backups.Interval = cmp.Or(c.Backups.Interval, standard.Backups.Interval)
	c.Backups.Keep = cmp.Or(c.Backups.Keep, standard.Backups.Keep)
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Elapsed == nil {
		start := time.Now()
		c.Elapsed = func() time.Duration { return time.Since(start) }
	}
	if c.Wall == nil {
		c.Wall = time.Now
	}
	if c.JoinSecret == nil {
		c.JoinSecret = func() (string, *certs.Pin, error) { return "", nil, nil }
	}
	if c.FirstAccess == nil {
		c.FirstAccess = func() (fsm.ChangeAccess, error) { return fsm.ChangeAccess{}, nil }
	}
	if c.FreeSpace == nil {
		c.FreeSpace = func() (uint64, error) { return freeSpace(c.Dir) }
	}
	client := &http.Client{Transport: c.HTTP, Timeout: 5 * time.Second}
	if c.Greet == nil {
		c.Greet = greetHTTP(client)
	}
	if c.AskJoin == nil {
		c.AskJoin = askJoinHTTP(client, c.JoinSecret)
	}
	return c
}

// memberRecord returns the record of this node, but for Moves. The cluster learns that later.
func (c Config) memberRecord() fsm.Member {
	return fsm.Member{
		Name: c.Identity.Name, ServerID: string(c.Identity.ServerID()),
		HTTPAddress: c.HTTPAddress, RaftAddress: c.Port.Addr().String(),
		Build: c.Build, Format: fsm.KnownLevel(),
	}
}

func (c Config) heartbeat() time.Duration { return 50 * c.RTT }

// SettingsChange says which of the cluster's settings to change. Those that are nil stay
// as they are.
type SettingsChange struct {
	RequestRetentionMs, MaxRequests, History, MaxValue, MaxSize *int64
}

// Validate refuses settings that the cluster would refuse.
func (c SettingsChange) Validate() error {
	return fsm.Validate(fsm.NewCommand(fsm.Request{}, &fsm.Configure{Settings: c.apply(fsm.DefaultSettings())}))
}

// apply returns s with the change made.
func (c SettingsChange) apply(s fsm.Settings) fsm.Settings {
	for _, one := range []struct {
		setting *int64
		to      *int64
	}{
		{&s.RequestRetentionMs, c.RequestRetentionMs},
		{&s.MaxRequests, c.MaxRequests},
		{&s.History, c.History},
		{&s.MaxValue, c.MaxValue},
		{&s.MaxSize, c.MaxSize},
	} {
		if one.to != nil {
			*one.setting = *one.to
		}
	}
	return s
}
