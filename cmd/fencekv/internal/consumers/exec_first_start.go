package consumers

import (
	"context"
	"time"
)

// firstStart keeps requests from a new instance until it passes --health, because no earlier process shows how long
// its program needs. The wait has an end, or no instance could join its load balancer during an outage.
//
// The zero value waits for nothing. Only one goroutine may use it.
type firstStart struct {
	ends  time.Time
	check healthCheck
}

// beginFirstStart does nothing if --check says when the program has started.
func (r *rollout) beginFirstStart() {
	if r.cfg.readyAddress != "" && r.cfg.HasHealthCheck() && r.cfg.check == "" {
		r.firstStart.ends = time.Now().Add(r.reporter.HealthyWithin())
	}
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
func (r *rollout) endFirstStart(error) {
	r.firstStart.check.stop()
	r.firstStart.ends = time.Time{}
	r.drain.setUp(r.life.state != ending && !r.Over())
}
