package rollouts

import (
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Query asks for the status of one prefix.
type Query struct {
	Prefix  string
	MayRead func(key string) bool
	Limit   int  // of the consumers that are listed
	Stages  bool // adds Fleet.Progress

	// Now is compared with the times in the store. Default: this machine's clock.
	Now time.Time

	// With both of these, Status needs no walk over all reports.
	Index   *Index
	Written Written
}

// Status returns what the whole Fleet would, but collects only the homes that can make a difference:
//
//  1. Those with a consumer of the prefix.
//  2. If a failure of those has to be explained, all that may have one. Failures are evidence for each other, and
//     share maxComparisons.
//  3. Those that share a service with one of the above. Processes replace each other within a service or a home.
func (q Query) Status(s *fsm.State) *wire.RolloutStatus {
	if q.Index == nil {
		q.Index = &Index{}
	}
	if q.Now.IsZero() {
		q.Now = time.Now()
	}
	own, failing := q.Index.choose(s, q.Prefix, q.Written)
	f := collectHomes(s, q.Now, own)
	status := q.statusIn(f)
	hasFailures := len(status.Causes) > 0 || len(f.comparisons) > 0
	if hasFailures && len(failing) > 0 {
		return q.statusIn(collectHomes(s, q.Now, append(own, failing...)))
	}
	return status
}

func (q Query) statusIn(f *Fleet) *wire.RolloutStatus {
	sc := f.newScope(q.Prefix)
	all := sc.judgeAll(f.instances)
	status := sc.status(all, q.MayRead, q.Limit)
	status.HeldBy = heldBy(f.s, q.Prefix)
	if q.Stages {
		status.Stages = sc.progress(all)
	}
	return status
}
