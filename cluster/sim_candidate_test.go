package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, a candidate that never hears its votes keeps the others from electing one of them.
func TestCandidateThatCannotWin(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newSimNet(t, seed, "n1", "n2", "n3")
				defer net.close()
				w := newSimWorld(t, net)
				w.awaitVoters()
				deaf := w.awaitLeader("")
				defer net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindVote && m.Answer && m.To == deaf })()

				// The others' first pre-votes are slow, so they wait longer than that candidate afterwards.
				release := net.Hold(func(m sim.Message) bool {
					return m.Kind == sim.KindPreVote && m.Answer && m.To != deaf || m.Kind == sim.KindHeartbeat || m.Kind == sim.KindEntries
				})
				time.Sleep(3 * simElectionTimeout)
				release()
				w.awaitCommit(deaf)
			})
		})
	}
}
