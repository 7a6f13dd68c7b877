package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

// finder looks for members at the URLs in this node's configuration while it hears no leader. If all
// nodes have moved at once, nobody knows where to send an announcement.
//
// A response over HTTP is only a hint. The process at the Raft address that it names must prove that it
// has the member's key, and its address is adopted by the same rules as an announced one.
type finder struct {
	life      *lifetime
	members   *membership
	peers     *peers
	announcer *announcer
	greet     func(ctx context.Context, url string, self raft.ServerID) (Hello, error)

	urls map[string]string // Config.Expect
	join string            // Config.Join
}

// run searches until the node stops.
func (f *finder) run() {
	for f.life.pause(tickEvery / 2) {
		if f.members.hasLeader() {
			f.peers.settle()
			continue
		}
		var looking sync.WaitGroup
		for name, url := range f.urls {
			if name != NameOf(f.members.self) {
				looking.Go(func() { f.lookAt(url, name) })
			}
		}
		if f.join != "" {
			looking.Go(func() { f.lookAt(f.join, "") })
		}
		looking.Wait()
	}
}

// lookAt adopts the address of the member that responds at url. With an empty name, any member may.
func (f *finder) lookAt(url, name string) {
	ctx, cancel := context.WithTimeout(f.life.ctx, 2*time.Second)
	hello, err := f.greet(ctx, url, f.members.self)
	cancel()
	id := raft.ServerID(hello.ServerID)
	if err != nil || id == f.members.self || !f.members.has(id) || name != "" && name != NameOf(id) {
		return
	}
	if string(f.peers.addressOf(id)) == hello.RaftAddress {
		return
	}
	if found, err := f.announcer.findMember(f.life.ctx, id, hello.RaftAddress); err == nil {
		f.peers.update(false, found)
	}
}

// contradicts reports whether m, the news of a move, lacks the URL that the configuration names, while the
// whole cluster may be moving. It may be about an old copy. Without a leader to decide, some nodes could
// adopt the copy and others the original, and both groups could elect a leader.
//
// A node that has not just moved may have an old list of URLs, and believes the news.
func (f *finder) contradicts(m *fsm.Member) bool {
	id := raft.ServerID(m.ServerID)
	url, named := f.urls[NameOf(id)]
	moves := string(f.peers.addressOf(id)) != m.RaftAddress
	return moves && named && url != m.HTTPAddress && f.peers.unsettled.Load() && !f.members.hasLeader()
}
