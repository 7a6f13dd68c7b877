package duties

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	ExpireEvery = time.Minute     // how often the leader looks for expired credentials
	expireDelay = 5 * time.Minute // how long they are kept, because clocks differ a little
	maxSkew     = time.Hour       // by which the leader's clock may differ from those of the other voters
)

// Expirer removes credentials that have expired. Otherwise a clock that is set back could revive them.
// A leader whose clock is wrong removes nothing, because it could lock everybody out.
type Expirer struct {
	Members   *roster.Membership
	Peers     *roster.Peers
	Store     *machine.Store
	TryCommit func(c *fsm.Command) bool
	Wall      func() time.Time
	StampTime func() time.Time // differs from Wall if the node knows that to be wrong
	Log       hclog.Logger
	Troubles  *trouble.Set
}

// RemoveExpired commits the end of credentials that have expired, if there are any.
func (e *Expirer) RemoveExpired(ctx context.Context) {
	// A removal is final, so both clocks must allow it.
	by := min(e.Wall().UnixMilli(), e.StampTime().UnixMilli()) - expireDelay.Milliseconds()
	due := false
	for c := range e.Store.State().Credentials() {
		due = due || c.HasExpired(by)
	}
	for l := range e.Store.State().Logins() {
		due = due || l.HasExpired(by)
	}
	if due && !e.clockAgrees(ctx) {
		e.Troubles.Report(e.Log, trouble.Expiry, "")
		return
	}
	e.Troubles.End(trouble.Expiry, "")
	if due {
		e.TryCommit(&fsm.Command{Op: &fsm.ExpireCredentials{ByMs: by}})
	}
}

// clockAgrees reports whether the clocks of most voters show about the same as that of this node.
func (e *Expirer) clockAgrees(ctx context.Context) bool {
	_, most := raftfix.Majority(e.Members.Voters(), func(s raftfix.Server) bool {
		if s.ID == e.Members.Self {
			return true
		}
		theirs, err := askClock(ctx, e.Peers, s, roster.PresenceLimit)
		return err == nil && e.Wall().Sub(theirs).Abs() <= maxSkew
	})
	return most
}
