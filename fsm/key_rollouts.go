package fsm

import "strings"

// Consumers and pipelines keep their keys and locks under rollouts/, because the lock of a tree must not
// hold them up. These names belong to their tree all the same: RightRollout on it gives access to them.

const (
	rolloutsPrefix  = "rollouts/"
	consumersFolder = "@consumers/"
)

// rolloutRole says what a name under rollouts/ is for.
type rolloutRole uint8

const (
	roleOther    rolloutRole = iota // such as a prefix
	roleReport                      // rollouts/TREE/@consumers/ID
	roleTurn                        // rollouts/TREE/PROGRAM/NUMBER
	rolePipeline                    // rollouts/TREE/@NAME and rollouts/TREE/@NAME/ID
)

// rolloutName is a key or resource under rollouts/.
type rolloutName struct {
	role   rolloutRole
	tree   string // that it belongs to
	folder string // that it is in, without rollouts/. The tree covers it
}

// parseRolloutName reports whether name is under rollouts/, and what it is for.
func parseRolloutName(name string) (rolloutName, bool) {
	rest, found := strings.CutPrefix(name, rolloutsPrefix)
	if !found {
		return rolloutName{}, false
	}
	folder := folderOf(rest)
	above := folderOf(strings.TrimSuffix(folder, "/"))
	switch parent, base := folder[len(above):], rest[len(folder):]; {
	case strings.HasPrefix(base, "@"):
		return rolloutName{rolePipeline, folder, folder}, true
	case base == "" || parent == "":
	case strings.HasSuffix(parent, consumersFolder): // a program may follow a prefix without a slash
		return rolloutName{roleReport, above, folder}, true
	case strings.HasPrefix(parent, "@"):
		return rolloutName{rolePipeline, above, folder}, true
	case strings.Trim(base, "0123456789") == "":
		return rolloutName{roleTurn, above, folder}, true
	}
	return rolloutName{roleOther, folder, folder}, true
}

// IsReport reports whether key is the name of a consumer's report.
func IsReport(key string) bool {
	name, _ := parseRolloutName(key)
	return name.role == roleReport
}

// RolloutGrant returns the grant on a tree that meets n, if n is about a report, a turn or the record or
// lock of a pipeline. The caller needs all of its rights, which may come from several grants:
//
//  1. RightRollout is enough to read them all, and to write and lock reports and turns.
//  2. To write or lock those of a pipeline, the caller must also be allowed to write the tree.
//  3. To administer any of them, the caller must also be an administrator of the tree.
//
// It gives no lock on a prefix, because that would fence the record of a pipeline.
func (n Need) RolloutGrant() (Grant, bool) {
	name, _ := parseRolloutName(n.Key)
	changes := n.Right&(RightWrite|RightLock) != 0
	switch {
	case name.role == roleOther:
	case n.Right&RightRead != 0, changes && name.role != rolePipeline:
		return Grant{name.tree, RightRollout}, true
	case changes:
		return Grant{name.tree, RightRollout | RightWrite}, true
	case n.Right&RightAdmin != 0:
		return Grant{name.tree, RightRollout | RightAdmin}, true
	}
	return Grant{}, false
}

// findByRollout returns the grant or role whose RightRollout meets need, if any. Reads go by the folder, so
// whoever may list one may read all that is in it.
func findByRollout[T comparable](need Need, find func(least Grant) T) (none T) {
	if name, found := parseRolloutName(need.Key); found && need.Right&RightRead != 0 {
		return find(Grant{name.folder, RightRollout})
	}
	least, found := need.RolloutGrant()
	if more := least.Rights &^ RightRollout; !found || more != 0 && find(Grant{least.Prefix, more}) == none {
		return none
	}
	return find(Grant{least.Prefix, RightRollout})
}
