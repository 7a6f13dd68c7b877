package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/records"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
)

// Reason says why a node could not do what it was asked.
type Reason string

// The reasons.
const (
	NoLeader     Reason = "no_leader"      // no leader is known, or this node does not lead
	NotReady     Reason = "not_ready"      // starting, stopping, or not yet caught up
	Overloaded   Reason = "overloaded"     // the queue of proposals is full
	Removed      Reason = "removed"        // this node is no member any more
	Lost         Reason = "lost"           // leadership or the node was lost while the command was under way
	TimedOut     Reason = "timed_out"      // the caller's time ended first
	NoSuchMember Reason = "no_such_member" // no member has this name
	Conflict     Reason = "conflict"       // the current members do not allow the change
	BadImage     Reason = "bad_image"      // the file is damaged, or not an image
	NewerImage   Reason = "newer_image"    // a later build wrote the image
	LargeImage   Reason = "large_image"    // the image unpacks to more than the store may hold
	StorageLow   Reason = "storage_low"    // too few voters have free space for the store to grow

	Unauthenticated Reason = "unauthenticated" // the join secret is not valid, or not any more
	Forbidden       Reason = "forbidden"       // the join secret is for another node
)

// Error is returned by Node's methods when they have no decision. If Unknown is set, the command may
// be committed, now or later. Otherwise nothing was changed, and nothing will be.
type Error struct {
	Reason     Reason
	Unknown    bool
	RetryAfter time.Duration // how long to wait before trying again; 0 if unknown
	Err        error         // the cause; nil if Reason says everything
}

// Error returns the reason and the cause.
func (e *Error) Error() string {
	if e.Err == nil {
		return string(e.Reason)
	}
	return string(e.Reason) + ": " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Peer is a node as others reach it.
type Peer struct {
	Name        string
	HTTPAddress string // base URL, e.g. http://127.0.0.1:8700
}

// Status is what one node knows of itself.
type Status struct {
	Name         string
	ServerID     string // Raft server ID: name, "-", instance ID
	ClusterID    string
	Role         string // leader, follower, replica, candidate or shutdown
	Build        string // version of the binary
	Term         uint64
	AppliedIndex uint64
	CommitIndex  uint64
	LastContact  time.Duration // since the leader was last heard; 0 on the leader
	Leader       Peer          // zero if none is known
	FreeSpace    uint64        // bytes free for the data directory; 0 if nobody watches them
	StorageLow   bool          // they are below the low-water mark, or the disk has no space for the log
	StorageMark  uint64        // that mark, in bytes
	RecentWrites LogWrites
	ClockSteps   ClockSteps
	FoundsAlone  bool   // without its data, the node would found a new cluster by itself
	EncryptedTo  string // public key of the key that opens the data directory; empty for a plain one

	// Since the process started.
	AppliedBytes     int64 // of all log entries that the node has applied
	SnapshotFailures uint64
}

// MemberStatus is one server of the newest configuration.
type MemberStatus struct {
	Name        string
	ServerID    string
	HTTPAddress string // base URL; empty until the member is on record
	RaftAddress string // host:port
	Build       string
	Voter       bool
	Leader      bool
	KnownLevel  uint64 // of its build; 0 until the member has announced itself
	Replica     bool   // it gets no vote until it is promoted
}

// Joiner is a node that asks to become a member.
type Joiner struct {
	Name        string `json:"name"`
	ServerID    string `json:"serverId"`
	RaftAddress string `json:"raftAddress"`

	// Replica asks for no vote.
	Replica bool `json:"replica,omitempty"`

	// JoinSecret is the ID of the secret with which the node joins. It is empty if the caller may add
	// nodes anyway. Only the node that checked the secret sets it.
	JoinSecret string `json:"-"`

	// KnownLevel is that of the node's build. With 0 it is not checked.
	KnownLevel uint64 `json:"-"`
}

// HeaderKnownLevel carries Joiner.KnownLevel over HTTP.
const HeaderKnownLevel = "Known-Level"

// SpentSecret is the JoinSecret of a node that asks again because it got no answer. No secret has this
// ID. So the node may only join if its record is still there when the log decides.
const SpentSecret = "spent secret"

// Joined is the answer to a Joiner.
type Joined struct {
	ClusterID string   `json:"clusterId"`
	Servers   []string `json:"servers"` // Raft server IDs of the configuration
	Again     bool     `json:"-"`       // the node was a member already, so nothing has changed
}

// Hello says who a node is. Anybody may ask for it, and gets what For returns.
type Hello struct {
	Name        string   `json:"name"`
	ServerID    string   `json:"serverId,omitempty"`
	ClusterID   string   `json:"clusterId,omitempty"`
	HTTPAddress string   `json:"-"`
	RaftAddress string   `json:"raftAddress,omitempty"`
	Build       string   `json:"-"`
	Format      uint64   `json:"-"`
	KnownLevel  uint64   `json:"knownLevel,omitempty"` // see Level
	Servers     []string `json:"servers,omitempty"`    // Raft server IDs of its newest configuration
	Fresh       bool     `json:"fresh"`                // it has no state and belongs to no cluster yet
	Unlisted    bool     `json:"unlisted,omitempty"`   // it belongs to a cluster, and the asker does not
	Replica     bool     `json:"replica,omitempty"`    // it is fresh, and wants to join as a replica

	// Store is the ID of its store, from the header that even strangers get. Only Parts.Greet sets it.
	Store string `json:"-"`
}

// Level returns the highest level that the node knows. It is the lowest one if the node doesn't say, as to a stranger.
func (h Hello) Level() uint64 { return max(h.KnownLevel, fsm.Level1) }

// For returns the answer to somebody who claims a server ID. A member tells strangers only its name. A
// node that knows no members yet must say who it is, so that a cluster can form.
func (h Hello) For(asker string) Hello {
	if len(h.Servers) > 0 && !slices.Contains(h.Servers, asker) {
		return Hello{Name: h.Name, Unlisted: true}
	}
	return h
}

// noLeader is the error of a request that this node cannot serve because it does not lead.
func noLeader(m *roster.Membership) *Error {
	if m.Running() == nil {
		return &Error{Reason: NotReady, RetryAfter: time.Second}
	}
	return &Error{Reason: NoLeader, RetryAfter: time.Second}
}

// Call is a write or a read that is under way.
type Call interface {
	// Withdraw ends the call at once, unless it has its answer already. The callback gets an *Error
	// that wraps reason. It may run before Withdraw returns.
	Withdraw(reason error)
}

// DiffersError means that this replica applied something differently than most.
type DiffersError struct {
	From, To uint64 // the entries among which it did, the first excluded
}

// Error names the range and the way back.
func (e *DiffersError) Error() string {
	return fmt.Sprintf("the state of this node differs from that of most: it applied one of the entries %d to %d differently; %s", e.From+1, e.To, storage.RejoinAdvice)
}

func differs(from, to uint64) error { return &DiffersError{From: from, To: to} }

// ErrCopied means that another process runs as this node.
var ErrCopied = records.ErrCopied
