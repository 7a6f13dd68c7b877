package cluster

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// A node is ready while the cluster can commit writes. That the leader still leads does not prove
// it: heartbeats and terms are answered from memory, even while the disks of a majority hang. Only
// a commit proves it.
//
// With traffic the proof is free, because every write is a commit. Without traffic, the leader
// commits a tick if somebody asks and its last commit is older than proofAge. So an idle cluster
// writes at most one small entry in that time, however often it is probed. In return, a cluster
// that can no longer commit is noticed within proofAge and proofLimit.
const (
	proofAge   = 5 * time.Second
	proofLimit = 2 * time.Second // for the tick to be committed
)

// ready does what Node.Ready promises.
func (r *reader) ready(ctx context.Context) error {
	return r.catchUp(ctx, roster.MethodReady, r.checkCommits)
}

// checkCommits returns nil on a leader that has committed something recently, or does so now.
func (r *reader) checkCommits(ctx context.Context) error {
	if err := checkStanding(r.proposer.rivals); err != nil {
		return err
	}
	if !r.committedRecently() {
		if err := r.commits.Join(ctx); err != nil {
			return err
		}
	}
	return r.checkLeads(ctx)
}

func (r *reader) committedRecently() bool {
	lead := r.members.Lead.Load()
	return lead != nil && lead.SinceCommit() < proofAge
}

// commitTick commits a tick, unless there was another commit since the caller asked for one.
func (r *reader) commitTick() error {
	if r.committedRecently() {
		return nil
	}
	_, err := r.proposer.commit(r.life.Ctx, proofLimit, &fsm.Command{Op: &fsm.Tick{}})
	return err
}
