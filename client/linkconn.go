package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

const (
	// pingInterval is how long a node may be silent while it owes an answer. Then it gets a ping.
	pingInterval = time.Second
	// minSilence is the shortest silence that makes a link suspect when a call runs out of time.
	minSilence = 200 * time.Millisecond
	// minLinkAge is how long a link stays in use although its node has no leader. Without it, each
	// call would open a connection during an election.
	minLinkAge = time.Second
	// deadlineStep is the least time between two searches for calls that are out of time.
	deadlineStep = 10 * time.Millisecond
)

var errAborted = errors.New("the node did not finish its response")

// lane is a share of a link's limits. Calls of one sort can't take the places of the others.
type lane struct {
	calls, bytes int           // that are free; guarded by linkConn.mu
	freed        chan struct{} // wakes one call that waits for a place
}

func newLane(eighthsOfCalls, eighthsOfBytes int) lane {
	return lane{calls: link.MaxCalls / 8 * eighthsOfCalls, bytes: link.MaxBytes / 8 * eighthsOfBytes, freed: make(chan struct{}, 1)}
}

func (l *lane) fits(call *linkCall) bool { return l.calls > 0 && l.bytes >= call.cost }

func (l *lane) wakeOne() {
	select {
	case l.freed <- struct{}{}:
	default:
	}
}

// linkConn is the client's end of a link. It matches answers with calls, and ends the calls that
// get none.
type linkConn struct {
	frames      *link.Conn
	store       string // ID of the node's store; empty if the node names none
	opened      time.Time
	maxQuiet    int         // value of quiet at which the link counts as broken
	retired     atomic.Bool // it accepts no more calls; changes only under mu
	way         *way        // set before the first call
	lostCall    atomic.Bool // one has timed out, and nothing has arrived since it was sent; changes only under mu
	lacksConfig atomic.Bool // the node is older than 0.7.0, and serves configuration only over plain HTTP
	spare       sync.Pool   // of *linkCall, see Answer.recycle

	holders  lane // renewals and releases
	compact  lane // other compact calls
	waits    lane // watches, and other requests that wait for something
	requests lane // all others

	mu         sync.Mutex // guards the fields below
	node       *link.Node
	calls      map[uint32]*linkCall // that the node has not ended; nil after close
	wanted     int                  // calls whose caller has not given up
	unanswered int                  // calls whose answer is due and has not begun
	crowded    bool                 // the newest call began while another had no answer
	lastID     uint32
	received   uint64      // number of frames
	responded  bool        // to any call
	askedAt    time.Time   // when the first call since the last frame was sent; zero if there is none
	follows    bool        // it has had a patient call
	heardAt    time.Time   // when the last frame arrived, if it follows
	renewed    roundTrip   // of the renewal that has succeeded last
	quiet      int         // ping intervals since the last frame, while answers are due
	idle       int         // ping intervals without a call
	pinger     *time.Timer // runs checkSilence
	pingerDue  time.Time   // zero while pinger rests
	expirer    *time.Timer // runs expireCalls
	expireAt   time.Time   // when expirer fires; zero if it doesn't
}

type roundTrip struct{ sent, answered time.Time }

// newLinkConn waits for the node's first frame, which proves that frames get through.
func newLinkConn(frames *link.Conn, store string, tryTimeout time.Duration) (*linkConn, error) {
	c := &linkConn{
		frames: frames, store: store, maxQuiet: 2 + max(3, int(tryTimeout/pingInterval)), node: new(link.Node), calls: make(map[uint32]*linkCall),
		holders: newLane(2, 1), compact: newLane(3, 2), waits: newLane(2, 1), requests: newLane(1, 4), opened: time.Now(),
	}
	c.spare.New = func() any { return &linkCall{done: make(chan struct{}, 1)} }
	f, err := frames.Read()
	if err == nil && (f.Kind != link.KindNode || c.node.Parse(f.Payload) != nil) {
		err = link.ErrProtocol
	}
	if err != nil {
		frames.Close()
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pingerDue = time.Now().Add(pingInterval)
	c.pinger, c.expirer = time.AfterFunc(pingInterval, c.checkSilence), time.AfterFunc(math.MaxInt64, c.expireCalls)
	go c.readLoop()
	return c, nil
}

// start queues the first frame of a call. It reports whether the call is alone on the link.
// Then the connection is empty, and the caller must call Flush, which won't have to wait.
func (c *linkConn) start(ctx context.Context, call *linkCall, kind link.Kind, payload []byte) (alone bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.awaitPlace(ctx, call); err != nil {
		return false, err
	}
	others := c.unanswered
	c.queue(call, kind, payload)
	// Callers that were answered together come back together, so the first of them is not alone.
	alone = others == 0 && !c.crowded
	c.crowded = others > 0
	if !alone {
		c.frames.FlushSoon()
	}
	return alone, nil
}

// tryQueue queues a compact call if it has a place at once. The caller must flush it.
func (c *linkConn) tryQueue(call *linkCall, payload []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.retired.Load() || !call.lane.fits(call) {
		return false
	}
	c.queue(call, link.KindCall, payload)
	return true
}

// queue gives call its place and its ID, and queues its first frame. It needs c.mu.
func (c *linkConn) queue(call *linkCall, kind link.Kind, payload []byte) {
	for c.lastID++; c.lastID == 0 || c.calls[c.lastID] != nil; {
		c.lastID++
	}
	call.id, call.received = c.lastID, c.received
	if c.askedAt.IsZero() && !call.unhurried {
		c.askedAt = call.answer.Sent
	}
	call.lane.calls--
	call.lane.bytes -= call.cost
	if kind == link.KindRequest {
		call.stream = link.NewStream(c.frames, call.id, math.MaxInt64)
	}
	c.calls[call.id], c.idle = call, 0
	c.wanted++
	if !call.unhurried {
		c.unanswered++
		c.follows = c.follows || call.isPatient()
		c.wakePinger(call.isPatient())
	}
	c.expireBy(call.deadline)
	c.frames.Queue(link.Frame{Kind: kind, ID: call.id, Payload: payload})
}

// awaitPlace waits until the lane of call has a place for it. Meanwhile it unlocks c.mu.
func (c *linkConn) awaitPlace(ctx context.Context, call *linkCall) error {
	for lane, waited := call.lane, false; ; waited = true {
		switch {
		case c.retired.Load():
			lane.wakeOne()
			return &fault.Error{Err: errRetired}
		case lane.fits(call):
			if waited {
				lane.wakeOne()
			}
			return nil
		case lane == &c.waits: // its places may be taken for hours
			return errUseHTTP
		}
		c.mu.Unlock()
		err := fault.Await(ctx, lane.freed, call.deadline)
		c.mu.Lock()
		if err != nil {
			return &fault.Error{Err: err}
		}
	}
}

func (c *linkConn) readLoop() {
	for {
		f, err := c.frames.Read()
		c.mu.Lock()
		if err == nil {
			err = c.receive(f)
		}
		if err != nil {
			c.close(fmt.Errorf("the connection broke: %v", err)) // not wrapped: EOF must not look like the end of a body
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
	}
}

// retire closes the link as soon as nobody needs its calls.
func (c *linkConn) retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired.Store(true)
	c.closeIfUnused()
}

// isSilent reports whether a call was sent some time ago, and nothing has arrived since.
func (c *linkConn) isSilent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lostCall.Load() || !c.askedAt.IsZero() && time.Since(c.askedAt) >= minSilence
}

// isHeardSince reports whether a node that is followed has sent anything since t.
func (c *linkConn) isHeardSince(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.heardAt.Before(t)
}

// hasResponded reports whether the node has begun a response to any call.
func (c *linkConn) hasResponded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.responded
}

// nodeName returns the name of the node at the other end.
func (c *linkConn) nodeName() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node.Name
}

// advancedTo returns when the node last worked towards a renewal that was sent at that time. If a later one has
// overtaken it, or c is nil, the result is zero.
func (c *linkConn) advancedTo(sent time.Time) time.Time {
	if c == nil {
		return time.Time{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.renewed.sent.After(sent) {
		return time.Time{}
	}
	return c.renewed.answered
}

// expireCalls ends the calls whose deadline has passed.
func (c *linkConn) expireCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.expireAt = time.Time{}
	for _, call := range c.calls {
		if !call.deadline.After(now) && call.received != c.received && call.lastDeadline.After(now) {
			call.deadline = call.lastDeadline
		}
		if !call.deadline.After(now) {
			c.abandon(call, fault.TimeoutAt(call.deadline))
		} else if !call.over {
			c.expireBy(call.deadline)
		}
	}
}

// checkSilence closes a link that is idle, or whose node doesn't answer a ping. It counts its own
// runs instead of the time, so that a pause of this process doesn't look like a silent node.
func (c *linkConn) checkSilence() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unanswered > 0 && !fault.Overslept(c.pingerDue) { // otherwise the response may be waiting to be read
		c.quiet++
	}
	if len(c.calls) == 0 {
		c.idle++
	}
	if c.calls == nil || c.quiet >= c.maxQuiet || c.idle >= int(idleTimeout/pingInterval) {
		c.close(fault.ErrSilent)
		return
	}
	if c.quiet == 2 { // the first interval may have been short
		c.frames.Send(link.Frame{Kind: link.KindPing})
	}
	c.pingerDue = time.Time{}
	if c.unanswered > 0 || len(c.calls) == 0 { // a fleet has thousands of links with only a poll
		c.wakePinger(false)
	}
}

// The callers of the methods below hold c.mu.

// wakePinger makes sure that checkSilence runs. For a patient call the ping follows after exactly one interval, so
// that a busy node can respond to it before a report gets a copy.
func (c *linkConn) wakePinger(isPatient bool) {
	restarts := isPatient && c.quiet == 0
	if restarts {
		c.quiet = 1
	}
	if restarts || c.pingerDue.IsZero() {
		c.pingerDue = time.Now().Add(pingInterval)
		c.pinger.Reset(pingInterval)
	}
}

func (c *linkConn) receive(f link.Frame) error {
	c.received++
	c.quiet, c.askedAt = 0, time.Time{}
	if c.follows {
		c.heardAt = time.Now()
	}
	if c.lostCall.Load() { // a store for each frame would cost more
		c.lostCall.Store(false)
	}
	call := c.calls[f.ID]
	switch {
	case f.Kind == link.KindNode:
		c.node = new(link.Node)
		return c.node.Parse(f.Payload)
	case f.Kind == link.KindClosing:
		c.retired.Store(true)
		c.closeIfUnused()
	case call == nil:
		return link.ErrProtocol
	case f.Kind == link.KindData && call.answered, f.Kind == link.KindCredit && call.stream != nil:
		return call.stream.Receive(f)
	case f.Kind == link.KindAbort:
		c.end(call, errAborted)
	case f.Kind == link.KindEnd && call.answered:
		c.end(call, io.EOF)
	case call.answered:
		return link.ErrProtocol
	default:
		c.responded = true
		return c.beginAnswer(call, f)
	}
	return nil
}

func (c *linkConn) beginAnswer(call *linkCall, f link.Frame) error {
	switch {
	case f.Kind == link.KindReject:
		call.wake(&fault.Error{Err: errRetired})
		c.end(call, errRetired)
	case f.Kind == link.KindResult && call.over: // too late; call.done has had its one value
		c.end(call, io.EOF)
	case f.Kind == link.KindResult && call.stream == nil:
		if err := call.result.Parse(f.Payload, call.op); err != nil {
			return err
		}
		if call.op == link.Renew {
			c.renewed = roundTrip{call.answer.Sent, time.Now()}
		}
		call.answer.compact, call.node, call.woken = call, c.node, true
		c.end(call, io.EOF)
		call.done <- struct{}{} // last, because the caller may recycle call at once
	case f.Kind == link.KindResponse:
		if err := call.head.Parse(f.Payload); err != nil {
			return err
		}
		if call.stream == nil {
			call.stream = link.NewStream(c.frames, call.id, math.MaxInt64)
		}
		call.stream.Expect(announcedLength(call.head.Header))
		c.noteAnswer(call)
		call.wake(nil)
	default:
		return link.ErrProtocol
	}
	return nil
}

func (c *linkConn) noteAnswer(call *linkCall) {
	if !call.answered && !call.unhurried {
		c.unanswered--
	}
	call.answered = true
}

// end forgets a call that the node has ended.
func (c *linkConn) end(call *linkCall, err error) {
	delete(c.calls, call.id)
	c.wakePinger(false)
	c.noteAnswer(call)
	call.lane.calls++
	call.lane.bytes += call.cost
	call.lane.wakeOne()
	call.finish(err)
	c.closeIfUnused()
}

// abandon tells the node that nobody waits for call. It keeps its place until the node ends it.
func (c *linkConn) abandon(call *linkCall, err error) {
	if call.over {
		return
	}
	timedOut := errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, fault.ErrPaused)
	if timedOut && call.received == c.received && time.Since(call.answer.Sent) >= minSilence {
		c.lostCall.Store(true)
	}
	c.frames.Send(link.Frame{Kind: link.KindCancel, ID: call.id})
	call.finish(err)
	c.closeIfUnused()
}

// expireBy makes sure that expireCalls runs at the deadline or before.
func (c *linkConn) expireBy(deadline time.Time) {
	if c.expireAt.IsZero() || deadline.Before(c.expireAt) {
		c.expireAt = deadline
		c.expirer.Reset(max(time.Until(deadline), deadlineStep))
	}
}

func (c *linkConn) closeIfUnused() {
	if c.wanted == 0 && c.retired.Load() {
		c.close(errRetired)
	}
}

// close closes the connection. The outcome of its calls is unknown.
func (c *linkConn) close(err error) {
	c.retired.Store(true)
	c.frames.Close()
	c.pinger.Stop()
	c.expirer.Stop()
	for _, call := range c.calls {
		call.finish(err)
		call.lane.wakeOne()
	}
	c.calls = nil
}
