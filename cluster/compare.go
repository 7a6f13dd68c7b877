package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

const (
	auditEntries = 10_000      // entries after which an audit is due
	auditAge     = time.Minute // time after which one is due if there was any entry
)

// comparer compares the replicas. All apply the same entries, so all hold the same, unless one has
// a bug or a memory error.
//
// An audit is an entry in the log at which each replica notes a checksum of all its decisions.
// Before the next audit, the leader asks the voters for their checksums and puts that of the
// majority into the entry. A replica that finds another one there stops.
type comparer struct {
	members   *membership
	peers     *peers
	store     *store
	proposer  *proposer
	heartbeat time.Duration
	log       hclog.Logger
}

// DiffersError means that this replica applied something differently than most.
type DiffersError struct {
	From, To uint64 // the entries among which it did, the first excluded
}

// Error names the range and the way back.
func (e *DiffersError) Error() string {
	return fmt.Sprintf("the state of this node differs from that of most: it applied one of the entries %d to %d differently; %s", e.From+1, e.To, storage.RejoinAdvice)
}

// auditDue reports whether the next audit is due. The last one was so long ago.
func auditDue(head *fsm.Head, ago time.Duration) bool {
	behind := head.Index - head.Audit.Index
	return behind >= auditEntries || behind > 0 && ago >= auditAge
}

// audit commits the next audit, and reports whether it did.
func (a *comparer) audit(ctx context.Context) bool {
	last := a.store.head.Load().Audit
	op := &fsm.Audit{}
	if last.Index != 0 {
		sum, agreed := a.majoritySum(ctx, last)
		if !agreed {
			return false
		}
		op.Index, op.Sum = last.Index, sum
	}
	return a.proposer.tryCommit(a.heartbeat, fsm.NewCommand(fsm.Request{}, op))
}

// majoritySum returns the checksum that a majority of the voters noted at the last audit. Without
// a majority there is none: if two replicas differ, nobody knows which of them is right.
func (a *comparer) majoritySum(ctx context.Context, last fsm.AuditedSum) (sum [32]byte, agreed bool) {
	voters := a.members.voters()
	answers := askAll(voters, func(v raft.Server) fsm.AuditedSum {
		if v.ID == a.members.self {
			return last
		}
		return a.sumOf(ctx, v)
	})
	count := make(map[[32]byte]int)
	for _, noted := range answers {
		if noted.Index != last.Index {
			continue
		}
		if count[noted.Sum]++; count[noted.Sum] > len(voters)/2 {
			return noted.Sum, true
		}
	}
	if len(count) > 1 {
		a.log.Error("replicas differ, and no majority agrees", "audit", last.Index, "after", last.From)
	}
	return sum, false
}

// sumOf asks another voter for the checksum it noted last. It is zero if there is no answer.
func (a *comparer) sumOf(ctx context.Context, v raft.Server) fsm.AuditedSum {
	ctx, cancel := context.WithTimeout(ctx, a.heartbeat)
	defer cancel()
	reply, err := a.peers.call(ctx, v, methodAudit, nil)
	if err != nil {
		return fsm.AuditedSum{}
	}
	d := codec.NewDecoder(reply)
	noted := fsm.AuditedSum{Index: d.Uint(), Sum: d.Sum()}
	if d.Close() != nil {
		return fsm.AuditedSum{}
	}
	return noted
}

// serve answers sumOf.
func (a *comparer) serve() []byte {
	last := a.store.head.Load().Audit
	var e codec.Encoder
	e.Uint(last.Index)
	e.Sum(last.Sum)
	return e.Bytes
}
