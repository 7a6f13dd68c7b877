package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
)

// If this fails, busy writers cost twice as many syncs, or writes wait for callers that don't come.
func TestGathering(t *testing.T) {
	const groups, commit, back = 1000, time.Millisecond, 100 * time.Microsecond
	for name, c := range map[string]struct {
		writers, comeBack int
		least, most       time.Duration // of all waits together
	}{
		"one writer":        {1, 1, 0, 0},
		"all come back":     {16, 16, groups * back, groups * back},
		"a full group":      {2 * raftfix.MaxGroup, raftfix.MaxGroup, groups * back, groups * back},
		"nobody comes back": {16, 0, commit, groups / 40 * commit},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, write := newProposalQueue(maxPending, maxPendingBytes), &proposal{}
			var waited time.Duration
			for range groups {
				time.AfterFunc(back, func() {
					for range c.comeBack {
						if err := q.add(write, &fsm.Put{}); err != nil {
							t.Error(err)
						}
					}
				})
				began := time.Now()
				q.gatherer.await(q.waiting, c.writers, commit)
				waited += time.Since(began)
				for range c.comeBack {
					<-q.waiting
				}
			}
			if waited < c.least || waited > c.most {
				t.Errorf("%s: waited %s, want %s to %s", name, waited, c.least, c.most)
			}
		})
	}
}
