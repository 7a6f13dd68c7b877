package consumers

import (
	"context"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// firstStart keeps requests from a new instance until it passes --health, because no earlier process shows how long
// its program needs. The wait has an end, or no instance could join its load balancer during an outage.
//
// Only one goroutine may use it.
type firstStart struct {
	limit time.Time // for all its processes together; zero if nothing is awaited
	ends  time.Time // for the one that runs
	check healthCheck
}

// beginFirstStart does nothing if --check says when the program has started.
func (r *rollout) beginFirstStart() {
	if r.cfg.readyAddress != "" && r.cfg.HasHealthCheck() && r.cfg.check == "" {
		r.firstStart.limit = time.Now().Add(2 * r.reporter.HealthyWithin())
	}
}

// allow gives a new process its time. A write may have restarted the program before it was up.
func (f *firstStart) allow(d time.Duration) {
	f.ends = slices.MinFunc([]time.Time{time.Now().Add(d), f.limit}, time.Time.Compare)
}

// beginServing lets the readiness endpoint pass, now or at the end of the first start.
func (r *rollout) beginServing() {
	ends, env := r.firstStart.ends, r.running.env
	if !time.Now().Before(ends) || r.cfg.PassesHealth() {
		r.endFirstStart(nil)
		return
	}
	r.firstStart.check = inBackground(context.Background(), func(ctx context.Context) error {
		ctx, cancel := context.WithDeadline(ctx, ends)
		defer cancel()
		return r.cfg.AwaitHealthPass(ctx, r.app, env)
	})
}

// endFirstStart takes the first pass of --health, or the end of the wait for that.
func (r *rollout) endFirstStart(timeout error) {
	r.firstStart.check.stop()
	r.firstStart = firstStart{}
	if timeout != nil {
		cli.Notef(r.app, "fencekv: the instance gets requests, although --health has yet to pass. If the command needs longer to start, raise --healthy-within\n")
	}
	r.drain.setUp(r.life.state != ending && !r.Over())
}
