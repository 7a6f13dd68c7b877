package discovery

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
)

// VoterURLs knows at which base URLs the other voters have answered. A URL in a member's record
// is only that member's claim. It is not trusted before a node with the right server ID, to which
// the cluster has given a vote, has answered there.
type VoterURLs struct {
	Life    *lifetime.Lifetime
	Members *roster.Membership
	Store   *machine.Store
	Greet   greeter

	verified atomic.Pointer[map[raftfix.ServerID]string] // replaced as a whole; nil before the first round
}

// All returns the URLs at which voters have answered.
func (u *VoterURLs) All() []string { return slices.Collect(maps.Values(u.known())) }

func (u *VoterURLs) known() map[raftfix.ServerID]string {
	if verified := u.verified.Load(); verified != nil {
		return *verified
	}
	return nil
}

// Run asks at each new URL who answers there.
func (u *VoterURLs) Run() {
	for u.Life.PauseAbout(time.Second) {
		known := u.known()
		next := make(map[raftfix.ServerID]string, len(known))
		head := u.Store.Head.Load()
		for _, s := range u.Members.Voters() {
			m := head.Member(raftfix.NameOf(s.ID))
			if s.ID == u.Members.Self || m == nil || m.ServerID != string(s.ID) {
				continue
			}
			if known[s.ID] == m.HTTPAddress || u.answersAt(m.HTTPAddress, s.ID) {
				next[s.ID] = m.HTTPAddress
			}
		}
		u.verified.Store(&next)
	}
}

func (u *VoterURLs) answersAt(url string, id raftfix.ServerID) bool {
	ctx, cancel := context.WithTimeout(u.Life.Ctx, 2*time.Second)
	defer cancel()
	found, _, cluster, err := u.Greet(ctx, url)
	return err == nil && found == id && cluster == u.Members.ClusterID()
}
