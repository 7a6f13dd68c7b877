package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// lookUp is the DNS of the nodes.
func (net *simNet) lookUp(_ context.Context, host string) ([]string, error) {
	if net.silentDNS.Load() {
		time.Sleep(4 * time.Second)
		return nil, errors.New("no name server responds")
	}
	return []string{net.Address(host, 0).IP.String()}, nil
}

// If this fails, a cluster whose leader has died with its name server stays without a leader.
func TestElectionWithoutDNS(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, first, second := w.settledCluster()
		for _, name := range []string{first, second, first, second} { // first to announce a name, and then to forget all connections
			net.crash(name)
			net.nodes[name].hostPort = fmt.Sprint(name, ":", sim.PeerPort)
			net.start(name)
			time.Sleep(3 * time.Second)
		}
		net.silentDNS.Store(true)
		time.Sleep(15 * time.Second)
		if !net.hasTrouble(first, trouble.DNS) {
			t.Error("the node doesn't report the failure of DNS")
		}
		net.crash(leader)
		w.awaitLeader(leader)
		w.expectWrite(first, "first")
		w.expectWrite(second, "second")
		return true
	})
}
