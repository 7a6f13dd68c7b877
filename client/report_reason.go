package client

import (
	"slices"
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/internal/text/redact"
)

// maxReason limits the characters of a reason in a report.
const maxReason = 800

// maxUnparsedBytes limits the earlier documents that a program keeps whole.
const maxUnparsedBytes = 1 << 20

// reasons makes the texts of refusals fit for others to see, because they end up in the store and in the
// logs of pipelines. It hides all values, so that a report never waits for the store to say which are secret.
type reasons struct {
	seen    redact.Seen
	running subject // its values count, however many were refused after them

	unparsed      []*configDocument // whose values seen lacks, the oldest first
	unparsedBytes int
}

// subject is what a report is about. Its values are the keys of the Tree, unless it has a document.
type subject struct {
	*Tree
	document *configDocument
}

// shown notes the values of a report, and returns its reason in one line.
func (r *reasons) shown(text string, s subject, healthy bool) string {
	if healthy {
		r.running = s
	}
	if text != "" && r.running.Tree != nil {
		r.note(r.running)
	}
	if r.note(s); text == "" {
		return ""
	}
	r.parseBeyond(0)
	line := []rune(oneLine(redact.Hide(text, r.seen.Values(r.seen.Keys()), redact.Possible)))
	if len(line) > maxReason { // the start says what failed, and the end of a program's output why
		return string(line[:maxReason/4]) + " ... " + string(line[len(line)-maxReason*3/4:])
	}
	return string(line)
}

// note leaves a document unparsed, because most programs never refuse one.
func (r *reasons) note(s subject) {
	if s.document == nil {
		r.add(s.Keys)
		return
	}
	if n := len(r.unparsed); n > 0 && r.unparsed[n-1].isSameText(s.document) {
		return
	}
	r.parseBeyond(maxUnparsedBytes)
	r.unparsed = append(r.unparsed, s.document)
	r.unparsedBytes += s.document.size()
}

// parseBeyond parses the oldest documents, until the others take at most so many bytes.
func (r *reasons) parseBeyond(limit int) {
	for r.unparsedBytes > limit {
		oldest := r.unparsed[0]
		r.seen.Add(oldest.values)
		r.unparsed = slices.Delete(r.unparsed, 0, 1)
		r.unparsedBytes -= oldest.size()
	}
}

func (r *reasons) add(keys map[string]TreeKey) {
	r.seen.Add(func(yield func(string, []byte) bool) {
		for name, k := range keys {
			if !yield(name, k.Value) {
				return
			}
		}
	})
}

// oneLine replaces each run of spaces and control characters by one space.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}
