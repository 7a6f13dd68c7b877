package transport

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/internal/sys/coarse"
)

// How long a connection may be silent while an answer is due.
const (
	silenceStep  = 200 * time.Millisecond // between two looks; after the first one, it gets a ping
	suspectAfter = 4 * silenceStep        // then another connection is tried
	lastChance   = 2 * silenceStep        // after that one has worked
	answerLimit  = 10 * time.Second       // if no other connection works either

	// slowestLink is the speed in bytes per second at which a large call may hold up the ping behind it.
	slowestLink = 128 << 10
)

// guardedConn is a connection that closes itself if it has died silently. For example, a firewall that
// was restarted drops the packets of old connections, and the kernel takes a quarter of an hour to give up.
//
// Silence alone proves nothing. The other node may be slow, and to give up would make the outcome of all
// calls unknown. A connection is dead if the node answers on a new one, and still not on this one.
type guardedConn struct {
	net.Conn
	user  pinger
	reach func(context.Context) error // opens and closes another connection to the same node

	ctx    context.Context // ends when the connection is closed
	cancel context.CancelFunc

	wrote      chan struct{} // holds one
	unanswered atomic.Bool   // nothing was read since the last write
	reads      atomic.Uint64
}

// pinger is the user of a guardedConn.
type pinger interface {
	// waits reports whether it still expects an answer to something that it has sent.
	waits() bool
	// ping sends something that the other node answers at once. It returns the size of the largest message
	// that may be ahead of that.
	ping() (ahead int)
}

// dialGuarded is dial for a connection that closes itself if it has died silently.
func (p *Port) dialGuarded(ctx context.Context, protocol string, to target, limit time.Duration, user pinger) (net.Conn, error) {
	conn, err := dialTwiceIfSlow(func() (net.Conn, error) { return p.dial(ctx, protocol, string(to.addr), to.id, limit) })
	if err != nil {
		return nil, err
	}
	return p.guard(conn, protocol, to, limit, user), nil
}

// dialTwiceIfSlow is the guard of a connection that dies during its handshake. It returns the result of dial,
// unless that takes long and a second call succeeds first.
func dialTwiceIfSlow(dial func() (net.Conn, error)) (net.Conn, error) {
	connected, failed, over := make(chan net.Conn), make(chan error, 1), make(chan struct{})
	defer close(over)
	try := func() error {
		conn, err := dial()
		if err == nil {
			select {
			case connected <- conn:
			case <-over:
				_ = conn.Close()
			}
		}
		return err
	}
	go func() {
		if err := try(); err != nil {
			failed <- err
		}
	}()
	defer time.AfterFunc(suspectAfter+lastChance, func() { _ = try() }).Stop()
	select {
	case conn := <-connected:
		return conn, nil
	case err := <-failed:
		return nil, err
	}
}

// guard makes a dialed connection close itself if it has died silently.
func (p *Port) guard(conn net.Conn, protocol string, to target, limit time.Duration, user pinger) net.Conn {
	c := newGuardedConn(conn, user, func(ctx context.Context) error {
		other, err := p.dial(ctx, protocolCalls, string(to.addr), to.id, limit)
		if err == nil {
			_ = other.Close()
		}
		return err
	})
	go func() {
		if c.closeIfDead() {
			p.cfg.Logger.Warn("silent connection given up", "server", to.id, "protocol", protocol)
		}
	}()
	return c
}

func newGuardedConn(conn net.Conn, user pinger, reach func(context.Context) error) *guardedConn {
	c := &guardedConn{Conn: conn, user: user, reach: reach, wrote: make(chan struct{}, 1)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Read implements net.Conn.
func (c *guardedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.unanswered.Store(false)
		c.reads.Add(1)
	}
	return n, err
}

// Write implements net.Conn.
func (c *guardedConn) Write(b []byte) (int, error) {
	c.unanswered.Store(true)
	select {
	case c.wrote <- struct{}{}:
	default:
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *guardedConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// closeIfDead watches the connection until it is closed. It returns true if it has closed it.
func (c *guardedConn) closeIfDead() bool {
	for {
		select {
		case <-c.wrote:
		case <-c.ctx.Done():
			return false
		}
		for due := true; due && c.ctx.Err() == nil; due = c.awaitsAnswer() {
			if c.isDead() {
				_ = c.Close()
				return true
			}
		}
	}
}

func (c *guardedConn) awaitsAnswer() bool { return c.unanswered.Load() || c.user.waits() }

// isDead takes at least one step. It returns false as soon as it sees that something has arrived.
func (c *guardedConn) isDead() bool {
	began, reads := time.Now(), c.reads.Load()
	if !c.staysSilent(reads, silenceStep) || !c.awaitsAnswer() {
		return false
	}
	sending := time.Duration(c.user.ping()) * time.Second / slowestLink
	if !c.staysSilent(reads, min(suspectAfter+sending, answerLimit)-silenceStep) {
		return false
	}
	for time.Since(began) < answerLimit && c.reach(c.ctx) != nil {
		if !c.staysSilent(reads, silenceStep) {
			return false
		}
	}
	return c.staysSilent(reads, lastChance)
}

// staysSilent reports whether the connection is still open after d, and has had only that many reads.
func (c *guardedConn) staysSilent(reads uint64, d time.Duration) bool {
	for ; d > 0; d -= silenceStep {
		select {
		case <-time.After(coarse.Wait(min(d, silenceStep))):
		case <-c.ctx.Done():
			return false
		}
		if c.reads.Load() != reads {
			return false
		}
	}
	return true
}
