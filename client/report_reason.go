package client

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

const (
	maxReason = 800 // characters of a reason in a report

	// Shorter texts are not hidden. They would match by chance, as 1 does in "exit status 1".
	minHiddenValue = 4
	minHiddenWord  = 6
)

// shownReason returns the text of a refusal as others may see it, in one line.
//
// Programs often quote the value that they refuse, and a reason ends up in the logs of pipelines. A
// consumer may have no right to the schema that says which values are secret. So it hides all: whole
// values, their lines, and their words, such as the password in a URL.
func shownReason(text string, t *Tree) string {
	if text == "" {
		return ""
	}
	keys := map[string]string{} // by the part of their value that is in the text
	for _, key := range slices.Sorted(maps.Keys(t.Keys)) {
		find := func(part string, least int) {
			if len(part) >= least && keys[part] == "" && strings.Contains(text, part) {
				keys[part] = key
			}
		}
		value := string(t.Keys[key].Value)
		quoted := strconv.Quote(value)
		find(quoted[1:len(quoted)-1], minHiddenValue)
		for line := range strings.Lines(value) {
			find(strings.TrimSpace(line), minHiddenValue)
		}
		for word := range strings.FieldsFuncSeq(value, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
			find(word, minHiddenWord)
		}
	}
	var pairs []string
	for _, part := range slices.SortedFunc(maps.Keys(keys), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
		pairs = append(pairs, part, "<"+keys[part]+">")
	}
	line := []rune(oneLine(strings.NewReplacer(pairs...).Replace(text)))
	if len(line) > maxReason { // the start says what failed, and the end of a program's output why
		return string(line[:maxReason/4]) + " ... " + string(line[len(line)-maxReason*3/4:])
	}
	return string(line)
}

// oneLine replaces each run of spaces and control characters by one space.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}
