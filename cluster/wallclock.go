package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
)

// minStep is the smallest jump that counts. A time service that slews the clock stays far below it.
const minStep = 500 * time.Millisecond

// ClockSteps describes the jumps of a node's wall clock since its process started.
type ClockSteps struct {
	Count uint64
	Last  time.Duration // size of the latest; negative if the clock was set back
	Ago   time.Duration // since the latest
}

// clockWatch notices when the wall clock jumps, by comparing it with the monotonic clock.
type clockWatch struct {
	wall    func() time.Time
	elapsed func() time.Duration
	log     hclog.Logger

	mu       sync.Mutex // guards the fields below
	origin   time.Time  // the wall clock minus the monotonic one. Only a step changes it
	seen     ClockSteps
	lastStep time.Duration // on the monotonic clock
}

func (w *clockWatch) run(life *lifetime.Lifetime) {
	for w.compare(); life.PauseAbout(time.Second); {
		w.compare()
	}
}

func (w *clockWatch) compare() {
	before, wall, now := w.elapsed(), w.wall().Round(0), w.elapsed()
	if now-before > minStep/4 { // the process was paused between the readings
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	origin := wall.Add(-now)
	if step := origin.Sub(w.origin); !w.origin.IsZero() && step.Abs() >= minStep {
		w.seen.Count++
		w.seen.Last, w.lastStep = step.Round(time.Millisecond), now
		w.log.Warn("the wall clock jumped", "by", w.seen.Last)
	}
	w.origin = origin
}

func (w *clockWatch) steps() ClockSteps {
	w.mu.Lock()
	defer w.mu.Unlock()
	steps := w.seen
	if steps.Count > 0 {
		steps.Ago = w.elapsed() - w.lastStep
	}
	return steps
}

// AgreedTime returns the time of most voters, if they agree with each other and this node's wall clock is more than a
// minute away. Check credentials by that time then.
func (n *Node) AgreedTime() (agreed time.Time, isWrong bool) { return n.clocks.AgreedTime() }

// stampTime returns the wall time for the entries that this node proposes. Credentials expire by it on all nodes,
// so it is the agreed time if this node's clock is wrong.
//
// Epochs and the answers to other voters use the node's own clock. Otherwise one clock would count twice.
func (n *Node) stampTime() time.Time {
	if agreed, isWrong := n.AgreedTime(); isWrong {
		return agreed
	}
	return n.cfg.Wall()
}
