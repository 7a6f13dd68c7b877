// Package links is the client's end of a link: one connection to a node, which many calls share. Package
// httpapi/wire/link has the protocol.
//
// [Open] takes a connection after its Upgrade. For each try, [Call.Reset] binds a [Call] to that [Conn], and
// [Call.SendCompact] or [Call.SendRequest] sends it and waits for the beginning of the response.
//
//   - Deadlines. A link has one timer for all its calls. A caller that gives up sends a Cancel. Its call keeps its
//     place until the node ends it, so both ends count the same.
//   - Lanes divide the places of a link, so writes and watches can't keep out a release. A call waits for a place,
//     unless it may take hours. It then fails with [ErrUseHTTP].
//   - Silence. While the node owes a response, pings find out whether it still runs. A link closes if they get no
//     response, or if it is idle. Its owner decides whether to replace it earlier, see [Conn.IsSilent].
package links

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

const (
	// pingInterval is how long a node may be silent while it owes an answer. Then it gets a ping.
	pingInterval = time.Second
	// deadlineStep is the least time between two searches for calls that are out of time.
	deadlineStep = 10 * time.Millisecond
)

// MinSilence is the shortest silence that makes a connection suspect when a call runs out of time.
const MinSilence = 200 * time.Millisecond

// IdleTimeout is how long an unused connection stays open. It is shorter than the server's, so that
// a write does not hit a connection that the server has just closed.
const IdleTimeout = time.Minute

var (
	// ErrUseHTTP means that nothing was sent, and the call must be a plain HTTP request instead.
	ErrUseHTTP = errors.New("the call can't use a link")
	// ErrRetired means that the link takes no more calls. Another one may.
	ErrRetired = errors.New("the connection accepts no more calls")

	errAborted = errors.New("the node did not finish its response")
)

// lane is a share of a link's limits. Calls of one sort can't take the places of the others.
type lane struct {
	calls, bytes int           // that are free; guarded by Conn.mu
	freed        chan struct{} // wakes one call that waits for a place
}

func newLane(eighthsOfCalls, eighthsOfBytes int) lane {
	return lane{calls: link.MaxCalls / 8 * eighthsOfCalls, bytes: link.MaxBytes / 8 * eighthsOfBytes, freed: make(chan struct{}, 1)}
}

func (l *lane) fits(call *Call) bool { return l.calls > 0 && l.bytes >= call.cost }

func (l *lane) wakeOne() {
	select {
	case l.freed <- struct{}{}:
	default:
	}
}

// Conn is the client's end of a link. It matches answers with calls, and ends the calls that
// get none.
type Conn struct {
	Store  string // ID of the node's store; empty if the node names none
	Opened time.Time

	frames   *link.Conn
	maxQuiet int         // value of quiet at which the link counts as broken
	retired  atomic.Bool // it accepts no more calls; changes only under mu
	lostCall atomic.Bool // one has timed out, and nothing has arrived since it was sent; changes only under mu

	holders  lane // renewals and releases
	compact  lane // other compact calls
	waits    lane // watches, and other requests that wait for something
	requests lane // all others

	mu         sync.Mutex // guards the fields below
	node       *link.Node
	calls      map[uint32]*Call // that the node has not ended; nil after close
	wanted     int              // calls whose caller has not given up
	unanswered int              // calls whose answer is due and has not begun
	crowded    bool             // the newest call began while another had no answer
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

// Open returns the link that writes to conn and reads from body. It waits for the node's first frame, which proves
// that frames get through. The node gets about tryTimeout to respond to a ping.
func Open(conn net.Conn, body io.Reader, store string, tryTimeout time.Duration) (*Conn, error) {
	frames := link.NewConn(conn, &growingReader{from: body})
	c := &Conn{
		frames: frames, Store: store, maxQuiet: 2 + max(3, int(tryTimeout/pingInterval)), node: new(link.Node), calls: make(map[uint32]*Call),
		holders: newLane(2, 1), compact: newLane(3, 2), waits: newLane(2, 1), requests: newLane(1, 4), Opened: time.Now(),
	}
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
func (c *Conn) start(ctx context.Context, call *Call, kind link.Kind, payload []byte) (alone bool, err error) {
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

// queue gives call its place and its ID, and queues its first frame. It needs c.mu.
func (c *Conn) queue(call *Call, kind link.Kind, payload []byte) {
	for c.lastID++; c.lastID == 0 || c.calls[c.lastID] != nil; {
		c.lastID++
	}
	call.id, call.received = c.lastID, c.received
	if c.askedAt.IsZero() && !call.unhurried {
		c.askedAt = call.sent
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
func (c *Conn) awaitPlace(ctx context.Context, call *Call) error {
	for lane, waited := call.lane, false; ; waited = true {
		switch {
		case c.retired.Load():
			lane.wakeOne()
			return &fault.Error{Err: ErrRetired}
		case lane.fits(call):
			if waited {
				lane.wakeOne()
			}
			return nil
		case lane == &c.waits: // its places may be taken for hours
			return ErrUseHTTP
		}
		c.mu.Unlock()
		err := fault.Await(ctx, lane.freed, call.deadline)
		c.mu.Lock()
		if err != nil {
			return &fault.Error{Err: err}
		}
	}
}

func (c *Conn) readLoop() {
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

// Retire closes the link as soon as nobody needs its calls.
func (c *Conn) Retire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired.Store(true)
	c.closeIfUnused()
}

// KeepOpen begins the IdleTimeout again.
func (c *Conn) KeepOpen() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = 0
}

// IsRetired reports whether the link takes no more calls.
func (c *Conn) IsRetired() bool { return c.retired.Load() }

// HasLostCall reports whether a call has timed out, and nothing has arrived since it was sent.
func (c *Conn) HasLostCall() bool { return c.lostCall.Load() }

// Flush sends the calls of TryQueue, without waiting.
func (c *Conn) Flush() { c.frames.FlushSoon() }

// DelayDeadlines lets the link see the deadlines of its calls only after d. Tests imitate a pause of the process
// with it.
func (c *Conn) DelayDeadlines(d time.Duration) { c.expirer.Reset(d) }

// IsSilent reports whether a call was sent some time ago, and nothing has arrived since.
func (c *Conn) IsSilent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lostCall.Load() || !c.askedAt.IsZero() && time.Since(c.askedAt) >= MinSilence
}

// IsHeardSince reports whether a node that is followed has sent anything since t.
func (c *Conn) IsHeardSince(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.heardAt.Before(t)
}

// HasResponded reports whether the node has begun a response to any call.
func (c *Conn) HasResponded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.responded
}

// NodeName returns the name of the node at the other end.
func (c *Conn) NodeName() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node.Name
}

// AdvancedTo returns when the node last worked towards a renewal that was sent at that time. If a later one has
// overtaken it, or c is nil, the result is zero.
func (c *Conn) AdvancedTo(sent time.Time) time.Time {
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
func (c *Conn) expireCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.expireAt = time.Time{}
	for _, call := range c.calls {
		if !call.deadline.After(now) && call.received != c.received && call.LastDeadline.After(now) {
			call.deadline = call.LastDeadline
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
func (c *Conn) checkSilence() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unanswered > 0 && !fault.Overslept(c.pingerDue) { // otherwise the response may be waiting to be read
		c.quiet++
	}
	if len(c.calls) == 0 {
		c.idle++
	}
	if c.calls == nil || c.quiet >= c.maxQuiet || c.idle >= int(IdleTimeout/pingInterval) {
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
func (c *Conn) wakePinger(isPatient bool) {
	restarts := isPatient && c.quiet == 0
	if restarts {
		c.quiet = 1
	}
	if restarts || c.pingerDue.IsZero() {
		c.pingerDue = time.Now().Add(pingInterval)
		c.pinger.Reset(pingInterval)
	}
}

func (c *Conn) receive(f link.Frame) error {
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

func (c *Conn) beginAnswer(call *Call, f link.Frame) error {
	switch {
	case f.Kind == link.KindReject:
		call.wake(&fault.Error{Err: ErrRetired})
		c.end(call, ErrRetired)
	case f.Kind == link.KindResult && call.over: // too late; call.done has had its one value
		c.end(call, io.EOF)
	case f.Kind == link.KindResult && call.stream == nil:
		if err := call.Result.Parse(f.Payload, call.op); err != nil {
			return err
		}
		if call.op == link.Renew {
			c.renewed = roundTrip{call.sent, time.Now()}
		}
		call.compact, call.Node, call.woken = true, c.node, true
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

func (c *Conn) noteAnswer(call *Call) {
	if !call.answered && !call.unhurried {
		c.unanswered--
	}
	call.answered = true
}

// end forgets a call that the node has ended.
func (c *Conn) end(call *Call, err error) {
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
func (c *Conn) abandon(call *Call, err error) {
	if call.over {
		return
	}
	timedOut := errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, fault.ErrPaused)
	if timedOut && call.received == c.received && time.Since(call.sent) >= MinSilence {
		c.lostCall.Store(true)
	}
	c.frames.Send(link.Frame{Kind: link.KindCancel, ID: call.id})
	call.finish(err)
	c.closeIfUnused()
}

// expireBy makes sure that expireCalls runs at the deadline or before.
func (c *Conn) expireBy(deadline time.Time) {
	if c.expireAt.IsZero() || deadline.Before(c.expireAt) {
		c.expireAt = deadline
		c.expirer.Reset(max(time.Until(deadline), deadlineStep))
	}
}

func (c *Conn) closeIfUnused() {
	if c.wanted == 0 && c.retired.Load() {
		c.close(ErrRetired)
	}
}

// close closes the connection. The outcome of its calls is unknown.
func (c *Conn) close(err error) {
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
