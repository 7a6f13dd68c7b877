package transport

import (
	"context"
	"errors"
	"net"

	"github.com/hashicorp/raft"
)

// DialPipeline opens a connection on which a leader sends entries without waiting for responses. It is closed when ctx
// ends, when the port closes, and if it stays silent while waits returns true.
func (p *Port) DialPipeline(ctx context.Context, id raft.ServerID, at raft.ServerAddress, waits func() bool) (net.Conn, error) {
	conn, err := p.dialGuarded(ctx, protocolPipeline, target{id, at}, answerLimit, pulsed(waits))
	if err != nil {
		return nil, err
	}
	if !p.track(conn) {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	context.AfterFunc(ctx, func() {
		p.untrack(conn)
		_ = conn.Close()
	})
	return conn, nil
}

// OnPipeline has the port call serve with each such connection of a member, and close it afterwards.
func (p *Port) OnPipeline(serve func(net.Conn)) { p.onPipeline.Store(&serve) }

// pulsed is the pinger of a connection whose acceptor sends signs of life without a ping.
type pulsed func() bool

func (waits pulsed) waits() bool { return waits() }

func (pulsed) ping() int { return 0 }
