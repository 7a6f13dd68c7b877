package transport

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/test/kit/proxy"
)

// testNode accepts connections from a and b, and answers calls with serve.
type testNode struct {
	cluster string
	members map[raft.ServerID]raft.ServerAddress
	serve   serveFunc
	removed atomic.Bool // a was removed, and this node leads
}

type serveFunc func(ctx context.Context, from raft.ServerID, method byte, payload []byte) ([]byte, error)

func (n *testNode) ClusterID() string                             { return n.cluster }
func (n *testNode) Expects(id raft.ServerID) bool                 { return id == a && !n.removed.Load() || id == b }
func (n *testNode) Expelled(id raft.ServerID) bool                { return id == a }
func (n *testNode) AddressOf(id raft.ServerID) raft.ServerAddress { return n.members[id] }
func (n *testNode) StartPeer(byte, []byte, Answer) bool           { return false }
func (n *testNode) ServePeer(ctx context.Context, from raft.ServerID, method byte, payload []byte) ([]byte, error) {
	return n.serve(ctx, from, method, payload)
}

func echo(_ context.Context, from raft.ServerID, method byte, payload []byte) ([]byte, error) {
	if method == 9 {
		return nil, errors.New("no such thing")
	}
	return append([]byte(from[:1]+" "), payload...), nil
}

// keyOf returns the key of a node. It depends on the name only.
func keyOf(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func serverID(name string) raft.ServerID {
	return raft.ServerID(name + "-" + InstanceID(keyOf(name).Public().(ed25519.PublicKey)))
}

// Every test has these nodes. Ports of a and b let in each other, and refuse c.
var a, b, c = serverID("a"), serverID("b"), serverID("c")

func listen(t *testing.T, self raft.ServerID, clusterID string, serve serveFunc) *Port {
	t.Helper()
	p, err := Listen(Config{Bind: "127.0.0.1:0", Self: self, Key: keyOf(string(self[0]))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	p.Serve(&testNode{cluster: clusterID, serve: serve})
	return p
}

func call(t *testing.T, from *Port, to *Port, id raft.ServerID, payload string) ([]byte, error) {
	t.Helper()
	peers := NewPeers(from, 10*time.Second)
	defer peers.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return peers.Call(ctx, id, raft.ServerAddress(to.Addr().String()), 1, []byte(payload))
}

// If this fails, strangers learn something from a node, or can keep connections open. Whatever does
// not speak TLS gets no answer.
func TestStrangersGetNothing(t *testing.T) {
	port := listen(t, b, "c1", echo)
	for name, sent := range map[string]string{
		"http":              "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
		"greeting in plain": "FKV\x01\x02\x02c1\x01a\x01b",
		"sslv2":             "\x80\x2e\x01\x00\x02",
		"nothing":           "",
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := net.Dial("tcp", port.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = io.WriteString(conn, sent)
			_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
			got, err := io.ReadAll(conn)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal("the connection stays open")
			}
			if len(got) > 0 {
				t.Errorf("a stranger got %q", got)
			}
		})
	}
}

// If this fails, a node that is no member can read or change the store, or a member gets in under
// the name of another.
func TestWhoIsLetIn(t *testing.T) {
	port := listen(t, b, "c1", echo)
	for name, try := range map[string]struct {
		as      raft.ServerID
		key     string
		cluster string
		answer  string // of the error
	}{
		"a member":                  {a, "a", "c1", ""},
		"a member, without its key": {a, "c", "c1", "refused"},
		"a stranger":                {c, "c", "c1", "refused"},
		"of another cluster":        {a, "a", "c2", "refused"},
		"of no cluster":             {a, "a", "", "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			from, err := Listen(Config{Bind: "127.0.0.1:0", Self: try.as, Key: keyOf(try.key)})
			if err != nil {
				t.Fatal(err)
			}
			defer from.Close()
			from.Serve(&testNode{cluster: try.cluster, serve: echo})
			answer, err := call(t, from, port, b, "hi")
			switch {
			case try.answer == "" && (err != nil || string(answer) != "a hi"):
				t.Errorf("got %q, %v", answer, err)
			case try.answer != "" && (err == nil || !strings.Contains(err.Error(), try.answer)):
				t.Errorf("got %q, %v, want an error with %q", answer, err, try.answer)
			}
		})
	}
}

// If this fails, a removed member still takes part over connections that it opened before.
func TestRemovedMemberIsCutOff(t *testing.T) {
	to, from := listen(t, b, "c1", echo), listen(t, a, "c1", echo)
	peers := NewPeers(from, 10*time.Second)
	defer peers.Close()
	send := func() error {
		_, err := peers.Call(t.Context(), b, raft.ServerAddress(to.Addr().String()), 1, nil)
		return err
	}
	if err := send(); err != nil {
		t.Fatal(err)
	}
	to.node.(*testNode).removed.Store(true)
	if _, lost := errors.AsType[*LostError](send()); !lost {
		t.Error("a call over the old connection was answered")
	}
	if err := send(); !errors.Is(err, ErrRemoved) {
		t.Errorf("over a new connection: %v, want %v", err, ErrRemoved)
	}
}

// If this fails, a removed member can send one last call: TLS returns data together with an error if an
// alert follows it.
func TestLastCallOfRemovedMember(t *testing.T) {
	node := &testNode{}
	node.removed.Store(true)
	conn := &memberConn{quickConn: quickConn{endingConn{}, &fakeConn{}}, id: a, node: node}
	if got, _ := io.ReadAll(conn); len(got) > 0 {
		t.Errorf("the node reads %q", got)
	}
}

// endingConn returns its data together with its end.
type endingConn struct{ net.Conn }

func (endingConn) Read(b []byte) (int, error) { return copy(b, "call"), io.EOF }

// TestAnotherAtTheAddress: a member may now run at the old address of another. Its answers must not
// count as those of the other. Otherwise an entry has fewer copies than Raft believes.
func TestAnotherAtTheAddress(t *testing.T) {
	there := listen(t, b, "c1", echo)
	answers := there.RaftTransport(10 * time.Second)
	t.Cleanup(func() { _ = answers.Close() })
	go func() {
		for rpc := range answers.Consumer() {
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		}
	}()
	from := listen(t, a, "c1", echo)
	at := raft.ServerAddress(there.Addr().String())
	from.node.(*testNode).members = map[raft.ServerID]raft.ServerAddress{b: at, c: at}
	transport := from.RaftTransport(10 * time.Second)
	t.Cleanup(func() { _ = transport.Close() })
	for id, reached := range map[raft.ServerID]bool{b: true, c: false} {
		var answer raft.AppendEntriesResponse
		err := transport.AppendEntries(id, "127.0.0.1:1", new(raft.AppendEntriesRequest), &answer)
		if answer.Success != reached || (err == nil) != reached {
			t.Errorf("append to %s: success %v, error %v", id, answer.Success, err)
		}
	}
	if got := string(transport.EncodePeer(a, "")); got != from.Addr().String() {
		t.Errorf("the node gives its address as %q, want %q", got, from.Addr())
	}
}

// TestIdleConnections: connections that send nothing are soon closed, and don't keep a member from
// connecting. If this fails, anybody can keep the cluster from electing a leader.
func TestIdleConnections(t *testing.T) {
	port := listen(t, b, "c1", echo)
	var idle []net.Conn
	for range maxSilent + 16 {
		conn, err := net.Dial("tcp", port.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		idle = append(idle, conn)
	}
	if _, err := call(t, listen(t, a, "c1", echo), port, b, "hi"); err != nil {
		t.Errorf("with idle connections: %v", err)
	}
	for _, conn := range idle {
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		if n, err := conn.Read(make([]byte, 1)); n != 0 || err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("an idle connection got %d bytes, %v", n, err)
		}
	}
}

// fakeConn is a connection from an address.
type fakeConn struct {
	net.Conn
	from   string
	closed bool
}

func (a *fakeConn) RemoteAddr() net.Addr { return hostPort(a.from + ":1") }
func (a *fakeConn) Close() error         { a.closed = true; return nil }

// TestHandshakeLimits: if an address opens too many connections, its own are closed first, and
// those of members never. If this fails, anybody can keep members from connecting.
func TestHandshakeLimits(t *testing.T) {
	h := handshakes{members: map[netip.Addr]bool{}}
	arrive := func(from string) *fakeConn {
		a := &fakeConn{from: from}
		h.begin(a)
		return a
	}
	h.noteMember(&fakeConn{from: "10.0.0.1"})
	member, stranger := arrive("10.0.0.1"), arrive("10.9.0.1")
	first := arrive("10.9.0.2")
	for range maxSilentFrom {
		arrive("10.9.0.2")
	}
	if !first.closed || stranger.closed {
		t.Errorf("after too many from one address: its oldest is closed %v, another's %v", first.closed, stranger.closed)
	}
	for i := range 2 * maxSilent {
		arrive(fmt.Sprintf("10.1.0.%d", i))
	}
	if !stranger.closed || member.closed {
		t.Errorf("after too many from everywhere: a stranger's is closed %v, a member's %v", stranger.closed, member.closed)
	}
	if h.end(stranger) || !h.end(member) || len(h.waiting) != maxSilent {
		t.Errorf("%d connections are left, want %d", len(h.waiting), maxSilent)
	}
}

// TestCallErrors: a call that the other node may have served never fails with NotSentError. If this
// fails, a client is told that its write was not applied although it was.
func TestCallErrors(t *testing.T) {
	served := make(chan struct{}, 1)
	hang := func(ctx context.Context, _ raft.ServerID, _ byte, _ []byte) ([]byte, error) {
		served <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	from := listen(t, a, "c1", echo)
	address := func(p *Port) raft.ServerAddress { return raft.ServerAddress(p.Addr().String()) }

	t.Run("not sent", func(t *testing.T) {
		gone := listen(t, b, "c1", echo)
		_ = gone.Close()
		stranger := listen(t, b, "c2", echo)
		closed := NewPeers(from, time.Second)
		_ = closed.Close()
		peers := NewPeers(from, 10*time.Second)
		defer peers.Close()
		for name, try := range map[string]func() error{
			"nobody listens":  func() error { _, err := peers.Call(t.Context(), b, address(gone), 1, nil); return err },
			"another cluster": func() error { _, err := peers.Call(t.Context(), b, address(stranger), 1, nil); return err },
			"too large": func() error {
				_, err := peers.Call(t.Context(), b, address(gone), 1, make([]byte, MaxPayload+1))
				return err
			},
			"caller is closed": func() error { _, err := closed.Call(t.Context(), b, address(gone), 1, nil); return err },
		} {
			var notSent *NotSentError
			if err := try(); !errors.As(err, &notSent) {
				t.Errorf("%s: %v, want a NotSentError", name, err)
			}
		}
	})
	t.Run("lost", func(t *testing.T) {
		for name, end := range map[string]func(cancel func(), peers *Peers, to *Port){
			"callee closes": func(_ func(), _ *Peers, to *Port) { _ = to.Close() },
			"caller closes": func(_ func(), peers *Peers, _ *Port) { _ = peers.Close() },
			"context ends":  func(cancel func(), _ *Peers, _ *Port) { cancel() },
		} {
			to := listen(t, b, "c1", hang)
			peers := NewPeers(from, 10*time.Second)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { _, err := peers.Call(ctx, b, address(to), 1, []byte("x")); done <- err }()
			<-served
			end(cancel, peers, to)
			var lost *LostError
			if err := <-done; !errors.As(err, &lost) {
				t.Errorf("%s: %v, want a LostError", name, err)
			}
			cancel()
			_ = peers.Close()
		}
	})
	t.Run("remote", func(t *testing.T) {
		peers := NewPeers(from, 10*time.Second)
		defer peers.Close()
		_, err := peers.Call(t.Context(), b, address(listen(t, b, "c1", echo)), 9, nil)
		var remote *RemoteError
		if !errors.As(err, &remote) || remote.Text != "no such thing" {
			t.Errorf("%v, want the handler's own error", err)
		}
	})
}

// TestCallsShareALine: calls on one connection get their own answers, in whatever order they come.
// If the connection breaks, the next call opens another one. The largest payload gets through.
func TestCallsShareALine(t *testing.T) {
	from := listen(t, a, "c1", echo)
	first := make(chan struct{})
	to := listen(t, b, "c1", func(ctx context.Context, id raft.ServerID, method byte, payload []byte) ([]byte, error) {
		if string(payload) == "0" {
			<-first // answered after all others
		}
		return echo(ctx, id, method, payload)
	})
	peers := NewPeers(from, 10*time.Second)
	defer peers.Close()
	address := raft.ServerAddress(to.Addr().String())
	var others, all sync.WaitGroup
	others.Add(99)
	for i := range 100 {
		all.Go(func() {
			answer, err := peers.Call(t.Context(), b, address, 1, fmt.Append(nil, i))
			if err != nil || string(answer) != fmt.Sprint("a ", i) {
				t.Errorf("call %d: %q, %v", i, answer, err)
			}
			if i > 0 {
				others.Done()
			}
		})
	}
	others.Wait()
	close(first)
	all.Wait()
	line := peers.line(target{b, raft.ServerAddress(address)})
	line.end(errors.New("cut"))
	big := strings.Repeat("x", MaxPayload-len("a "))
	if answer, err := peers.Call(t.Context(), b, address, 1, []byte(big)); err != nil || string(answer) != "a "+big {
		t.Errorf("on a new line: %d bytes, %v", len(answer), err)
	}
}

// TestSilentPeer: while a host drops all packets, callers give up after their own timeout, not that
// of the connection. Otherwise more and more of them pile up on a busy leader. All of them share
// one attempt to connect, and so do later callers.
func TestSilentPeer(t *testing.T) {
	to := listen(t, b, "c1", echo)
	silent := proxy.NewTCP(t, to.Addr().String())
	silent.Hold(proxy.Requests)
	peers := NewPeers(listen(t, a, "c1", echo), time.Minute)
	defer peers.Close()
	call := func(ctx context.Context) error {
		_, err := peers.Call(ctx, b, raft.ServerAddress(silent.Address()), 1, nil)
		return err
	}
	impatient, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	gaveUp := make(chan error)
	for range 100 {
		go func() { gaveUp <- call(impatient) }()
	}
	for range 100 {
		select {
		case err := <-gaveUp:
			if _, ok := errors.AsType[*NotSentError](err); !ok || !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("%v, want a call that was not sent in time", err)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("callers wait longer than their timeout")
		}
	}
	silent.Heal()
	if err := call(t.Context()); err != nil {
		t.Errorf("when the host is back: %v", err)
	}
	if n := silent.Accepted(); n != 1 {
		t.Errorf("101 callers dialed %d times", n)
	}
}

// TestServedBytesAreLimited: if this fails, the large writes that one node forwards can use up the
// memory of another, or their writers don't learn that nothing was written.
func TestServedBytesAreLimited(t *testing.T) {
	served, release := make(chan struct{}, 100), make(chan struct{})
	to := listen(t, b, "c1", func(_ context.Context, _ raft.ServerID, _ byte, payload []byte) ([]byte, error) {
		if len(payload) > smallCall {
			served <- struct{}{}
			<-release
		}
		return nil, nil
	})
	peers := NewPeers(listen(t, a, "c1", echo), 10*time.Second)
	defer peers.Close()
	large := make([]byte, MaxPayload)
	send := func(payload []byte) error {
		_, err := peers.Call(t.Context(), b, raft.ServerAddress(to.Addr().String()), 1, payload)
		return err
	}
	var calls sync.WaitGroup
	for range maxServedBytes / MaxPayload {
		calls.Go(func() {
			if err := send(large); err != nil {
				t.Errorf("a call that fits: %v", err)
			}
		})
		<-served
	}
	if err := send(large); !errors.Is(err, ErrBusy) {
		t.Errorf("a call too many: %v, want %v", err, ErrBusy)
	}
	second := NewPeers(listen(t, a, "c1", echo), 10*time.Second)
	defer second.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := second.Call(ctx, b, raft.ServerAddress(to.Addr().String()), 1, large); !errors.Is(err, ErrBusy) {
		t.Errorf("the same on another connection: %v, want %v", err, ErrBusy)
	}
	if err := send(make([]byte, smallCall)); err != nil {
		t.Errorf("a small call, like the renewal of a lock, beside the large ones: %v", err)
	}
	close(release)
	calls.Wait()
	go func() { <-served }()
	if err := send(large); err != nil {
		t.Errorf("when the others are served: %v", err)
	}
}

// flood is a connection on which calls arrive. Their payloads cost nothing.
type flood struct {
	net.Conn
	calls io.Reader
}

func (f flood) Read(b []byte) (int, error) { return f.calls.Read(b) }

type anything struct{}

func (anything) Read(b []byte) (int, error) { return len(b), nil }

// If this fails, one member that sends large calls without end uses up the memory of another.
func TestFloodOfLargeCalls(t *testing.T) {
	head := appendCall(nil, 1, 1, make([]byte, MaxPayload))[:callHead]
	var calls []io.Reader
	for range 4096 {
		calls = append(calls, bytes.NewReader(head), io.LimitReader(anything{}, MaxPayload))
	}
	ours, theirs := net.Pipe()
	go io.Copy(io.Discard, theirs)
	var served atomic.Int32
	node := &testNode{serve: func(ctx context.Context, _ raft.ServerID, _ byte, payload []byte) ([]byte, error) {
		served.Add(1)
		<-ctx.Done() // when all calls have come
		runtime.KeepAlive(payload)
		return nil, nil
	}}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	most := memory.Sys + 256<<20
	servePeer(flood{ours, io.MultiReader(calls...)}, a, node, new(atomic.Int64))
	if runtime.ReadMemStats(&memory); memory.Sys > most || served.Load() == 0 {
		t.Errorf("for 4,096 calls of 8 MiB the node takes %d MiB more than it may, and serves %d", (int64(memory.Sys)-int64(most))>>20, served.Load())
	}
}

// If this fails, a damaged call makes a node panic, or two nodes read it differently.
func FuzzFrames(f *testing.F) {
	f.Add(appendCall(nil, 7, 1, []byte("payload")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if id, tag, payload, err := readCall(bytes.NewReader(b)); err == nil && !bytes.HasPrefix(b, appendCall(nil, id, tag, payload)) {
			t.Fatalf("%x does not read back", b)
		}
	})
}

// TestCallEndsTheNode: a disk can fail while the node answers a call. The node must then be able to
// close its connections without waiting for that call. Otherwise the others keep following it.
func TestCallEndsTheNode(t *testing.T) {
	var transport *raft.NetworkTransport
	closed := make(chan struct{})
	there := listen(t, b, "c1", func(context.Context, raft.ServerID, byte, []byte) ([]byte, error) {
		_ = transport.Close()
		close(closed)
		return nil, nil
	})
	transport = there.RaftTransport(10 * time.Second)
	_, _ = call(t, listen(t, a, "c1", echo), there, b, "hi")
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Fatal("Close waits for the call that called it")
	}
}

// TestOutboxLimit: only a limited number of bytes waits for a peer that reads nothing. If this
// fails, one stopped node uses up the memory of the others.
func TestOutboxLimit(t *testing.T) {
	to := listen(t, b, "c1", echo)
	from := listen(t, a, "c1", echo)
	conn, err := from.dial(t.Context(), protocolCalls, to.Addr().String(), b, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	out := &outbox{conn: conn, most: maxWaiting, wake: make(chan struct{}, 1)} // nobody writes
	defer conn.Close()
	frame := make([]byte, 1<<20)
	added := 0
	for out.add(1, 1, frame) {
		added += len(frame)
	}
	if added == 0 || len(out.waiting) > maxWaiting+callHead*added/len(frame) {
		t.Errorf("%d bytes are waiting, the limit is %d", len(out.waiting), maxWaiting)
	}
	out.end()
	if out.add(1, 1, nil) {
		t.Error("add accepted a frame after end")
	}
}

// If this fails, a node cannot vote while it waits for the rest of a snapshot from a silent leader.
// A stream that is only idle must stay open.
func TestSilenceDuringSnapshot(t *testing.T) {
	there, from := listen(t, b, "c1", echo), listen(t, a, "c1", echo)
	from.node.(*testNode).members = map[raft.ServerID]raft.ServerAddress{b: raft.ServerAddress(there.Addr().String())}
	receiver := there.RaftTransport(time.Second)
	defer receiver.Close()
	idle, silent := from.RaftTransport(time.Minute), from.RaftTransport(time.Minute)
	defer idle.Close()
	defer silent.Close()
	appendOne := func() {
		t.Helper()
		answered := make(chan error, 1)
		go func() {
			answered <- idle.AppendEntries(b, "", &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
		}()
		select {
		case call := <-receiver.Consumer():
			call.Respond(&raft.AppendEntriesResponse{}, nil)
			if err := <-answered; err != nil {
				t.Error(err)
			}
		case err := <-answered:
			t.Errorf("on an idle stream: %v", err)
		}
	}
	appendOne()

	data, rest := io.Pipe()
	defer rest.Close()
	go func() {
		_ = silent.InstallSnapshot(b, "", &raft.InstallSnapshotRequest{Size: 10}, &raft.InstallSnapshotResponse{}, data)
	}()
	call := <-receiver.Consumer()
	if _, err := rest.Write([]byte("state")); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 2)
	go func() {
		for range 2 { // as Raft does
			_, err := io.Copy(io.Discard, call.Reader)
			ended <- err
		}
	}()
	for range 2 {
		select {
		case err := <-ended:
			if err == nil {
				t.Error("the receiver accepted half a snapshot")
			}
		case <-time.After(30 * time.Second):
			t.Fatal("the receiver never gave up")
		}
	}
	call.Respond(nil, io.ErrUnexpectedEOF)
	appendOne()
}
