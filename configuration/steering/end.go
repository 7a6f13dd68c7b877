package steering

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// fail returns the step that ends a run after a failure.
func (d *decision) fail(failure Failure) Step {
	undoes := !failure.IsUntested()
	if d.settings.Resumes {
		undoes = d.hasBrokenService(failure)
	}
	return Step{Action: Fail, Verdict: records.Verdict{Failure: string(failure), Undoes: undoes}}
}

// noteExposed is called before consumers are admitted. It notes the services in which one that is held back works.
// Those are known to work with the old values, so an abort can't take a cure away from them.
func (d *decision) noteExposed() {
	if !d.settings.Resumes {
		return
	}
	if d.exposed == nil {
		d.exposed = map[string]bool{}
	}
	for _, c := range d.status.Consumers {
		if d.worksWithoutChange(c) {
			d.exposed[serviceOf(c)] = true
		}
	}
}

func (d *decision) worksWithoutChange(c wire.Consumer) bool {
	isHeldBack := c.State == wire.ConsumerWaiting && slices.Contains(c.Held, d.Record.Revision)
	return isHeldBack && c.Running != 0 && !c.Unrelated && !c.Sick
}

// hasBrokenService reports whether the change is to blame for a failure in a service that is known to work without it.
func (d *decision) hasBrokenService(failure Failure) bool {
	if failure == Flapped { // only a consumer that passes without the change can show that
		return true
	}
	if failure != Refused && failure != Died {
		return false
	}
	return slices.ContainsFunc(d.status.Consumers, func(c wire.Consumer) bool {
		if !fails(c) || c.Unrelated {
			return false
		}
		return d.exposed[serviceOf(c)] || d.passesWithoutChange(serviceOf(c))
	})
}

// passesWithoutChange reports whether a consumer of a service is held back, and passes its health check.
func (d *decision) passesWithoutChange(service string) bool {
	return d.holdsBack() && slices.ContainsFunc(d.status.Consumers, func(c wire.Consumer) bool {
		passes := c.HasCheck && !c.OnlyForks && c.Running == c.Revision
		return serviceOf(c) == service && d.worksWithoutChange(c) && passes
	})
}

// serviceOf names the service of a consumer, as far as a status shows it.
func serviceOf(c wire.Consumer) string { return strings.Join(c.Prefixes, wire.LayerSeparator) }

// AwaitsUndo reports whether a consumer has yet to try the old values. Beside a failing canary, the others wait for its
// write for good, so only those count that still run the change.
func AwaitsUndo(s *wire.RolloutStatus) bool {
	if s.Counts.Trying > 0 {
		return true
	}
	if s.Rollout == nil || !slices.ContainsFunc(s.Canaries, func(c wire.Canary) bool { return c.Failing }) {
		return s.Counts.Waiting > 0
	}
	return slices.ContainsFunc(s.Consumers, func(c wire.Consumer) bool {
		runs := func(write uint64) bool { return c.Running >= write && !slices.Contains(c.RunningHeld, write) }
		return c.State == wire.ConsumerWaiting && runs(s.Rollout.Revision) && c.Running < s.Rollout.Recorded
	})
}

// HasOnlySickMachines reports whether nothing speaks against the stored keys, although consumers fail. Each of
// those is only sick, another one of its service passes its check, and no change is blamed. s must list all consumers.
func HasOnlySickMachines(s *wire.RolloutStatus) bool {
	if len(s.SickServices) > 0 { // unlike serviceOf, the node tells apart services that share a prefix
		return false
	}
	if slices.ContainsFunc(s.Causes, func(c wire.Cause) bool { return c.Found }) {
		return false
	}
	if slices.ContainsFunc(s.Canaries, func(c wire.Canary) bool { return c.HasFailed() }) {
		return false
	}
	works := map[string]bool{}
	for _, c := range s.Consumers {
		checksItself := c.HasCheck && !c.OnlyForks
		if c.State == wire.ConsumerHealthy && checksItself {
			works[serviceOf(c)] = true
		}
	}
	return !slices.ContainsFunc(s.Consumers, func(c wire.Consumer) bool {
		isExcused := c.Sick && works[serviceOf(c)]
		return fails(c) && !isExcused
	})
}

func fails(c wire.Consumer) bool {
	return c.State == wire.ConsumerRefused || c.State == wire.ConsumerLost
}
