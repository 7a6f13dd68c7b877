package treefile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// Wording names settings in messages. With a target they are its lines, and their flags would be refused.
type Wording struct{ hasTarget bool }

func (f *Flags) wording() Wording { return Wording{f.Target != ""} }

// Name returns a text such as --prune, or the target's "prune".
func (w Wording) Name(setting string) string {
	if w.hasTarget {
		return fmt.Sprintf("the target's %q", setting)
	}
	return "--" + setting
}

// set returns what gives a setting a value. The value is empty for a boolean.
func (w Wording) set(setting, value string) string {
	if w.hasTarget {
		return fmt.Sprintf(`"%s: %s" in the target`, setting, cmp.Or(value, "true"))
	}
	return strings.TrimSpace("--" + setting + " " + value)
}

// setForApply is set for a boolean, in a message that other commands print too.
func (w Wording) setForApply(setting string) string {
	return term.Mark(!w.hasTarget, "apply ") + w.set(setting, "")
}

// namePattern is Name for one pattern of exclude.
func (w Wording) namePattern(pattern string) string {
	return fmt.Sprintf("%s %s%q", w.Name("exclude"), term.Mark(w.hasTarget, "pattern "), pattern)
}

// patterns returns what to write instead of a pattern of exclude.
func (w Wording) patterns(p trees.Patterns) string {
	if !w.hasTarget {
		return p.AsExclude()
	}
	var quoted []string
	for _, pattern := range p {
		quoted = append(quoted, fmt.Sprintf("%q", pattern))
	}
	return strings.Join(quoted, ", ")
}

// guessWarning matches the beginning of a warning of WarnOfGuesses.
var guessWarning = regexp.MustCompile(`warning: for (\d+) keys?, such as (.+), a document has `)

// ExplainNotes returns the notes of a plan as stderr shows them. Saved plans and scripts have their released
// text, so only a terminal gets other words. A log gets an explanation.
func ExplainNotes(on term.Screen, notes []string) []string {
	shown := make([]string, len(notes))
	for i, note := range notes {
		shown[i] = term.Printable(note) // a pull request chooses the names of its files
	}
	if !slices.ContainsFunc(notes, guessWarning.MatchString) {
		return shown
	}
	if !on.IsTerminal() {
		return append(shown, `note: "a document has" says which type programs get. fencekv guesses it, because .env and properties files have no types`)
	}
	for i, note := range shown {
		if found := guessWarning.FindStringSubmatch(note); found != nil {
			keys := found[2]
			if found[1] != "1" {
				keys = found[1] + " keys, such as " + keys
			}
			shown[i] = strings.Replace(note, found[0], "warning: for "+keys+", programs get ", 1)
		}
	}
	return shown
}
