package httpapi

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/sys/worker"
)

// lingerTime is how long a closing link waits for its client to hang up, after the last answer. If
// the node hung up first, calls that are on their way would have an unknown outcome.
const lingerTime = time.Second

// A link may bring maxNoise pings and invalid calls in each noiseInterval. They cost the sender a few
// bytes, and count for no principal.
const (
	maxNoise      = 100
	noiseInterval = 100 * time.Millisecond
)

// linkConn is the node's end of a link. One goroutine reads frames and starts calls. Another one
// answers the compact calls that the cluster has finished. Neither ever waits for a single call.
type linkConn struct {
	h        *Handler
	upgrade  *http.Request
	frames   *link.Conn
	turns    admit.Turns
	answerer *worker.Worker // runs answerFinished
	ended    chan struct{}  // closed when nothing is read any more
	// spare holds calls that ended with a result. Only the goroutine that reads frames uses them
	// again, because it may be about to cancel one.
	spare sync.Pool

	noise atomic.Int64 // pings and invalid calls that paceNoise has not waited for

	// Owned by the goroutine that reads frames.
	requests   [link.Ops]*http.Request // see compactRequest
	noisePacer admit.Pacer

	// Owned by answerFinished.
	batch   []*linkCall
	payload []byte

	mu       sync.Mutex // guards the fields below
	calls    map[uint32]*linkCall
	bytes    int         // the sum of their cost
	finished []*linkCall // for answerFinished
	idle     *time.Timer // runs closeIfIdle
	node     link.Node   // as the client knows it
	standby  net.Conn    // the connection, while it is a standby that has had no call; otherwise nil
	used     bool        // a call has come since closeIfIdle last looked
	closing  bool        // new calls are rejected
	broken   bool        // nothing is read any more
}

func newLinkConn(h *Handler, upgrade *http.Request, frames *link.Conn) *linkConn {
	l := &linkConn{h: h, upgrade: upgrade, frames: frames, ended: make(chan struct{}), calls: make(map[uint32]*linkCall)}
	l.turns = admit.TurnsOf(upgrade.Context())
	l.spare.New = func() any { return new(linkCall) }
	l.answerer = worker.New(l.answerFinished, l.ended)
	return l
}

// compactRequest returns the request that all compact calls of an operation share for the checks.
func (l *linkConn) compactRequest(op link.Op) *http.Request {
	if l.requests[op] == nil {
		method, route := op.Route()
		l.requests[op] = l.newRequest(method, &url.URL{Path: route}, http.Header{})
	}
	return l.requests[op]
}

// newRequest returns a request from the caller who opened the link. It claims to be HTTP/2, because
// it needs the same care: other requests share its connection, and the caller can stop its answer.
func (l *linkConn) newRequest(method string, target *url.URL, header http.Header) *http.Request {
	header["Authorization"] = append(header["Authorization"], l.upgrade.Header["Authorization"]...)
	r := http.Request{
		Method: method, URL: target, Header: header, Body: http.NoBody, Proto: "HTTP/2.0", ProtoMajor: 2,
		Host: l.upgrade.Host, RemoteAddr: l.upgrade.RemoteAddr, TLS: l.upgrade.TLS,
	}
	return r.WithContext(l.upgrade.Context())
}

// serve reads frames until the connection ends, and then cancels the open calls.
func (l *linkConn) serve() error {
	l.queueNode(true)
	l.frames.Flush()
	l.mu.Lock()
	l.idle = time.AfterFunc(call.IdleTimeout, l.closeIfIdle)
	l.mu.Unlock()
	defer l.cancelAll()
	defer context.AfterFunc(l.h.draining, l.beginClosing)()
	for {
		f, err := l.frames.Read()
		if err == nil {
			err = l.receive(f)
		}
		if err != nil {
			return err
		}
		l.frames.Pace() // a client that doesn't read must not make the queue grow
		l.paceNoise()
	}
}

// paceNoise stops reading for a moment if the client sends too many pings and invalid calls.
func (l *linkConn) paceNoise() {
	if l.noise.Load() >= maxNoise {
		l.noise.Add(-maxNoise)
		delay, _ := l.noisePacer.Reserve(admit.Pace{Interval: noiseInterval}, time.Now())
		_ = admit.Sleep(l.h.links.closed, delay) // if this fails, so does the next read
	}
}

func (l *linkConn) receive(f link.Frame) error {
	switch f.Kind {
	case link.KindCall:
		return l.receiveCall(f)
	case link.KindRequest:
		return l.receiveRequest(f)
	case link.KindPing:
		l.noise.Add(1)
		l.queueNode(true)
		l.frames.Flush()
	case link.KindCancel:
		if c, _ := l.find(f.ID); c != nil {
			c.cancel()
		}
	case link.KindData, link.KindCredit:
		if _, stream := l.find(f.ID); stream != nil { // otherwise the call has just ended
			return stream.Receive(f)
		}
	default:
		return link.ErrProtocol
	}
	return nil
}

func (l *linkConn) receiveCall(f link.Frame) error {
	var compact link.Call
	if err := compact.Parse(f.Payload); err != nil {
		return err
	}
	if compact.Op != link.Renew { // a client renews all its leases at once, and must not lose them for that
		l.turns.AwaitCallTurn()
	}
	c, err := l.add(f, 0)
	if c == nil {
		return err
	}
	defer c.containPanic()
	if !c.startCompact(&compact) {
		c.startExpanded(&compact)
	}
	return nil
}

func (l *linkConn) receiveRequest(f link.Frame) error {
	var head link.Request
	if err := head.Parse(f.Payload); err != nil {
		return err
	}
	l.turns.AwaitCallTurn()
	c, err := l.add(f, head.Length)
	if c != nil {
		c.startRequest(head, nil)
	}
	return err
}

// add counts the call that f begins, until remove. It returns nil if the call must not run.
func (l *linkConn) add(f link.Frame, body int64) (*linkCall, error) {
	c := l.spare.Get().(*linkCall)
	*c = linkCall{conn: l, id: f.ID, cost: link.Cost(len(f.Payload), body)}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case c.id == 0 || l.calls[c.id] != nil || len(l.calls) >= link.MaxCalls || l.bytes+c.cost > link.MaxBytes:
		return nil, link.ErrProtocol
	case l.closing:
		l.frames.Send(link.Frame{Kind: link.KindReject, ID: c.id})
		return nil, nil
	}
	if l.standby != nil {
		markStandby(l.standby, false)
	}
	l.calls[c.id], l.used, l.standby = c, true, nil
	l.bytes += c.cost
	return c, nil
}

// remove frees the place of c. Call it before the last frame, which lets the client use the place again.
func (l *linkConn) remove(c *linkCall) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.calls, c.id)
	l.bytes -= c.cost
	if l.closing && len(l.calls) == 0 {
		l.answerer.Wake()
	}
}

func (l *linkConn) find(id uint32) (*linkCall, *link.Stream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.calls[id]; c != nil {
		return c, c.stream
	}
	return nil, nil
}

// addFinished passes a compact call to answerFinished. It never waits, because the cluster calls it.
func (l *linkConn) addFinished(c *linkCall) {
	l.mu.Lock()
	l.finished = append(l.finished, c)
	l.mu.Unlock()
	l.answerer.Wake()
}

// answerFinished answers the finished compact calls. It closes a link that is closing and has no calls.
func (l *linkConn) answerFinished() {
	l.mu.Lock()
	l.batch, l.finished = l.finished, l.batch[:0]
	over, broken := l.closing && len(l.calls) == 0, l.broken
	l.mu.Unlock()
	if over {
		if !broken {
			time.AfterFunc(lingerTime, l.frames.Close)
		}
		return
	}
	l.queueNode(false)
	for _, c := range l.batch {
		if time.Since(c.start) > call.AnswerTimeout {
			l.frames.Close() // the client reads too slowly, and its calls keep others out
		}
		if result, ok := c.finishCompact(); ok {
			l.payload = result.Append(l.payload[:0], c.op)
			l.remove(c)
			l.frames.Queue(link.Frame{Kind: link.KindResult, ID: c.id, Payload: l.payload})
			l.spare.Put(c)
			l.frames.Pace()
		}
	}
	clear(l.batch)
	l.frames.Flush()
}

// queueNode tells the client who leads if that has changed, or always.
func (l *linkConn) queueNode(always bool) {
	leader, _ := l.h.node.Leader()
	node := link.Node{Name: l.h.name, Leader: leader.HTTPAddress}
	l.mu.Lock()
	defer l.mu.Unlock()
	if always || node != l.node {
		l.node = node
		l.frames.Queue(link.Frame{Kind: link.KindNode, Payload: node.Append(nil)})
	}
}

func (l *linkConn) closeIfIdle() {
	l.mu.Lock()
	idle := !l.used && len(l.calls) == 0 && l.standby == nil
	l.used = false
	if !l.closing {
		l.idle.Reset(call.IdleTimeout)
	}
	l.mu.Unlock()
	if idle {
		l.beginClosing()
	}
	l.answerer.Wake() // the leader may have changed
}

// beginClosing rejects all further calls. The open ones still get their answers.
func (l *linkConn) beginClosing() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closing {
		l.closing = true
		l.frames.Send(link.Frame{Kind: link.KindClosing})
		l.answerer.Wake()
	}
}

func (l *linkConn) cancelAll() {
	l.frames.Close()
	close(l.ended)
	l.mu.Lock()
	l.closing, l.broken = true, true
	l.idle.Stop()
	calls := slices.Collect(maps.Values(l.calls))
	l.mu.Unlock()
	for _, c := range calls {
		c.cancel()
	}
	l.answerer.Wake()
}
