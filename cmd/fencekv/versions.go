package main

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

func consistency(stale bool) url.Values {
	if stale {
		return url.Values{"consistency": {"stale"}}
	}
	return url.Values{}
}

// atRevision names a revision, if the user has asked for revisions.
func atRevision(asked bool, revision uint64) string {
	return mark(asked, fmt.Sprintf(" at revision %d", revision))
}

func versionName(version uint64) string { return fmt.Sprintf("v%d", version) }

// findVersion returns the version of a key with a name such as v1.
func findVersion(e *wire.Entry, name string) (wire.ValueMeta, error) {
	for _, m := range writesOf(*e) {
		if versionName(m.Version) == name {
			return m, nil
		}
	}
	return wire.ValueMeta{}, fmt.Errorf("the store has no version %s of %s\n%s", printable(name), printable(e.Key), keptVersions(e))
}

// keptVersions returns the second line of an error about a version.
func keptVersions(e *wire.Entry) string {
	var names []string
	for _, m := range writesOf(*e) {
		names = append(names, versionName(m.Version)+cmp.Or(mark(m.Deleted, " (deleted)"), mark(m.Revision == e.Revision, " (current)")))
	}
	return "Choose one of those that are kept: " + strings.Join(names, ", ") + "."
}

// writesOf returns the writes to a key that the store still has, the newest first.
func writesOf(e wire.Entry) []wire.ValueMeta {
	return slices.Concat([]wire.ValueMeta{e.ValueMeta}, e.History)
}
