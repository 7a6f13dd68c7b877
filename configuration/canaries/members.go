package canaries

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// member is the last report of a process that takes part. It holds no entry, so it keeps no state in memory.
type member struct {
	*wire.ConsumerReport
	id        string // ends its key
	created   uint64 // revision of its first report
	written   uint64 // revision of this one
	writtenMs int64
	writer    Writer

	hasEnded    bool
	isOrderly   bool // it has ended because somebody asked
	hasReturned bool // its report has expired once, so the process is older than created
}

// readMember returns false if e, which may be nil, is no report of a process that takes part. One that reports before
// it has read any keys has nothing to keep, so it counts like one without a report.
func readMember(s *fsm.State, e *fsm.Entry) (*member, Service, bool) {
	r, ok := rollouts.ReadReport(s, e)
	if !ok || !takesPart(r) || r.Revision == 0 || isForeign(s, r.Revision) {
		return nil, Service{}, false
	}
	// A record shows when its layers were written. The roles of a person who has signed in aren't known here.
	isClosed := func(layer string) bool { return r.Value.Person == "" && !rollouts.MayFollow(s, r.Value.Author, layer) }
	if slices.ContainsFunc(r.Prefixes, isClosed) {
		return nil, Service{}, false
	}
	service := newService(r.Value.Sender(), r.Prefixes)
	id, isAtHome := strings.CutPrefix(e.Key, service.reports())
	m := &member{
		ConsumerReport: r.ConsumerReport, id: strings.Clone(id), created: e.CreateRevision, written: r.Value.Revision,
		writtenMs: r.Value.WallMs, writer: writerOf(r.Value),
		hasEnded: e.Now.Deleted, isOrderly: e.Now.Reason == wire.ConsumerStopped,
		hasReturned: slices.ContainsFunc(e.Earlier, func(v *fsm.Value) bool { return v.Deleted }),
	}
	return m, service, isAtHome && id != ""
}

// isForeign reports whether a revision is one of another store, which no restore has replaced since.
func isForeign(s *fsm.State, revision uint64) bool {
	return revision > s.Revision() || s.IsForeign(revision) && history.LastRestore(s) == 0
}

// reportedVersion returns the writes that a report shows its process to have. A full list of held writes may have
// left some out, so it shows none.
func reportedVersion(revision uint64, held []uint64) version {
	if len(held) >= maxHeld {
		return nil
	}
	return upTo(revision).without(only(held...))
}

// present returns the writes that its state is about.
func (m *member) present() version { return reportedVersion(m.Revision, m.Held) }

// passed returns the last writes with which it was healthy.
func (m *member) passed(s *fsm.State) version {
	if isForeign(s, m.Running) {
		return nil
	}
	return reportedVersion(m.Running, m.RunningHeld)
}

// inUse returns the writes that it runs with.
func (m *member) inUse(s *fsm.State) version {
	if m.refusesValues() {
		return m.passed(s)
	}
	return m.present()
}

// has reports whether its state is about a write. Unlike present, that also works with a full list, which always has
// the newest held writes.
func (m *member) has(write uint64) bool {
	return write <= m.Revision && !slices.Contains(m.Held, write)
}

func (m *member) hasPassedWith(write uint64) bool {
	return write <= m.Running && m.Running <= m.written && !slices.Contains(m.RunningHeld, write)
}

func (m *member) hasCrashed() bool { return m.hasEnded && !m.isOrderly }

// lastCrashOf returns the revision of the newest report of a process that has crashed, or 0.
func lastCrashOf(members []*member) (revision uint64) {
	for _, m := range members {
		if m.hasCrashed() {
			revision = max(revision, m.written)
		}
	}
	return revision
}

// canTry is false for nil, and for a parent that leaves the check to its children. That waits too, and proves nothing.
func (m *member) canTry() bool { return m != nil && !m.OnlyForks }

func (m *member) isHealthy() bool { return m.canTry() && m.State == wire.ConsumerHealthy }

// refusesValues is false for a sickness, and if m is nil.
func (m *member) refusesValues() bool { return m != nil && m.State == wire.ConsumerRefused && !m.Sick }

// fails reports whether anything speaks against the keys that it has. A failed check may only be a slow start.
func (m *member) fails() bool {
	failsCheck := m.State == wire.ConsumerTrying && m.CheckFailure != ""
	return m.State == wire.ConsumerRefused || failsCheck
}

// failedBefore reports whether its failure is older than a write, and so says nothing about that.
func (m *member) failedBefore(write uint64) bool { return m.Failed != 0 && m.Failed < write }

// refusesReports reports whether a full quota may keep a process from saying which keys it has.
func refusesReports(s *fsm.State, key string) bool {
	const growth = 256 // with the text of a failure
	e := history.LiveEntry(s, key)
	if e == nil {
		return false
	}
	// The whole entry counts, because this one could give up its earlier values, and others may have none.
	put := &fsm.Put{Key: key, Value: make([]byte, e.Size()+growth), ContentType: e.Now.ContentType}
	op := &fsm.Acquire{Resource: key, Holder: e.Now.Holder, Put: put, Replace: true}
	refusal := s.RefusesValue(fsm.Request{Author: e.Now.Author}, op)
	return refusal != nil && refusal.Code == fsm.LimitExceeded
}
