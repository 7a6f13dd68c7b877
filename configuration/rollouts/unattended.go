package rollouts

import (
	"iter"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The leader continues a stuck rollout whose record has settings. This file says when it may, and who does so now.

// MaxRecordAge keeps a forgotten rollout from releasing its change when nobody expects it.
const MaxRecordAge = 24 * time.Hour

// MaxContinued limits the rollouts that the leader continues at once. The others wait, unless it must undo them.
const MaxContinued = 16

// Mandate is what the leader may do with a rollout. Each one includes those before it.
type Mandate int

// The mandates.
const (
	NoMandate   Mandate = iota
	MayUndo             // if the change fails
	MayContinue         // the rollout is an orphan
)

// NodeHolder holds the lock of a prefix while a node writes the record. For an undo, that is AbortHolder.
const NodeHolder = "unattended rollout"

// NodeLock returns the lock that a node holds while it continues a rollout. It blocks nobody. Each node has its own,
// so a new leader needn't wait for the lease of a dead one.
func NodeLock(prefix string, token uint64, node string) string {
	return PipelineLock(prefix, token) + "-" + node
}

// findDriver returns the node that has last begun to continue a stuck rollout, if it still does.
func (r *Live) findDriver(s *fsm.State, prefix string) (node string) {
	if r.Unattended == nil {
		return ""
	}
	var newest uint64
	for m := range s.Members() {
		if f := s.Fence(NodeLock(prefix, r.Token, m.Name)); f != nil && f.Lock != nil && f.Lock.Token > newest {
			node, newest = m.Name, f.Lock.Token
		}
	}
	return node
}

// Principal returns in whose name a node acts. That is the author of the record's value, which the log has checked,
// and never a field, which the author could choose. It passes like a certificate from the time of that write.
func (r *Live) Principal(now time.Time) fsm.Who {
	return fsm.Who{Principal: r.Value.Author, Issued: r.Value.WallMs, At: now.UnixMilli()}
}

// Mandate returns what the leader may do with the rollout now. r may be nil.
func (r *Live) Mandate(s *fsm.State, prefix string, now time.Time) Mandate {
	if r == nil || r.Phase != wire.PhaseStuck || r.Unattended == nil {
		return NoMandate
	}
	mandate, _ := r.findObstacle(s, prefix, now)
	return mandate
}

// Entrusted yields the rollouts whose record has settings, by prefix.
func Entrusted(s *fsm.State) iter.Seq2[string, *Live] {
	return func(yield func(string, *Live) bool) {
		for prefix := range recorded(s, "") {
			r := readStored(s, prefix) // Read may walk over the tree
			if r != nil && r.Unattended != nil && !yield(prefix, Read(s, prefix)) {
				return
			}
		}
	}
}

// findObstacle returns the mandate for a record with settings once it is stuck, and wire.Rollout.Obstacle.
func (r *Live) findObstacle(s *fsm.State, prefix string, now time.Time) (Mandate, string) {
	who := r.Principal(now)
	switch {
	case !r.IsSteerable(), r.isBroughtBack(s, prefix):
		return NoMandate, "its record is not as apply has stored it"
	case r.Value.Person != "":
		return NoMandate, "a person who has signed in has started it"
	case now.Sub(time.UnixMilli(r.Value.WallMs)) >= MaxRecordAge:
		return NoMandate, "its record is more than a day old"
	case s.CheckAccess(who, r.needs(prefix)...) != "", s.CreatedAt(who.Principal) > r.Value.Revision:
		return NoMandate, "the principal that has stored its record is disabled or revoked, or lacks a right"
	}
	unchanged := &fsm.Txn{Resource: prefix, Unchanged: unchangedSince(s, prefix, r.Revision)}
	for refusal := range s.Refusals(fsm.Request{Author: who.Principal, Issued: who.Issued}, unchanged) {
		if refusal.Limit == fsm.LimitUnchangedKeys {
			return NoMandate, "the prefix has too many keys to rule out a later write"
		}
		if refusal.Code == fsm.RevisionMismatch {
			return r.judgeLaterWrite(s, prefix)
		}
	}
	return MayContinue, ""
}

// judgeLaterWrite is findObstacle for a tree that has changed since the rollout began. Whoever has written there may
// not want the change to spread, but only a write of its own keys can have mended it.
func (r *Live) judgeLaterWrite(s *fsm.State, prefix string) (Mandate, string) {
	_, restore := s.Floor()
	switch {
	case restore != nil && restore.Revision > r.Revision, !r.IsIntact(s, prefix):
		return NoMandate, "its keys have been written or restored since its change"
	case r.holdsBack():
		return MayUndo, "other keys under the prefix have been written since its change. The leader opens no further stage, but undoes the change if it fails"
	}
	return MayContinue, ""
}

// IsOrphan reports whether there is a stuck rollout that the leader should continue, or does.
func IsOrphan(w *wire.Rollout) bool { return w != nil && w.Phase == wire.PhaseStuck && w.Unattended }

// AwaitsNode reports whether there is an orphan that the leader doesn't continue yet.
func AwaitsNode(w *wire.Rollout) bool { return IsOrphan(w) && w.ContinuedBy == "" }

// waitsForPlace reports whether the leader would continue a rollout, if it had fewer others. w may be nil.
func waitsForPlace(s *fsm.State, w *wire.Rollout) bool {
	if !AwaitsNode(w) {
		return false
	}
	_, continued := CountStuck(s)
	return continued >= MaxContinued
}

// isBroughtBack reports whether a rollback has written the record. Its author has then never chosen the contents.
func (r *Live) isBroughtBack(s *fsm.State, prefix string) bool {
	if history.IsRollback(r.Value) {
		return true
	}
	// The first record has the reason of the change, which may be any text.
	return strings.HasPrefix(r.Value.Reason, history.KeyRollbackReason) && history.LastChange(s, prefix) != r.Value.Revision
}

// needs returns what the pipeline of the rollout has needed.
func (r *Live) needs(prefix string) []fsm.Need {
	return []fsm.Need{
		{Right: fsm.RightRead, Key: prefix},
		{Right: fsm.RightWrite, Key: prefix},
		{Right: fsm.RightLock, Key: prefix},
		{Right: fsm.RightWrite, Key: RecordKey(prefix)},
		{Right: fsm.RightLock, Key: PipelineLock(prefix, r.Token)},
	}
}

var whyLeft = map[string]string{
	records.LeftForCheck:   "a node can't run its --check",
	records.LeftForRefusal: "the store has refused a write of the node that continued it",
}

// describeUnattended adds to w what the leader will do with an unfinished rollout.
func (r *Live) describeUnattended(w *wire.Rollout, s *fsm.State, now time.Time) {
	switch {
	case !IsUnfinished(r.Phase):
	case r.Unattended == nil:
		w.Obstacle = whyLeft[r.Left]
	default:
		mandate, obstacle := r.findObstacle(s, w.Prefix, now)
		w.Unattended, w.Obstacle = mandate == MayContinue, obstacle
	}
}
