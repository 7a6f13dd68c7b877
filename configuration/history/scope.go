package history

import (
	"iter"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Scope says which values count as the past of a prefix.
type Scope int

// The scopes.
const (
	Tree       Scope = iota // without the keys that expire, as plans and rollbacks see it
	WithLeased              // all values
)

// Entries is State.Entries without the records of jobs and canaries. They are no configuration, and a rollback must
// not make a job repeat a run.
func Entries(s *fsm.State, prefix, after string) iter.Seq[*fsm.Entry] {
	return withoutRecords(prefix, s.Entries(prefix, after))
}

// ScanEntries is Entries for a loop that keeps no entry or value, see State.ScanEntries.
func ScanEntries(s *fsm.State, prefix string) iter.Seq[*fsm.Entry] {
	return withoutRecords(prefix, s.ScanEntries(prefix, ""))
}

// searchEntries is ScanEntries for a search under prefix, see KeySearch.Scan.
func searchEntries(search *fsm.KeySearch, prefix string, floor func() uint64) iter.Seq[*fsm.Entry] {
	return withoutRecords(prefix, search.Scan(floor))
}

// LiveEntry returns nil unless the key exists.
func LiveEntry(s *fsm.State, key string) *fsm.Entry {
	if e := s.Entry(key); e != nil && !e.Now.Deleted {
		return e
	}
	return nil
}

// IsJob reports whether a key has the record of a job, or had one before its deletion.
func IsJob(e *fsm.Entry) bool {
	last := e.Now
	if last.Deleted && len(e.Earlier) > 0 {
		last = e.Earlier[0]
	}
	return document.IsJobRecord(last.ContentType)
}

func withoutRecords(prefix string, entries iter.Seq[*fsm.Entry]) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for e := range entries {
			if !IsJob(e) && !fsm.IsUnlisted(prefix, e.Key) && !yield(e) {
				return
			}
		}
	}
}

// forgotten returns the moment up to which deleted keys may be gone without a trace.
func (in Scope) forgotten(s *fsm.State, prefix string) fsm.Moment {
	if in == Tree {
		return s.TreeForgotten(prefix)
	}
	return s.Forgotten(prefix)
}

// knownFrom returns the moment from which on no value of a key is missing. It is zero if all are kept.
func (in Scope) knownFrom(s *fsm.State, e *fsm.Entry) fsm.Moment {
	if in == Tree {
		return s.TreeKnownFrom(e)
	}
	first := e.Now
	for v := range s.Values(e) {
		if v.Leased && v.Version+1 < first.Version {
			break
		}
		first = v
	}
	if first.Version == 1 {
		return fsm.Moment{}
	}
	return fsm.Moment{Revision: first.Revision, WallMs: first.WallMs}
}

// keptAt returns the newest kept value of a key up to a revision, or nil. known says that the key had
// exactly that value then.
func (in Scope) keptAt(s *fsm.State, e *fsm.Entry, revision uint64) (v *fsm.Value, known bool) {
	if in == Tree {
		return s.TreeValueAt(e, revision)
	}
	if v, known = s.ValueAt(e, revision); known || revision < s.Oldest(e).Revision {
		return v, known
	}
	for v = range s.Values(e) { // leased values are dropped first, so there are older ones behind the gap
		if v.Revision <= revision {
			break
		}
	}
	return v, false
}
