package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/fsm/codec"
)

// A lock must not pass from one dead waiter to the next, and stay with each for a whole lease. But
// a caller that was told "you hold it" must hold it. These rules give both:
//
//  1. Only an acquire that waits can be marked as absent. The mark stays when it gets the lock.
//  2. Nobody is told of a lock that has the mark: a resend removes the mark in the entry that answers
//     it, and whoever calls WaitResult checks IsAbsent first. A request record only says that the
//     lock was granted once, also after its lease has ended.
//  3. If the mark is still there after AbsenceMs, the acquire leaves its queue or loses its lock.

// AbsenceMs is how long a waiting acquire keeps its place without a caller. If the leader has
// vanished without closing its connection, a living caller must have time to come back: the Go
// client needs 4 s to notice (client.NewTransport), and up to 3 s more if it first tries another
// node that is gone too. The rest is for the pauses between its tries.
const AbsenceMs = 10_000

// MaxPresenceWaits is how many acquires one SetPresence may name.
const MaxPresenceWaits = 1_024

// Absence marks an acquire whose caller has hung up while it waited.
type Absence struct {
	Wait
	UntilMs int64 // time on the cluster clock at which the store gives the caller up
}

func (a *Absence) deadline() deadline {
	return deadline{atMs: a.UntilMs, resource: a.Resource, request: a.RequestID, absence: true}
}

// SetPresence says whether callers are connected to acquires that wait. Only the leader proposes it.
type SetPresence struct {
	Waits   []Wait
	Present bool
}

// Kind returns KindSetPresence.
func (*SetPresence) Kind() Kind { return KindSetPresence }

func (*SetPresence) traits() traits { return byCluster(Level2) }

func (*SetPresence) needs(_ *Request, to []Need) []Need { return to }

func (op *SetPresence) validate() error {
	if len(op.Waits) > MaxPresenceWaits {
		return invalid("waits", "are more than %d", MaxPresenceWaits)
	}
	return nil
}

func (op *SetPresence) encode(e *codec.Encoder) {
	e.Bool(op.Present)
	e.Uint(uint64(len(op.Waits)))
	for _, w := range op.Waits {
		e.String(w.Resource)
		e.String(w.RequestID)
	}
}

func (op *SetPresence) decode(d *codec.Decoder) {
	*op = SetPresence{Present: d.Bool()}
	for n := d.Count(maxBlob); len(op.Waits) < n && d.Err() == nil; {
		op.Waits = append(op.Waits, Wait{Resource: d.String(maxBlob), RequestID: d.String(maxBlob)})
	}
}

func (*SetPresence) fingerprint(e *codec.Encoder) { e.String("") }

func (op *SetPresence) apply(b *Batch) Decision {
	for _, wait := range op.Waits {
		if op.Present {
			b.s.removeAbsence(wait)
		} else if b.s.Waiter(wait.Resource, wait.RequestID) != nil {
			b.s.removeAbsence(wait)
			b.s.addAbsence(&Absence{Wait: wait, UntilMs: b.s.clockMs + AbsenceMs})
			b.ended = append(b.ended, wait) // the caller may be back already, and must say so
		}
	}
	return b.applied(Recorded)
}

// absenceIsOver gives up a caller that has not come back.
func (d *draft) absenceIsOver(wait Wait) {
	d.s.removeAbsence(wait)
	f := d.s.lockOf(wait)
	var event Decision
	switch w := d.s.Waiter(wait.Resource, wait.RequestID); {
	case w != nil:
		event = d.endWait(w, Withdrawn)
	case f != nil && f.Lock.RenewID == "":
		event = d.release(f)
	default: // somebody renews the lock
		return
	}
	event.Reason = "the caller that waited for it is gone"
	d.addEffectEvent(event)
	d.serveQueues(wait.Resource)
}

// absenceTable holds the marks. Each belongs to a waiter or a lock, and is removed with it.
type absenceTable struct {
	absences sortedMap[string, *Absence] // by recordKey
}

func newAbsenceTable() absenceTable { return absenceTable{newSortedMap[string, *Absence]()} }

func (t *absenceTable) copy() absenceTable { return absenceTable{t.absences.Copy()} }

// IsAbsent reports whether an acquire is marked as absent. Its caller must not be told of a lock then.
func (t *absenceTable) IsAbsent(w Wait) bool {
	_, marked := t.absences.Get(recordKey(w.Resource, w.RequestID))
	return marked
}

// Absences yields all marks, in order of resource and request ID.
func (t *absenceTable) Absences() iter.Seq[*Absence] { return withPrefix(t.absences, "", "") }

func (s *State) addAbsence(a *Absence) {
	s.absences.Set(recordKey(a.Resource, a.RequestID), a)
	s.deadlines.Set(a.deadline())
}

func (s *State) removeAbsence(w Wait) {
	if s.absences.Len() == 0 { // saves making the key at each release
		return
	}
	if a, marked := s.absences.Delete(recordKey(w.Resource, w.RequestID)); marked {
		s.deadlines.Delete(a.deadline())
	}
}
