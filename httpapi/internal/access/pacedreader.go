package access

import (
	"context"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
)

// pacedInterval is the time between two reads of a pacedReader.
const pacedInterval = 100 * time.Millisecond

// pacedReader reads the newest state for callers that the node is about to refuse. Those who ask at the
// same time share a read. So however many strangers there are, they don't keep the leader busy.
type pacedReader struct {
	node Node

	mu    sync.Mutex   // guards the fields below
	next  *sharedState // of the read that begins next; nil if nobody waits for it
	pacer admit.Pacer
}

// sharedState is the result of a read.
type sharedState struct {
	done  chan struct{} // closed when the fields below are set
	state *fsm.State
	err   error
}

// Read returns a state that has every write acknowledged before the call.
func (p *pacedReader) Read(ctx context.Context) (*fsm.State, error) {
	p.mu.Lock()
	shared := p.next
	if shared == nil {
		shared = &sharedState{done: make(chan struct{})}
		p.next = shared
		delay, _ := p.pacer.Reserve(admit.Pace{Interval: pacedInterval}, time.Now())
		time.AfterFunc(delay, p.readNext)
	}
	p.mu.Unlock()
	select {
	case <-shared.done:
		return shared.state, shared.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *pacedReader) readNext() {
	p.mu.Lock()
	shared := p.next
	p.next = nil
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), call.ReadyTimeout)
	defer cancel()
	shared.state, shared.err = p.node.Read(ctx)
	close(shared.done)
}
