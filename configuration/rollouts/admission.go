package rollouts

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Admission says what a consumer may use of the keys that it has read, see wire.Admission.
type Admission struct {
	Previous []history.KeyChange // what it must undo
	Revision uint64
	Held     []uint64
	Records  []string // keys whose next write may admit it
	Outdated bool
}

// Admit decides for a consumer that has the keys under prefixes as of a revision. consumer is the key of its
// report, if it has one. The time doesn't depend on the number of consumers. The error is a *history.GoneError.
//
// Its keys may be older than s. If a rollout has ended since, or its keys were written again, nothing says
// any more that they had a change that is held back. So they are outdated then.
func Admit(s *fsm.State, prefixes []string, revision uint64, consumer string) (*Admission, error) {
	outdated := &Admission{Revision: revision, Held: []uint64{}, Outdated: true}
	if revision > s.Revision() { // they come from another store
		return outdated, nil
	}
	report := history.LiveEntry(s, consumer)
	a, doubtful := &Admission{Revision: revision, Held: []uint64{}}, false
	for _, layer := range prefixes {
		for prefix := range recordedAround(s, layer) {
			written := s.Entry(RecordKey(prefix)).Now.Revision
			doubtful = doubtful || written > revision
			r := readStored(s, prefix)
			if r != nil && r.Stages != nil { // so that an admission raises the revision
				a.Revision = max(a.Revision, written)
			}
			if !r.holdsBack() || r.admits(s, prefix, report) {
				continue
			}
			shared := max(layer, prefix) // the longer one
			doubtful = doubtful || revision < s.Revision() && r.isOvertaken(s, shared, revision)
			if err := a.holdBack(s, r, prefix, shared); err != nil {
				return nil, err
			}
		}
	}
	if doubtful && slices.ContainsFunc(prefixes, func(layer string) bool { return findChanges(s, layer).since(revision) }) {
		return outdated, nil
	}
	slices.Sort(a.Held)
	return a, nil
}

// Standing is where a consumer stands in the rollouts around one prefix. Finding it takes no walk over the keys.
type Standing struct {
	// Excluded names the changes that it is not admitted to. With the same ones and the same keys, Admit holds the
	// same values back.
	Excluded []string
	// DependsOn has the keys outside the prefix whose next write may change that.
	DependsOn []string
	// IsInRollout says that a rollout around the prefix is unfinished, with or without stages.
	IsInRollout bool
}

// StandingOf returns the standing of a consumer, which is as in Admit.
func StandingOf(s *fsm.State, layer, consumer string) (standing Standing) {
	for prefix := range recordedAround(s, layer) {
		r := readStored(s, prefix)
		standing.IsInRollout = standing.IsInRollout || r.isUnfinished()
		if !r.holdsBack() {
			continue
		}
		standing.DependsOn = append(standing.DependsOn, RecordKey(prefix))
		if !r.admits(s, prefix, history.LiveEntry(s, consumer)) {
			standing.Excluded = append(standing.Excluded, fmt.Sprint(prefix, r.Revision))
		}
	}
	if len(standing.Excluded) > 0 && consumer != "" {
		standing.DependsOn = append(standing.DependsOn, consumer)
	}
	return standing
}

func (a *Admission) holdBack(s *fsm.State, r *Live, prefix, within string) error {
	previous, err := r.PlanUndo(s, prefix, within)
	if a.Previous = append(a.Previous, previous...); len(previous) > 0 && !slices.Contains(a.Held, r.Revision) {
		a.Held, a.Records = append(a.Held, r.Revision), append(a.Records, RecordKey(prefix))
	}
	return err
}

// isOvertaken reports whether a key may have had the change at a revision, and was written again since.
func (r *Live) isOvertaken(s *fsm.State, prefix string, revision uint64) bool {
	for e := range history.Entries(s, prefix, "") {
		if e.Now.Revision <= revision {
			continue
		}
		if v, known := s.TreeValueAt(e, revision); !known || v != nil && v.Revision == r.Revision {
			return true
		}
	}
	return false
}

// recordedAround yields the prefixes that may have a record, and keys in common with another prefix.
func recordedAround(s *fsm.State, prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for folder := range FoldersOf(prefix) {
			if folder != prefix && s.Entry(RecordKey(folder)) != nil && !yield(folder) {
				return
			}
		}
		recorded(s, prefix)(yield)
	}
}

// besideReports yields the keys that begin with prefix, and skips each folder of reports or canary records in one
// step. Every consumer looks for the records of rollouts, so a walk over all reports would take the square of their
// number.
func besideReports(s *fsm.State, prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		endOf := func(key string) string { return cmp.Or(endOfReports(key), endOfCanaryRecords(key)) }
		for e := range skipping(s.Entries, prefix, endOf) {
			if !yield(e.Key) {
				return
			}
		}
	}
}

// besideCanaryRecords yields the entries under wire.RolloutPrefix, and skips each folder of canary records in one step.
func besideCanaryRecords(entries entriesAfter) iter.Seq[*fsm.Entry] {
	return skipping(entries, wire.RolloutPrefix, endOfCanaryRecords)
}

// SkipReports yields the entries under wire.RolloutPrefix, and skips each folder of reports in one step. The caller must
// keep no entry, see State.ScanEntries.
func SkipReports(s *fsm.State) iter.Seq[*fsm.Entry] {
	return skipping(s.ScanEntries, wire.RolloutPrefix, endOfReports)
}

// entriesAfter is State.Entries or State.ScanEntries.
type entriesAfter func(prefix, after string) iter.Seq[*fsm.Entry]

// skipping yields the entries whose keys begin with prefix. If endOf returns a text for a key, it continues after that
// text instead.
func skipping(entries entriesAfter, prefix string, endOf func(key string) string) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for after, more := "", true; more; {
			more = false
			for e := range entries(prefix, after) {
				if end := endOf(e.Key); end != "" {
					after, more = end, true
					break
				}
				if !yield(e) {
					return
				}
			}
		}
	}
}

// afterAllKeys is a byte that no key has, and that sorts last.
const afterAllKeys = "\xff"

func endOfReports(key string) string {
	if folder, _, isReport := strings.Cut(key, wire.ConsumerInfix); isReport {
		return folder + wire.ConsumerInfix + afterAllKeys
	}
	return ""
}

func endOfCanaryRecords(key string) string {
	if !fsm.IsCanaryRecord(key) {
		return ""
	}
	return key[:strings.LastIndexByte(key, '/')+1] + "9" + afterAllKeys // their names are numbers
}
