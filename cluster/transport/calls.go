package transport

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Two nodes keep one connection for all their calls. Each call has an ID, so a slow one does not
// delay the others.
//
//	request:   | length | call ID | method | payload ... |
//	response:  | length | call ID | status | payload ... |
//
// length has 4 bytes and counts everything after itself. The call ID has 8 bytes. Both are big
// endian. method and status have one byte. A response has one of the statuses below.
const (
	callHead     = 4 + 8 + 1
	MaxPayload   = 8 << 20 // bytes; enough for the largest transaction
	maxCallError = 1 << 10 // bytes of an error's text

	// Limits of what is served at the same time. If there are more calls on one connection, they
	// wait. If there are more bytes from one node, on all its connections, large calls are refused. Small calls never are:
	// reads, elections and the holders of locks depend on them.
	MaxServedCalls = 16_384
	maxServedBytes = 64 << 20 // of payloads
	smallCall      = 4 << 10  // bytes of a payload; enough to renew a lock

	// writeLimit is how long the other node may read nothing before the connection is closed. A
	// stopped process keeps its connections open.
	writeLimit = 10 * time.Second
	writePiece = 64 << 10 // bytes that it must read in that time

	// methodPing only asks for an answer. A node that doesn't know it answers with an error, which is as good.
	methodPing byte = 0

	statusAnswer byte = 0 // the payload is the answer
	statusError  byte = 1 // the payload is the text of an error
	statusBusy   byte = 2 // the call was not served
)

// Caller calls another node.
type Caller interface {
	// Call returns the answer of the node with server ID id at addr. An error is ErrBusy, a
	// *NotSentError, a *LostError or a *RemoteError.
	Call(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, method byte, payload []byte) ([]byte, error)
	// Start is Call for a caller that does not wait. It keeps the payload.
	Start(id raft.ServerID, addr raft.ServerAddress, method byte, payload []byte, done Answer) Pending
	// Close ends every call under way.
	Close() error
}

// Answer takes the result of a call. It is called exactly once, on any goroutine, and must not block.
type Answer = func(payload []byte, err error)

// Pending is a call that was started.
type Pending interface {
	// Abandon ends the call with a *NotSentError or a *LostError, unless it has ended already.
	Abandon(reason error)
}

// ErrBusy means that the other node refused the call without doing anything, because it serves
// too many large calls of this node.
var ErrBusy = errors.New("the other node is busy with the calls of this one")

// NotSentError means that the call never reached the other node.
type NotSentError struct{ Err error }

// Error returns the cause.
func (e *NotSentError) Error() string { return "call not sent: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *NotSentError) Unwrap() error { return e.Err }

// LostError means that no answer came. The other node may have served the call.
type LostError struct{ Err error }

// Error returns the cause.
func (e *LostError) Error() string { return "response to the call lost: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *LostError) Unwrap() error { return e.Err }

// RemoteError is an error of the other node.
type RemoteError struct{ Text string }

// Error returns the other node's text.
func (e *RemoteError) Error() string { return e.Text }

// Peers calls other nodes through a Port.
type Peers struct {
	port  *Port
	limit time.Duration // to connect

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	mu    sync.Mutex
	lines map[target]*line
}

// target includes the address, because a copy of a member that has moved may still run at the old one.
type target struct {
	id   raft.ServerID
	addr raft.ServerAddress
}

// NewPeers returns a caller that tries to connect for no longer than limit.
func NewPeers(port *Port, limit time.Duration) *Peers {
	p := &Peers{port: port, limit: limit, lines: make(map[target]*line)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Close ends every call under way.
func (p *Peers) Close() error {
	p.mu.Lock()
	p.cancel()
	lines := slices.Collect(maps.Values(p.lines))
	p.mu.Unlock()
	for _, l := range lines {
		l.end(net.ErrClosed)
	}
	return nil
}

// Call implements Caller.
func (p *Peers) Call(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, method byte, payload []byte) (reply []byte, err error) {
	if ctx.Err() != nil {
		return nil, &NotSentError{context.Cause(ctx)}
	}
	answered := make(chan struct{})
	call := p.Start(id, addr, method, payload, func(answer []byte, failure error) {
		reply, err = answer, failure
		close(answered)
	})
	select {
	case <-answered:
	case <-ctx.Done():
		call.Abandon(context.Cause(ctx))
		<-answered
	}
	return reply, err
}

// Start implements Caller. Only the node with server ID id can answer, because the handshake
// checks it.
func (p *Peers) Start(id raft.ServerID, addr raft.ServerAddress, method byte, payload []byte, done Answer) Pending {
	call := &pendingCall{line: p.line(target{id, addr}), method: method, payload: payload, size: len(payload), done: done}
	if err := call.line.add(call); err != nil {
		done(nil, &NotSentError{err})
	}
	return call
}

func (p *Peers) line(to target) *line {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lines[to]
	if l == nil {
		l = &line{peers: p, to: to, calls: make(map[uint64]*pendingCall)}
		p.lines[to] = l
	}
	return l
}

// line is the connection to one node. If it breaks, the next call connects again.
type line struct {
	peers *Peers
	to    target

	// Guarded by mu. Whoever removes a call from calls answers it, after unlocking mu.
	mu      sync.Mutex
	dialing bool
	conn    net.Conn                // nil while there is none
	out     *outbox                 // of conn
	last    uint64                  // the newest call ID
	calls   map[uint64]*pendingCall // all were sent if there is a conn, and none otherwise
	drained bool                    // the newest call was answered, so the other node has read everything
}

type pendingCall struct {
	line    *line
	id      uint64
	method  byte
	payload []byte // until it is sent
	size    int    // of the payload
	done    Answer
}

// add sends a call, or keeps it until there is a connection.
func (l *line) add(call *pendingCall) error {
	if len(call.payload) > MaxPayload {
		return fmt.Errorf("payload of %d bytes is larger than %d", len(call.payload), MaxPayload)
	}
	if l.peers.ctx.Err() != nil {
		return net.ErrClosed
	}
	l.mu.Lock()
	if l.drained && len(call.payload) == 0 && l.out.hold() {
		// A few bytes fit into an empty connection, so this does not block. Each read waits for
		// such a question, and to wake the writer takes longer than the write.
		defer l.out.flush(callHead)
	}
	defer l.mu.Unlock()
	l.last++
	call.id = l.last
	if l.conn != nil && !l.send(call) {
		return errLineBroke
	}
	l.calls[call.id] = call
	if l.conn == nil && !l.dialing {
		l.dialing = true
		go l.dial()
	}
	return nil
}

// send queues one request. If it returns true, nobody knows whether it reaches the other node.
func (l *line) send(call *pendingCall) bool {
	if !l.out.add(call.id, call.method, call.payload) {
		return false
	}
	call.payload, l.drained = nil, false
	return true
}

// waits implements pinger.
func (l *line) waits() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.calls) > 0
}

// ping implements pinger.
func (l *line) ping() (ahead int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, call := range l.calls {
		ahead = max(ahead, call.size)
	}
	if l.conn != nil {
		l.last++
		l.send(&pendingCall{id: l.last, method: methodPing}) // not in calls, because nobody waits for it
	}
	return ahead
}

// dial connects, and then sends the calls that wait. It continues if their callers give up.
// Otherwise readers would never reach a distant node, because they only wait for the nearest
// majority.
func (l *line) dial() {
	p := l.peers
	conn, err := p.port.dialGuarded(p.ctx, protocolCalls, l.to, p.limit, l)
	l.mu.Lock()
	l.dialing = false
	if err == nil && p.ctx.Err() != nil {
		err = errors.Join(net.ErrClosed, conn.Close())
	}
	if err == nil {
		l.conn, l.out = conn, newOutbox(conn)
		go l.receive(conn)
	}
	var unsent []*pendingCall
	for _, id := range slices.Sorted(maps.Keys(l.calls)) {
		if err != nil || !l.send(l.calls[id]) {
			unsent = append(unsent, l.calls[id])
			delete(l.calls, id)
		}
	}
	l.mu.Unlock()
	if err == nil {
		err = errLineBroke
	}
	for _, call := range unsent {
		call.done(nil, &NotSentError{err})
	}
}

func (l *line) current() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn
}

// Abandon implements Pending.
func (c *pendingCall) Abandon(reason error) {
	l := c.line
	l.mu.Lock()
	open := l.calls[c.id] == c
	delete(l.calls, c.id)
	conn := l.conn
	l.mu.Unlock()
	switch {
	case !open:
	case conn == nil:
		c.done(nil, &NotSentError{reason})
	default:
		c.done(nil, &LostError{reason})
	}
}

func (l *line) receive(conn net.Conn) {
	r := bufio.NewReaderSize(conn, 64<<10)
	for {
		id, status, payload, err := readCall(r)
		if err != nil {
			l.drop(conn, err)
			return
		}
		l.mu.Lock()
		if l.conn != conn { // dropped, with answers still in the buffer
			l.mu.Unlock()
			return
		}
		call := l.calls[id]
		delete(l.calls, id)
		l.drained = l.drained || id == l.last
		l.mu.Unlock()
		switch {
		case call == nil: // abandoned, or a ping
		case status == statusAnswer:
			call.done(payload, nil)
		case status == statusBusy:
			call.done(nil, ErrBusy)
		default:
			call.done(nil, &RemoteError{string(payload)})
		}
	}
}

var errLineBroke = errors.New("connection broke")

// drop closes a broken connection and fails all its calls.
func (l *line) drop(conn net.Conn, err error) {
	_ = conn.Close()
	l.mu.Lock()
	if l.conn != conn {
		l.mu.Unlock()
		return
	}
	l.out.end()
	lost := l.calls
	l.conn, l.drained, l.calls = nil, false, make(map[uint64]*pendingCall)
	l.mu.Unlock()
	for _, call := range lost {
		call.done(nil, &LostError{err})
	}
}

func (l *line) end(err error) {
	if conn := l.current(); conn != nil {
		l.drop(conn, err)
	}
}

func appendCall(b []byte, id uint64, tag byte, payload []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(callHead-4+len(payload)))
	b = binary.BigEndian.AppendUint64(b, id)
	return append(append(b, tag), payload...)
}

func readCall(r io.Reader) (id uint64, tag byte, payload []byte, err error) {
	id, tag, size, err := readCallHead(r)
	if err != nil {
		return 0, 0, nil, err
	}
	payload = make([]byte, size)
	if _, err := io.ReadFull(r, payload); err != nil {
		return 0, 0, nil, err
	}
	return id, tag, payload, nil
}

func readCallHead(r io.Reader) (id uint64, tag byte, size int64, err error) {
	var head [callHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, 0, 0, err
	}
	size = int64(binary.BigEndian.Uint32(head[:])) - (callHead - 4)
	if size < 0 || size > MaxPayload {
		return 0, 0, 0, fmt.Errorf("frame of %d bytes", size)
	}
	return binary.BigEndian.Uint64(head[4:]), head[12], size, nil
}
