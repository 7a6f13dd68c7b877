package discovery

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	lookUpEvery = 10 * time.Second
	lookUpLimit = 2 * time.Second // after which a lookup counts as a trouble. It goes on
)

// Names looks up the host names of all members before they are needed. A follower may not dial another one until the
// leader has died, and DNS may have died with it.
type Names struct {
	Life     *lifetime.Lifetime
	Members  *roster.Membership
	Peers    *roster.Peers
	LookUp   func(ctx context.Context, address string) error
	Log      hclog.Logger
	Troubles *trouble.Set
}

// Run looks the names up when the members or their addresses change, and regularly, until the node stops.
func (n *Names) Run() {
	var known []string
	var due time.Time
	for running := true; running; running = n.Life.PauseAbout(time.Second) {
		var addresses []string
		for _, s := range n.Members.Servers() {
			if s.ID != n.Members.Self {
				addresses = append(addresses, string(n.Peers.Address(s)))
			}
		}
		if !slices.Equal(addresses, known) || time.Now().After(due) {
			n.lookUpAll(addresses)
			known, due = addresses, time.Now().Add(lookUpEvery)
		}
	}
}

func (n *Names) lookUpAll(addresses []string) {
	ctx, cancel := context.WithTimeout(n.Life.Ctx, lookUpLimit)
	defer cancel()
	var lookups sync.WaitGroup
	for _, address := range addresses {
		lookups.Go(func() {
			// One success ends nothing, because it may be the late answer of a slow lookup.
			if err := n.LookUp(ctx, address); err != nil && n.Life.Ctx.Err() == nil {
				n.Troubles.Report(n.Log, trouble.DNS, "", "error", err)
			}
		})
	}
	lookups.Wait()
}
