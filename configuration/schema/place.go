package schema

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// checkPlace refuses a schema under a key from which it would check none of the keys that it is meant for.
func checkPlace(key string) *Error {
	path := strings.TrimPrefix(key, fsm.SchemaPrefix)
	_, isTree := fsm.TreePattern(key)
	isPartial := func(name string) bool { return name != "*" && strings.Contains(name, "*") }
	var cause string
	switch {
	case path == fsm.TreeSchemaName:
		cause = "a tree schema needs a prefix, as in _schema/app/@tree"
	case strings.HasPrefix(path, "_"):
		cause = "keys that begin with an underscore are never checked"
	case isTree && slices.ContainsFunc(strings.Split(path, "/"), isPartial):
		cause = "* matches any name only if it stands alone between two slashes, as in _schema/app/*/@tree"
	case !isTree && strings.Contains(path, "*"):
		cause = "* matches any name only in a tree schema, such as _schema/app/*/@tree"
	default:
		return nil
	}
	return &Error{Reason: Unusable, Key: key, Detail: "this schema would check nothing, because " + cause}
}
