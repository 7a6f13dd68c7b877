package rollouts

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A restore leaves no trace of which keys it has changed, and consumers whose keys are the same may not report
// again. So a discarded revision counts as the keys of the backup, unless the service shows that they differ.

// isDiscarded reports whether a restore has discarded a revision. The last one of such a span is the restore itself.
func (f *Fleet) isDiscarded(revision uint64) bool {
	return slices.ContainsFunc(f.s.Lost(), func(span fsm.Span) bool { return span.First <= revision && revision < span.Last })
}

// isRestored reports whether the keys of some layers at a revision are those that the last restore has left.
func (f *Fleet) isRestored(layers []string, revision uint64) bool {
	_, restore := f.s.Floor()
	return restore != nil && revision >= restore.Revision && f.past.lastWriteUpTo(layers, revision) <= restore.Revision
}

// triesRestored reports whether the restore has given a process other keys, with which it is not healthy so far.
func (f *Fleet) triesRestored(p *process) bool {
	return p.State != wire.ConsumerHealthy && f.isDiscarded(p.Running) && f.isRestored(p.layers, p.Revision)
}

// withdrawsRestored reports whether a process fails with the restored keys after it was healthy with them. It need
// not have ended, because it reports a crash before it exits.
func (f *Fleet) withdrawsRestored(x *failure) bool {
	p := x.first
	return f.isRestored(p.layers, x.began.revision) && f.past.covers(p.layers, p.lastHealthy(), x.began)
}

// failsSinceRestore reports whether a service has a failure that began with the restored keys, and is not over.
func (f *Fleet) failsSinceRestore(s *service) bool {
	if s.failsSinceRestore != nil {
		return s.failsSinceRestore()
	}
	return f.findFailureSinceRestore(s)
}

func (f *Fleet) findFailureSinceRestore(s *service) bool {
	return slices.ContainsFunc(s.instances, func(i *instance) bool {
		x := i.lastFailure()
		return !f.isOver(x) && f.isRestored(s.layers, x.began.revision)
	})
}

// restoredAfter returns the time of the last restore, or "" if there is none after a revision.
func (f *Fleet) restoredAfter(revision uint64) string {
	if _, restore := f.s.Floor(); restore != nil && restore.Revision > revision {
		return wire.FormatTime(restore.WallMs)
	}
	return ""
}
