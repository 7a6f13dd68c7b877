package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// ReadOptions returns the options of a read for the flag --stale.
func ReadOptions(stale bool) []client.ReadOption {
	if stale {
		return []client.ReadOption{client.Stale()}
	}
	return nil
}

// AtRevision names a revision, if the user has asked for revisions.
func AtRevision(asked bool, revision uint64) string {
	return term.Mark(asked, fmt.Sprintf(" at revision %d", revision))
}

func VersionName(version uint64) string { return fmt.Sprintf("v%d", version) }

// versioned is a version of a key, written KEY@vN.
var versioned = lazy.Regexp(`^(.+)@(v[0-9]+)$`)

// CutVersion splits KEY@vN. The version is empty if arg is only a key.
func CutVersion(arg string) (key, version string) {
	if m := versioned().FindStringSubmatch(arg); m != nil {
		return m[1], m[2]
	}
	return arg, ""
}

// FindVersion returns the version of a key with a name such as v1.
func FindVersion(e *wire.Entry, name string) (wire.ValueMeta, error) {
	for _, m := range WritesOf(*e) {
		if VersionName(m.Version) == name {
			return m, nil
		}
	}
	return wire.ValueMeta{}, fmt.Errorf("the store has no version %s of %s\n%s", term.Printable(name), term.Printable(e.Key), KeptVersions(e))
}

// KeptVersions returns the second line of an error about a version.
func KeptVersions(e *wire.Entry) string {
	var names []string
	for _, m := range WritesOf(*e) {
		names = append(names, VersionName(m.Version)+cmp.Or(term.Mark(m.Deleted, " (deleted)"), term.Mark(m.Revision == e.Revision, " (current)")))
	}
	if most := 12; len(names) > most {
		names = slices.Replace(names, most-2, len(names)-1, "...")
	}
	return "Choose one of those that are kept: " + strings.Join(names, ", ") + "."
}

// WritesOf returns the writes to a key that the store still has, the newest first.
func WritesOf(e wire.Entry) []wire.ValueMeta {
	return slices.Concat([]wire.ValueMeta{e.ValueMeta}, e.History)
}
