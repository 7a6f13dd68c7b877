package terraform

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	maxIDBytes  = fsm.MaxRequestIDBytes
	maxWhoBytes = 100

	// keptLocks is the length of a lockList.
	keptLocks = 100

	// beforeID separates the two parts of a holder's name.
	beforeID = ", lock "
)

// document is how the tools describe a lock. It has all their fields, so that a document that they
// could not read is refused.
type document struct {
	ID        string
	Operation string
	Info      string
	Who       string
	Version   string
	Created   time.Time
	Path      string
}

// parseDocument returns the run that a lock document is about.
func parseDocument(body []byte) (run, error) {
	var d document
	if json.Unmarshal(body, &d) != nil || !utf8.Valid(body) {
		return run{}, invalid("body", "is not a lock document of OpenTofu or Terraform")
	}
	return run{ID: d.ID, Who: oneLine(d.Who)}, checkID(d.ID)
}

// oneLine makes the Who of a document short, and safe to print.
func oneLine(who string) string {
	who = strings.Join(strings.FieldsFunc(who, unicode.IsControl), " ")
	return strings.ToValidUTF8(who[:min(len(who), maxWhoBytes)], "")
}

func checkID(id string) error {
	if id == "" || len(id) > maxIDBytes || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return invalid("ID", "must be 1 to %d visible ASCII characters", maxIDBytes)
	}
	return nil
}

// run is one run of a tool, from its LOCK to its UNLOCK.
type run struct {
	ID    string `json:"id"` // of the lock; the tool chooses it
	Who   string `json:"who"`
	Token uint64 `json:"token"` // 0 if the store does not know the run
}

// holder returns the name under which r holds the lock. It contains the ID, so the grant alone
// says which run has the lock.
func (r run) holder() string {
	if r.Who == "" {
		return "somebody" + beforeID + r.ID
	}
	return r.Who + beforeID + r.ID
}

// parseHolder is the inverse of run.holder. The ID is empty if the holder is not a run.
func parseHolder(holder string) run {
	i := strings.LastIndex(holder, beforeID)
	if i < 0 {
		return run{Who: holder}
	}
	return run{Who: holder[:i], ID: holder[i+len(beforeID):]}
}

// lockList remembers the tokens of the newest runs, because the tools send only the ID.
type lockList struct {
	Runs     []run  `json:"runs"`     // the newest first
	Document string `json:"document"` // of the newest
}

func (b Backend) locksKey() string { return b.Resource + "locks" }

// readLocks returns the list of runs. A damaged one counts as empty, because a run that is not in
// the list can't write.
func (b Backend) readLocks(s *fsm.State) lockList {
	value, _ := readKey(s, b.locksKey())
	var stored struct {
		Runs     [keptLocks]run
		Document string
	}
	if json.Unmarshal(value, &stored) != nil {
		return lockList{}
	}
	return lockList{Runs: usedItems(stored.Runs[:]), Document: stored.Document}
}

// find returns the run with this ID. Its token is 0 if the list does not have it.
func (l lockList) find(id string) run {
	if i := slices.IndexFunc(l.Runs, func(r run) bool { return r.ID == id }); i >= 0 {
		return l.Runs[i]
	}
	return run{ID: id}
}

// usedItems returns the items before the first empty one. Stored lists are decoded into arrays, because
// a forged list could make a slice hundreds of times as large as its text.
func usedItems[T comparable](array []T) []T {
	var empty T
	if i := slices.Index(array, empty); i >= 0 {
		return array[:i]
	}
	return array
}

// listLength returns how many items a stored list keeps. That is fewer than usual if values must be short.
func listLength(s *fsm.State, usual int) int {
	return max(1, usual*int(min(s.Settings().MaxValue, maxPartBytes))/maxPartBytes)
}

// prepend returns a list that begins with first, and has at most so many items.
func prepend[T any](first T, rest []T, most int) []T {
	return append([]T{first}, rest[:min(len(rest), most-1)]...)
}

func putJSON(key string, value any, condition fsm.Condition) *fsm.Put {
	data, _ := json.Marshal(value) // the types of this package can always be encoded
	return &fsm.Put{Key: key, Value: data, ContentType: wire.TypeJSON, If: condition}
}
