package transport

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// pipeStreams connects Raft's transport to itself, through resending streams.
type pipeStreams struct {
	accepted chan net.Conn
	closed   chan struct{}
	dialed   atomic.Int64
	dead     atomic.Int64 // that many of the first connections deliver nothing
}

func newPipeTransport(t *testing.T) (*raft.NetworkTransport, *pipeStreams) {
	streams := &pipeStreams{accepted: make(chan net.Conn), closed: make(chan struct{})}
	transport := raft.NewNetworkTransportWithLogger(streams, 3, 10*time.Second, hclog.NewNullLogger())
	t.Cleanup(func() { _ = transport.Close() })
	return transport, streams
}

func (p *pipeStreams) Addr() net.Addr { return hostPort("pipe") }

func (p *pipeStreams) Close() error { close(p.closed); return nil }

func (p *pipeStreams) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		go func() { <-p.closed; _ = conn.Close() }()
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeStreams) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	dial := func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		p.accepted <- theirs
		return mortalConn{ours, p.dialed.Add(1), &p.dead}, nil
	}
	conn, err := dial(context.Background())
	return &resendingStream{Conn: conn, dial: dial, replaced: func() {}}, err
}

type mortalConn struct {
	net.Conn
	number int64
	dead   *atomic.Int64
}

func (c mortalConn) Write(b []byte) (int, error) {
	if c.number <= c.dead.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// If this fails, a follower waits a quarter of an hour for a snapshot on a dead connection, or a slow one
// never gets its snapshot.
func TestSnapshotDeadlines(t *testing.T) {
	const size, piece = 24 << 20, 64 << 10
	for name, c := range map[string]struct {
		receives   int           // bytes
		perPiece   time.Duration // to receive them
		installs   time.Duration
		lostWithin time.Duration // 0 if the follower responds
	}{
		"dead in the middle":       {receives: size / 2, lostWithin: 31 * time.Second},
		"dead before the response": {receives: size, lostWithin: 90 * time.Second},
		"narrow link":              {receives: size, perPiece: 2 * time.Second},
		"slow disk":                {receives: size, perPiece: time.Second / 10, installs: 80 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transport, _ := newPipeTransport(t)
				go func() {
					call := <-transport.Consumer()
					for range c.receives / piece {
						_, _ = io.CopyN(io.Discard, call.Reader, piece)
						<-time.After(c.perPiece)
					}
					if <-time.After(c.installs); c.lostWithin == 0 {
						call.Respond(&raft.InstallSnapshotResponse{}, nil)
					}
				}()
				began := time.Now()
				err := transport.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{Size: size}, &raft.InstallSnapshotResponse{}, bytes.NewReader(make([]byte, size)))
				if took := time.Since(began); (err != nil) != (c.lostWithin > 0) || err != nil && took > c.lostWithin {
					t.Errorf("the call ended after %s with the error %v", took, err)
				}
			})
		})
	}
}

// If this fails, an election or a transfer fails because a firewall has forgotten an idle stream.
func TestIdleStreamIsNotTrusted(t *testing.T) {
	for name, send := range map[string]func(*raft.NetworkTransport) error{
		"pre-vote": func(n *raft.NetworkTransport) error {
			return n.RequestPreVote("b", "b", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		},
		"vote": func(n *raft.NetworkTransport) error {
			return n.RequestVote("b", "b", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		},
		"transfer": func(n *raft.NetworkTransport) error {
			return n.TimeoutNow("b", "b", &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		},
		"large group": func(n *raft.NetworkTransport) error {
			q := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, 2*maxResent)}}}
			return n.AppendEntries("b", "b", q, &raft.AppendEntriesResponse{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				transport, streams := newPipeTransport(t)
				go func() {
					for {
						select {
						case call := <-transport.Consumer():
							call.Respond(struct{}{}, nil)
						case <-streams.closed:
							return
						}
					}
				}()
				for range 2 {
					if err := send(transport); err != nil || streams.dialed.Load() != 1 {
						t.Fatalf("%d connections for calls without a pause: %v", streams.dialed.Load(), err)
					}
				}
				streams.dead.Store(1)
				began := <-time.After(time.Minute)
				if err := send(transport); err != nil || time.Since(began) > 0 {
					t.Errorf("the call ended after %s with the error %v", time.Since(began), err)
				}
			})
		})
	}
}
