package treecheck

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treetypes"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// NoteKeptTypes names the keys of treetypes.Choice.Kept.
func NoteKeptTypes(w treefile.Tree, prefix string, kept []string) []string {
	if kept == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: looks like an export without types, so the stored type stays for %s. To store the file's types, add %s",
		w.Name, describeKeys(prefix, kept), w.Wording.Set("record-kinds", ""))}
}

// WarnOfOlderKeys warns of the keys that treetypes.FindOlder returns.
func WarnOfOlderKeys(w treefile.Tree, have *trees.Tree, ofSchema map[string]string) []string {
	older := treetypes.FindOlder(w, have, ofSchema)
	if older == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: programs get another type or name than the schema checks for %s. To store what it checks, add %s",
		w.NameOf(slices.Min(older)), describeKeys(have.Prefix, older), w.Wording.Set("record-kinds", ""))}
}

// WarnOfUnclear warns of the keys that treetypes.FindUnclear returns.
func WarnOfUnclear(w treefile.Tree, prefix string, changes []tree.Change) []string {
	unclear := treetypes.FindUnclear(w, changes)
	if unclear == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: YAML parsers disagree on the type of %s, so programs get a string. Write true, false or a plain number, or add quotes",
		w.NameOf(slices.Min(unclear)), describeKeys(prefix, unclear))}
}

const stateString = "For a string, write it once from YAML, JSON or TOML, or add a schema"

// surprises says what programs get in each case.
var surprises = map[treetypes.Surprise]string{
	treetypes.IgnoredQuotes: "a number or boolean despite the quotes. " + stateString,
	treetypes.LostSpelling:  "a number that loses its spelling, as 1.10 becomes 1.1. " + stateString,
	treetypes.KeptString:    "true or false as a string, because the key keeps its type. For a boolean, use put --type boolean",
	treetypes.LostType:      "a string where it had a number or boolean, because the new text is none",
}

// WarnOfGuesses warns of the keys that treetypes.FindSurprises returns.
func WarnOfGuesses(w treefile.Tree, have *trees.Tree, changes []tree.Change, kinds tree.Kinds) (warnings []string) {
	found := treetypes.FindSurprises(w, have, changes, kinds)
	for _, surprise := range slices.Sorted(maps.Keys(found)) {
		keys := found[surprise]
		warnings = append(warnings, fmt.Sprintf("%s: warning: for %s, a document has %s",
			w.Tree[slices.Min(keys)].Position, describeKeys(have.Prefix, keys), surprises[surprise]))
	}
	return warnings
}

func describeKeys(prefix string, keys []string) string {
	return term.CountOf(len(keys), "key") + ", such as " + textfile.Quote(prefix+slices.Min(keys))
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
