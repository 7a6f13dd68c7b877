//go:build linux

package fault

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// overLinks is a store that is reached over links, one for each node. It sends the frames of the Go
// client. But unlike that, it sends each call only once, so that a history shows every lost answer.
type overLinks []*nodeLink

func (s overLinks) do(ctx context.Context, node int, c *call) answer {
	l, err := s[node%len(s)].connect(ctx)
	if err != nil {
		return answer{Fate: unsent}
	}
	return l.do(ctx, c)
}

func (overLinks) name() string { return "a link" }

// fitsLink reports whether a link can carry c. The calls of operators always use HTTP.
func (c *call) fitsLink() bool {
	_, target, _, _ := request(c)
	path, _, _ := strings.Cut(target, "?")
	return link.Carries(path)
}

// nodeLink has the link to one node, which many workers share.
type nodeLink struct {
	run     *run
	address harness.Client
	current atomic.Pointer[openLink] // nil if there is none
}

// connect returns the current link, or opens a new one.
func (n *nodeLink) connect(ctx context.Context) (*openLink, error) {
	if l := n.current.Load(); l != nil {
		return l, nil
	}
	frames, err := upgrade(ctx, n.address)
	if err != nil {
		return nil, err
	}
	l := &openLink{node: n, frames: frames, broken: make(chan struct{})}
	if !n.current.CompareAndSwap(nil, l) { // another worker was faster
		frames.Close()
		return n.connect(ctx)
	}
	go l.read()
	return l, nil
}

func upgrade(ctx context.Context, to harness.Client) (*link.Conn, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, to.URL+wire.RouteLink, nil)
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {link.Protocol}}
	if to.Secret != "" {
		r.Header.Set("Authorization", "Bearer "+to.Secret)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", r.Host)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = r.Write(conn) // if this fails, so does the read
	in := bufio.NewReader(conn)
	response, err := http.ReadResponse(in, r)
	if err == nil && response.StatusCode != http.StatusSwitchingProtocols {
		err = fmt.Errorf("the Upgrade was answered with %s", response.Status)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return link.NewConn(conn, in), nil
}

// openLink is one connection.
type openLink struct {
	node    *nodeLink
	frames  *link.Conn
	broken  chan struct{} // closed when read ends
	heard   atomic.Int64  // number of frames from the node
	pending sync.Map      // *linkCall by ID

	sending sync.Mutex // guards lastID
	lastID  uint32
}

// linkCall is a call that the node has not ended yet.
type linkCall struct {
	*call
	response harness.Answer // as far as it has arrived
	ended    chan answer
}

func (l *openLink) do(ctx context.Context, c *call) answer {
	pending := &linkCall{call: c, ended: make(chan answer, 1)}
	began, heard := time.Now(), l.heard.Load()
	id := l.send(pending)
	select {
	case a := <-pending.ended:
		return a
	case <-l.broken:
	case <-ctx.Done():
		l.frames.Send(link.Frame{Kind: link.KindCancel, ID: id})
		if l.heard.Load() == heard && time.Since(began) > callLimit/2 {
			l.frames.Close() // after a partition, TCP may take long to try again
		}
	}
	return answer{Fate: unknown}
}

func (l *openLink) send(c *linkCall) (id uint32) {
	l.sending.Lock()
	defer l.sending.Unlock()
	l.lastID++
	l.pending.Store(l.lastID, c)
	for _, f := range framesOf(c.call) {
		f.ID = l.lastID
		l.frames.Send(f)
	}
	return l.lastID
}

// read passes answers to their callers until the link breaks.
func (l *openLink) read() {
	var err error
	for err == nil {
		var f link.Frame
		if f, err = l.frames.Read(); err == nil {
			l.heard.Add(1)
			err = l.receive(f)
		}
	}
	if errors.Is(err, link.ErrProtocol) {
		l.node.run.fail("link to %s: %v", l.node.address.URL, err)
	}
	l.node.current.CompareAndSwap(l, nil)
	l.frames.Close()
	close(l.broken)
}

func (l *openLink) receive(f link.Frame) (err error) {
	if f.Kind == link.KindClosing {
		l.node.current.CompareAndSwap(l, nil)
	}
	if f.ID == 0 {
		return nil
	}
	found, ok := l.pending.Load(f.ID)
	if !ok {
		return fmt.Errorf("frame of kind %d after the end of its call: %w", f.Kind, link.ErrProtocol)
	}
	c := found.(*linkCall)
	var a answer
	switch f.Kind {
	case link.KindResponse:
		var head link.Response
		err = head.Parse(f.Payload)
		c.response.Status, c.response.Header = head.Status, head.Header
		return err
	case link.KindData: // bodies are so short that they need no credit
		c.response.Body = append(c.response.Body, f.Payload...)
		return nil
	case link.KindResult:
		l.node.run.count(compactAnswer)
		a, err = understandResult(c.call, f.Payload)
	case link.KindEnd:
		a = understand(c.call, c.response)
	case link.KindAbort:
		a.Fate = unknown
	case link.KindReject:
		a.Fate = unsent
	default:
		return fmt.Errorf("frame of kind %d: %w", f.Kind, link.ErrProtocol)
	}
	l.pending.Delete(f.ID)
	c.ended <- a
	return err
}

var compactOps = map[operation]link.Op{
	opGet: link.Get, opPut: link.Put, opDelete: link.Delete, opAcquire: link.Acquire, opRenew: link.Renew, opRelease: link.Release,
}

// framesOf returns the frames of a call, in the compact form if there is one.
func framesOf(c *call) []link.Frame {
	op, ok := compactOps[c.Op]
	if !ok || c.WaitMs > 0 {
		return requestFrames(c)
	}
	compact := link.Call{
		Op: op, Key: c.Scope, RequestID: c.ID, HasBase: c.Base != 0, Base: c.Base, HasToken: c.Token != 0, Token: c.Token,
		Holder: "worker", TTLMs: c.TTLMs, Fence: c.Fence, LeaseID: c.Lease,
	}
	for _, w := range c.Writes {
		if compact.Value = []byte(w.Value); w.If != nil {
			compact.If, compact.Revision = link.IfRevision, *w.If
		}
	}
	return []link.Frame{{Kind: link.KindCall, Payload: compact.Append(nil)}}
}

func requestFrames(c *call) []link.Frame {
	method, path, header, body := request(c)
	head := link.Request{Method: method, Target: path, Header: http.Header{}}
	for name, value := range header {
		head.Header.Set(name, value)
	}
	if body == nil {
		return []link.Frame{{Kind: link.KindRequest, Payload: head.Append(nil)}}
	}
	data, _ := json.Marshal(body) // the types of package wire can always be encoded
	head.Length = int64(len(data))
	head.Header.Set("Content-Type", wire.TypeJSON)
	return []link.Frame{{Kind: link.KindRequest, Payload: head.Append(nil)}, {Kind: link.KindData, Payload: data}}
}

// understandResult returns what a compact answer says about a call.
func understandResult(c *call, payload []byte) (answer, error) {
	var r link.Result
	if err := r.Parse(payload, compactOps[c.Op]); err != nil {
		return answer{Fate: unknown}, err
	}
	a := answer{Fate: applied, Revision: r.Revision}
	if c.Op == opGet {
		a.Keys = map[string]value{c.Scope: {string(r.Value), r.ValueRevision, r.Version}}
		return a, nil
	}
	a.Token, a.Lease = r.Token, r.LeaseID
	if r.Version != 0 {
		a.Versions = []uint64{r.Version}
	}
	return a, nil
}
