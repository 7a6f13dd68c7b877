package history

import (
	"regexp"
	"strconv"
	"strings"
)

// RollbackKind says how a rollback has named what it takes back.
type RollbackKind string

// Each kind is the text between "rollback" and the number in a reason.
const (
	NoRollback RollbackKind = ""
	ToVersion  RollbackKind = "to v"         // of one key
	ToRevision RollbackKind = "to revision " // of a tree
	OfRevision RollbackKind = "of revision " // see Revert
)

var reasonOfRollback = regexp.MustCompile(`^rollback (to v|to revision |of revision )(\d+)( and \d+ more)?(:|$)`)

// ParseReason reads what the node, the command line and the console put before the reason of a rollback. The rollback
// of a key is an ordinary write, so the history has no other sign of one.
func ParseReason(reason string) (kind RollbackKind, number uint64) {
	found := reasonOfRollback.FindStringSubmatch(reason)
	if found == nil {
		return NoRollback, 0
	}
	number, err := strconv.ParseUint(found[2], 10, 64)
	if err != nil {
		return NoRollback, 0
	}
	return RollbackKind(found[1]), number
}

// GivenReason returns a reason without the words that a rollback puts before it.
func GivenReason(reason string) string {
	return strings.TrimSpace(reasonOfRollback.ReplaceAllString(reason, ""))
}

// IsKeyRollback reports whether the reason of a key's version says that it brings back an earlier one.
func IsKeyRollback(reason string, version uint64) bool {
	kind, to := ParseReason(reason)
	return kind == ToVersion && to < version
}

// IsAnyRollback is like IsKeyRollback, and also knows the rollbacks of a tree.
func IsAnyRollback(reason string, version uint64) bool {
	kind, _ := ParseReason(reason)
	return kind == ToRevision || kind == OfRevision || IsKeyRollback(reason, version)
}
