package discovery

import (
	"context"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
)

// greeter asks over HTTP which node responds at url.
type greeter = func(ctx context.Context, url string) (id raftfix.ServerID, raftAddress, clusterID string, err error)

// Finder looks for members at the URLs in this node's configuration while it hears no leader. If all
// nodes have moved at once, nobody knows where to send an announcement.
//
// A response over HTTP is only a hint. The process at the Raft address that it names must prove that it
// has the member's key, and its address is adopted by the same rules as an announced one.
type Finder struct {
	Life      *lifetime.Lifetime
	Members   *roster.Membership
	Peers     *roster.Peers
	Announcer *Announcer
	Greet     greeter

	URLs map[string]string // Config.Expect
	Join string            // Config.Join
}

// Run searches until the node stops.
func (f *Finder) Run() {
	for f.Life.PauseAbout(lookEvery) {
		if f.Members.HasLeader() {
			f.Peers.Settle()
			continue
		}
		var looking sync.WaitGroup
		for name, url := range f.URLs {
			if name != raftfix.NameOf(f.Members.Self) {
				looking.Go(func() { f.lookAt(url, name) })
			}
		}
		if f.Join != "" {
			looking.Go(func() { f.lookAt(f.Join, "") })
		}
		looking.Wait()
	}
}

// lookAt adopts the address of the member that responds at url. With an empty name, any member may.
// A newcomer also announces itself through that member.
func (f *Finder) lookAt(url, name string) {
	ctx, cancel := context.WithTimeout(f.Life.Ctx, 2*time.Second)
	id, raftAddress, _, err := f.Greet(ctx, url)
	cancel()
	if err != nil || id == f.Members.Self || name != "" && name != raftfix.NameOf(id) {
		return
	}
	if !f.Members.Has(f.Members.Self) && f.Members.Expects(id) {
		f.Announcer.announceThrough(raftfix.Server{ID: id, Address: raftfix.ServerAddress(raftAddress)})
	}
	if !f.Members.Has(id) || string(f.Peers.AddressOf(id)) == raftAddress {
		return
	}
	if found, err := f.Announcer.findMember(f.Life.Ctx, id, raftAddress); err == nil {
		f.Peers.Update(false, found)
	}
}

// Contradicts reports whether m, the news of a move, lacks the URL that the configuration names, while the
// whole cluster may be moving. It may be about an old copy. Without a leader to decide, some nodes could
// adopt the copy and others the original, and both groups could elect a leader.
//
// A node that has not just moved may have an old list of URLs, and believes the news.
func (f *Finder) Contradicts(m *fsm.Member) bool {
	id := raftfix.ServerID(m.ServerID)
	url, named := f.URLs[raftfix.NameOf(id)]
	moves := string(f.Peers.AddressOf(id)) != m.RaftAddress
	return moves && named && url != m.HTTPAddress && f.Peers.Unsettled.Load() && !f.Members.HasLeader()
}
