package client

import (
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/internal/text/redact"
)

// maxReason limits the characters of a reason in a report.
const maxReason = 800

// reasons makes the texts of refusals fit for others to see, because they end up in the store and in the
// logs of pipelines. It hides all values, so that a report never waits for the store to say which are secret.
type reasons struct {
	seen    redact.Seen
	running *Tree // its values count, however many were refused after them
}

// shown notes the values of a report, and returns its reason in one line.
func (r *reasons) shown(text string, t *Tree, healthy bool) string {
	if healthy {
		r.running = t
	}
	if text != "" && r.running != nil {
		r.note(r.running)
	}
	if r.note(t); text == "" {
		return ""
	}
	line := []rune(oneLine(redact.Hide(text, r.seen.Values(r.seen.Keys()), redact.Possible)))
	if len(line) > maxReason { // the start says what failed, and the end of a program's output why
		return string(line[:maxReason/4]) + " ... " + string(line[len(line)-maxReason*3/4:])
	}
	return string(line)
}

func (r *reasons) note(t *Tree) {
	r.seen.Add(func(yield func(string, []byte) bool) {
		for name, k := range t.Keys {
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
