package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

const (
	expireEvery = time.Minute     // how often the leader looks for expired credentials
	expireDelay = 5 * time.Minute // how long they are kept, because clocks differ a little
	maxSkew     = time.Hour       // by which the leader's clock may differ from those of the other voters
)

// expirer removes credentials that have expired. Otherwise a clock that is set back could revive them.
// A leader whose clock is wrong removes nothing, because it could lock everybody out.
type expirer struct {
	members   *membership
	peers     *peers
	store     *store
	proposer  *proposer
	heartbeat time.Duration
	wall      func() time.Time
	log       hclog.Logger
}

// removeExpired commits the end of credentials that have expired, if there are any.
func (e *expirer) removeExpired(ctx context.Context) {
	by := e.wall().Add(-expireDelay).UnixMilli()
	due := false
	for c := range e.store.state().Credentials() {
		due = due || c.HasExpired(by)
	}
	for l := range e.store.state().Logins() {
		due = due || l.HasExpired(by)
	}
	if !due {
		return
	}
	if !e.clockAgrees(ctx) {
		e.log.Warn("expired credentials are not removed, because the clock of this node differs from those of most voters by more than an hour, or they don't answer")
		return
	}
	e.proposer.tryCommit(2*e.heartbeat, &fsm.Command{Op: &fsm.ExpireCredentials{ByMs: by}})
}

// clockAgrees reports whether the clocks of most voters show about the same as that of this node.
func (e *expirer) clockAgrees(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, presenceLimit)
	defer cancel()
	_, most := majority(e.members.voters(), func(s raft.Server) bool {
		if s.ID == e.members.self {
			return true
		}
		ms, err := e.peers.askNumber(ctx, s, methodClock)
		return err == nil && e.wall().Sub(time.UnixMilli(int64(ms))).Abs() <= maxSkew
	})
	return most
}
