package transport

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/trouble"
)

// RaftTransport returns Raft's transport over the port. It dials members only, where the node says
// they are. MaxRPCsInFlight is 1 because Raft's own pipeline can leave a follower behind until the leader
// restarts (hashicorp/raft #612).
//
// A call may take any time, but no longer than limit without progress, see pulses.go.
func (p *Port) RaftTransport(limit time.Duration) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: raftStreams{p, limit}, MaxPool: 3, MaxRPCsInFlight: 1, Timeout: limit,
		ServerAddressProvider: addresses{p},
		Logger:                trouble.NewLogger(p.cfg.Logger.Named("transport"), p.closed),
	})
}

// heartbeatLane follows a server ID. No ID ends like this.
const heartbeatLane = " heartbeats"

// ForHeartbeats returns the name under which RaftTransport keeps a separate stream to a member. Otherwise a long call
// could take the stream of the heartbeats, and the next one would have to connect first.
func ForHeartbeats(id raft.ServerID) raft.ServerID { return id + heartbeatLane }

// addresses tells Raft's transport where servers are. It puts the server ID in front of the
// address, because the transport only passes an address on to Dial, which must know who has to
// answer there.
type addresses struct{ port *Port }

// ServerAddr implements raft.ServerAddressProvider.
func (a addresses) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if id == a.port.cfg.Self {
		return raft.ServerAddress(a.port.address.String()), nil // tells others who leads
	}
	address := a.port.node.AddressOf(raft.ServerID(strings.TrimSuffix(string(id), heartbeatLane)))
	if address == "" {
		return "", errors.New("not known yet")
	}
	return raft.ServerAddress(id) + "@" + address, nil
}

// OnPulse has the port call f whenever a member says that it is still busy with a call of Raft. Call it before
// RaftTransport. f must not block.
func (p *Port) OnPulse(f func(from raft.ServerID)) { p.onPulse = f }

// raftStreams gives Raft's transport its connections.
type raftStreams struct {
	*Port
	limit time.Duration // how long a sender may pause in the middle of a call
}

// Close does not wait for the calls under way. One of them may be the reason why the node stops,
// or may hang with the disk.
func (s raftStreams) Close() error { return s.closeNow() }

// Accept returns the next connection that is for Raft.
func (s raftStreams) Accept() (net.Conn, error) {
	select {
	case conn := <-s.streams:
		return newAcceptedStream(conn.(*memberConn), s.Port, s.limit), nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Dial opens a connection to the Raft server at address.
func (s raftStreams) Dial(address raft.ServerAddress, limit time.Duration) (net.Conn, error) {
	id, at, known := strings.Cut(string(address), "@")
	if !known {
		return nil, fmt.Errorf("no member is known at %s", address) // Raft's own address, because ServerAddr had none
	}
	stream := &dialedStream{port: s.Port, to: target{raft.ServerID(strings.TrimSuffix(id, heartbeatLane)), raft.ServerAddress(at)}, limit: limit}
	if err := stream.connect(); err != nil {
		return nil, err
	}
	return stream, nil
}
