package unattended

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/store"
)

// freeFor is how long the lock must have been free before the leader takes it. A job that waits for it goes first.
const freeFor = time.Second

// turn says when the leader may take the lock of a prefix.
type turn struct {
	prefix    string
	seen      uint64    // the newest token of the prefix
	freeSince time.Time // when the lock was last seen in use; zero if this node has used it last
	isHeld    bool
}

func newTurn(prefix string, token uint64) turn {
	return turn{prefix: prefix, seen: token, freeSince: time.Now()}
}

func (t *turn) observe(state *fsm.State) {
	var issued uint64
	t.isHeld = false
	if f := state.Fence(t.prefix); f != nil {
		issued, t.isHeld = f.Issued, f.Lock != nil
	}
	if t.isHeld || issued != t.seen {
		t.seen, t.freeSince = issued, time.Now()
	}
}

func (t *turn) hasCome() bool { return !t.isHeld && time.Since(t.freeSince) >= freeFor }

// take is store.Actor.WithLock for a turn that has come. The log refuses the lock if somebody has had it since observe.
func (t *turn) take(ctx context.Context, l *Leader, actor *store.Actor, lock store.BriefLock,
	work func(context.Context, uint64) (fsm.Decision, error),
) (fsm.Decision, error) {
	var isGranted bool
	noting := func(ctx context.Context, token uint64) (fsm.Decision, error) {
		isGranted = true
		t.seen, t.freeSince = token, time.Time{}
		return work(ctx, token)
	}
	lock.Resource, lock.IfToken = t.prefix, t.seen
	d, err := actor.WithLock(ctx, lock, noting)
	if err != nil || isGranted || d.Code != fsm.StaleOwner {
		return d, err
	}
	// A lock above or below the prefix also fails that condition, and does so for good. It is no take-over.
	state, err := l.Node.Read(ctx)
	if err != nil {
		return d, err
	}
	t.observe(state)
	if !t.hasCome() {
		return d, nil
	}
	lock.IfToken = 0
	return actor.WithLock(ctx, lock, noting)
}
