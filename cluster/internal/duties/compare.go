// Package duties has the checks that a leader makes by itself: that it can commit, that tokens never repeat, that
// the replicas agree, and that expired credentials are removed. It also decides when a voter may stop.
package duties

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	auditEntries = 10_000      // entries after which an audit is due
	auditAge     = time.Minute // time after which one is due if there was any entry
)

// Comparer compares the replicas. All apply the same entries, so all hold the same, unless one has
// a bug or a memory error.
//
// An audit is an entry in the log at which each replica notes a checksum of all its decisions.
// Before the next audit, the leader asks the voters for their checksums and puts that of the
// majority into the entry. A replica that finds another one there stops.
type Comparer struct {
	Members   *roster.Membership
	Peers     *roster.Peers
	Store     *machine.Store
	TryCommit func(c *fsm.Command) bool
	Heartbeat time.Duration
	Log       hclog.Logger
	Troubles  *trouble.Set
}

// AuditDue reports whether the next audit is due. The last one was so long ago.
func AuditDue(head *fsm.Head, ago time.Duration) bool {
	behind := head.Index - head.Audit.Index
	return behind >= auditEntries || behind > 0 && ago >= auditAge
}

// Audit commits the next audit, and reports whether it did.
func (a *Comparer) Audit(ctx context.Context) bool {
	last := a.Store.Head.Load().Audit
	op := &fsm.Audit{}
	if last.Index != 0 {
		sum, agreed := a.majoritySum(ctx, last)
		if !agreed {
			return false
		}
		op.Index, op.Sum = last.Index, sum
	}
	return a.TryCommit(fsm.NewCommand(fsm.Request{}, op))
}

// majoritySum returns the checksum that a majority of the voters noted at the last audit. Without
// a majority there is none: if two replicas differ, nobody knows which of them is right.
func (a *Comparer) majoritySum(ctx context.Context, last fsm.AuditedSum) (sum [32]byte, agreed bool) {
	voters := a.Members.Voters()
	answers := roster.AskAll(voters, func(v raftfix.Server) fsm.AuditedSum {
		if v.ID == a.Members.Self {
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
			a.Troubles.End(trouble.Differ, "")
			return noted.Sum, true
		}
	}
	if len(count) > 1 {
		a.Troubles.Report(a.Log, trouble.Differ, "", "audit", last.Index, "after", last.From)
	}
	return sum, false
}

// sumOf asks another voter for the checksum it noted last. It is zero if there is no answer.
func (a *Comparer) sumOf(ctx context.Context, v raftfix.Server) fsm.AuditedSum {
	ctx, cancel := context.WithTimeout(ctx, a.Heartbeat)
	defer cancel()
	reply, err := a.Peers.Call(ctx, v, roster.MethodAudit, nil)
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

// Serve answers sumOf.
func (a *Comparer) Serve() []byte {
	last := a.Store.Head.Load().Audit
	var e codec.Encoder
	e.Uint(last.Index)
	e.Sum(last.Sum)
	return e.Bytes
}
