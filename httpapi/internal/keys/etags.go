package keys

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// knownRevisions are the revisions of a key that a reader has already.
type knownRevisions struct {
	given  bool
	any    bool     // *
	listed []uint64 // 0 stands for a key that does not exist
}

// has reports whether the reader needs no answer about the key at this revision.
func (k knownRevisions) has(revision uint64) bool {
	return k.any && revision != 0 || slices.Contains(k.listed, revision)
}

// parseKnownRevisions reads the If-None-Match of a read (RFC 9110, 13.1.2). A weak tag counts like a strong
// one, because proxies weaken the tags of what they compress. A tag that is no revision matches nothing.
func parseKnownRevisions(header http.Header) (knownRevisions, error) {
	lines := header[wire.HeaderIfNoneMatch]
	rest := strings.Join(lines, ",")
	known := knownRevisions{given: len(lines) > 0, any: rest == "*"}
	for !known.any {
		if rest = strings.TrimLeft(rest, ", \t"); rest == "" {
			break
		}
		inner, opened := strings.CutPrefix(strings.TrimPrefix(rest, "W/"), `"`)
		tag, after, closed := strings.Cut(inner, `"`)
		rest = strings.TrimLeft(after, " \t")
		if !opened || !closed || rest != "" && rest[0] != ',' {
			return known, problem.Invalid(wire.HeaderIfNoneMatch, `must be * or a list of ETags in double quotes, like "12"`)
		}
		if revision, err := wire.ParseETag(`"` + tag + `"`); err == nil {
			known.listed = append(known.listed, revision)
		}
	}
	return known, nil
}

// roundUpAfter is the age of a value at which its Last-Modified moves to the next second.
const roundUpAfter = time.Minute

// lastModified returns when v was written, or restored from a backup, as an HTTP date.
//
// The time is rounded down while v is new, and up afterwards. So the date changes once more after
// the last write, and a poller that has missed that write reads the key again. DESIGN.md says why.
func lastModified(state *fsm.State, v *fsm.Value, now time.Time) string {
	at := time.UnixMilli(v.WallMs)
	if _, restore := state.Floor(); restore != nil && v.Revision <= restore.Revision {
		at = time.UnixMilli(restore.WallMs)
	}
	if now.Sub(at) >= roundUpAfter {
		at = at.Add(time.Second)
	}
	return at.UTC().Format(http.TimeFormat)
}
