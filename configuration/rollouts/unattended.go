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

// The leader steers a rollout while its job lives, and continues a stuck one whose record is unattended. This file says
// when it may, and who does so now.

// MaxRecordAge keeps a forgotten rollout from releasing its change when nobody expects it.
const MaxRecordAge = 24 * time.Hour

// NodeHolder holds the locks with which a node continues a rollout. For an undo, that is AbortHolder.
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
// A person has no certificate, and passes only while one of their sessions lasts.
func (r *Live) Principal(s *fsm.State, now time.Time) fsm.Who {
	if r.Value.Person == "" {
		return fsm.Who{Principal: r.Value.Author, Issued: r.Value.WallMs, At: now.UnixMilli()}
	}
	who := fsm.Who{Principal: r.Value.Person.ID(), At: now.UnixMilli()}
	if person := s.Person(who.Principal); person != nil {
		for _, session := range s.SessionsOf(person) {
			if !session.HasExpired(who.At) {
				who.Credential = session.ID
			}
		}
	}
	return who
}

// IsOrphan reports whether the leader may continue the rollout now. r may be nil.
func (r *Live) IsOrphan(s *fsm.State, prefix string, now time.Time) bool {
	if r == nil || r.Phase != wire.PhaseStuck || r.Unattended == nil {
		return false
	}
	return r.findObstacle(s, prefix, now) == ""
}

// Settings returns those by which the leader may steer the rollout now, or nil. r may be nil.
func (r *Live) Settings(s *fsm.State, prefix string, now time.Time) *records.Settings {
	switch {
	case r.IsOrphan(s, prefix, now):
		return r.Unattended
	case r == nil, !IsUnderWay(r.Phase), r.Steered == nil:
		return nil
	case !r.IsSteerable(r.Steered), r.isBroughtBack(s, prefix):
		return nil
	}
	return r.Steered
}

// Entrusted yields the prefixes whose record has settings.
func Entrusted(s *fsm.State) iter.Seq[string] {
	return func(yield func(string) bool) {
		for prefix := range recorded(s, "") {
			r := readStored(s, prefix) // Read may walk over the tree
			if r == nil {
				continue
			}
			isSteered := r.Steered != nil && r.isWatched(s, prefix)
			needsLeader := isSteered || r.Unattended != nil
			if needsLeader && !yield(prefix) {
				return
			}
		}
	}
}

// findObstacle returns wire.Rollout.Obstacle for a record with settings.
func (r *Live) findObstacle(s *fsm.State, prefix string, now time.Time) string {
	who := r.Principal(s, now)
	_, restore := s.Floor()
	switch {
	case !r.IsSteerable(r.Unattended), !r.HasOldValues(), r.isBroughtBack(s, prefix):
		return "what apply has stored about the rollout was changed or is incomplete"
	case r.Value.Person != "":
		return "a person who had signed in ran apply"
	case now.Sub(time.UnixMilli(r.Value.WallMs)) >= MaxRecordAge:
		return "the rollout has made no step for a day"
	case s.CheckAccess(who, r.needs(prefix)...) != "", s.CreatedAt(who.Principal) > r.Value.Revision:
		return "the principal that ran apply is disabled or revoked, or lacks a right"
	case restore != nil && restore.Revision > r.Revision:
		return "the store has been restored since the change"
	}
	return ""
}

// IsOrphan reports whether there is a stuck rollout that the leader should continue, or does.
func IsOrphan(w *wire.Rollout) bool { return w != nil && w.Phase == wire.PhaseStuck && w.Unattended }

// AwaitsNode reports whether there is an orphan that the leader doesn't continue yet.
func AwaitsNode(w *wire.Rollout) bool { return IsOrphan(w) && w.ContinuedBy == "" }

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
	records.LeftForCheck:   "a node can't run the --check of apply",
	records.LeftForRefusal: "the store has refused a write of the node that continued the rollout",
}

// describeUnattended adds to w what the leader will do with an unfinished rollout.
func (r *Live) describeUnattended(w *wire.Rollout, s *fsm.State, now time.Time) {
	switch {
	case !IsUnfinished(r.Phase):
	case r.Unattended == nil:
		w.Obstacle = whyLeft[r.Left]
	default:
		w.Obstacle = r.findObstacle(s, w.Prefix, now)
		w.Unattended = w.Obstacle == ""
	}
}
