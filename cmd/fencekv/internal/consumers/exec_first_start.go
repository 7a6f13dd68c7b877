package consumers

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// firstStart lets a new instance get requests from its first pass of --health, because no earlier process shows how
// long its program needs. The wait has an end, or no instance could join its load balancer during an outage.
//
// Only one goroutine may use it.
type firstStart struct {
	limit time.Time // for all its processes together; zero if nothing is awaited
	check healthCheck
}

func (f *firstStart) isAwaited() bool { return !f.limit.IsZero() }

func (r *rollout) beginFirstStart() {
	if r.cfg.readyByHealth {
		r.firstStart.limit = time.Now().Add(2 * r.reporter.HealthyWithin())
	}
}

// awaitFirstPass gives each process its own time, because a write may restart the program before it is up.
func (r *rollout) awaitFirstPass() {
	env, patience := r.running.env, min(r.reporter.HealthyWithin(), time.Until(r.firstStart.limit))
	r.firstStart.check = inBackground(context.Background(), func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return r.cfg.AwaitHealthPass(ctx, r.app, env)
	})
}

// endFirstStart takes the first pass of --health, or the end of the wait for that.
func (r *rollout) endFirstStart(timeout error) {
	r.firstStart.check.stop()
	r.firstStart = firstStart{}
	if timeout != nil {
		cli.Notef(r.app, "fencekv: the instance gets requests, although --health has not passed within the time of --healthy-within\n")
	}
	r.markUp()
}
