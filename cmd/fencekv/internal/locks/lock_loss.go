package locks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// slack returns for how long a renewal may be overdue before the command is ended.
func (c lockConfig) slack() time.Duration { return c.ttl*2/3 - c.grace }

// harmfulPause returns the length from which a pause of fencekv explains a lost lease. With a healthy
// cluster it takes nearly all of the slack. A pause below a second may just be a busy machine.
func (c lockConfig) harmfulPause() time.Duration { return max(c.slack()*3/4, time.Second) }

// lossReason says why the lease is lost. If fencekv was stopped, the client only knows that it has no
// renewal, which sounds like a fault of the cluster.
func (h *hold) lossReason() error {
	reason := errors.Unwrap(context.Cause(h.lease.Context()))
	revoked := cli.LeaseOver(reason) && time.Until(h.lease.Deadline()) > h.cfg.grace
	if length, ended := h.pauses.Latest(); !revoked && time.Since(ended) < h.cfg.slack()+h.cfg.grace {
		return fmt.Errorf("the command was stopped for about %s, so fencekv could not renew it", length.Round(time.Second))
	}
	if reason == nil { // the keeper has noticed it first
		return errors.New("no renewal was confirmed in time")
	}
	return reason
}
