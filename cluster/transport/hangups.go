package transport

import (
	"context"
	"errors"
	"syscall"

	"github.com/hashicorp/raft"
)

// maxHangUps is how many ended streams the port remembers. A member has only a few.
const maxHangUps = 16

// HungUp names a member whenever a stream of Raft from it has ended. It leaves some out if nobody
// receives them.
func (p *Port) HungUp() <-chan raft.ServerID { return p.hungUp }

func (p *Port) noteHangUp(id raft.ServerID) {
	select {
	case p.hungUp <- id:
	default:
	}
}

// Refuses reports whether the host at address says that nothing listens there. It is false if the host is
// silent or can't be reached.
func (p *Port) Refuses(ctx context.Context, address raft.ServerAddress) bool {
	conn, err := p.cfg.Dial(ctx, "tcp", string(address))
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
