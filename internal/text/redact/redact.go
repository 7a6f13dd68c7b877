// Package redact removes values from text that others will read, such as the output of a check. Programs
// often quote the value that they refuse, or the one that they had before.
//
// The Go client imports this package, so it uses only the standard library.
package redact

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"iter"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Care says from how many bytes on the parts of a value are hidden. Short ones match by chance, as 1
// does in "exit status 1".
type Care struct {
	line, word int
	prose      bool
}

// The care for values that may be secret, and for those that are.
var (
	Possible = Care{line: 4, word: 6}
	Certain  = Care{line: 1, word: 4}
)

// OwnMessage is Certain for a message that has values only in the names of keys. Its short words and line
// numbers stay.
var OwnMessage = Care{line: 1, word: 4, prose: true}

// hunkHeader matches the lines in which diff gives line numbers.
var hunkHeader = regexp.MustCompile(`(?m)^(\d+(,\d+)?[acd]\d+(,\d+)?$|@@ -[\d,]+ \+[\d,]+ @@)`)

// isChance reports whether text[at:end] is short, and belongs to the wording around it.
func (c Care) isChance(text string, at, end int) bool {
	if end-at >= minInsideWord {
		return false
	}
	if c.prose {
		return at > 0 && end < len(text) && text[at-1] == text[end] && (text[end] == ' ' || text[end] == ':')
	}
	const reach = 64 // more than a header has
	from := max(0, at-reach)
	return slices.ContainsFunc(hunkHeader.FindAllStringIndex(text[from:min(len(text), end+reach)], -1), func(h []int) bool {
		return from+h[0] <= at && end <= from+h[1] && h[1]-h[0] > end-at
	})
}

// minInsideWord is the length from which a part is hidden even inside a longer word.
const minInsideWord = 4

// Hide replaces values in text by their names in angle brackets. It finds whole values, also in common
// encodings, their lines, and their words, such as the password in a URL. If several values have a part,
// the first one names it.
func Hide(text string, values iter.Seq2[string, []byte], care Care) string {
	if text == "" {
		return ""
	}
	names := map[string]string{} // by the part of their value that is in the text
	for name, value := range values {
		for _, part := range partsOf(string(value), care) {
			if names[part] == "" && strings.Contains(text, part) {
				names[part] = "<" + name + ">"
			}
		}
	}
	// Parts can overlap, so mark them all before any is replaced.
	marks := make([]string, len(text))
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) }
	for _, part := range slices.SortedFunc(maps.Keys(names), longestFirst) {
		for at := range places(text, part) {
			if care.isChance(text, at, at+len(part)) {
				continue
			}
			for i := at; i < at+len(part); i++ {
				marks[i] = cmp.Or(marks[i], names[part])
			}
		}
	}
	var shown strings.Builder
	for i, mark := range marks {
		if mark == "" {
			shown.WriteByte(text[i])
		} else if i == 0 || mark != marks[i-1] {
			shown.WriteString(mark)
		}
	}
	return shown.String()
}

// jsonString matches a string in JSON, such as an item of a list.
var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

func partsOf(value string, care Care) (parts []string) {
	add := func(part string, least int) {
		if len(part) >= least {
			parts = append(parts, part)
		}
	}
	for line := range strings.Lines(value) {
		add(strings.TrimSpace(line), care.line)
	}
	for word := range Words(value) {
		add(word, care.word)
	}
	if len(strings.TrimSpace(value)) < care.line {
		return parts
	}
	inGo := strconv.Quote(value)
	inJSON, _ := json.Marshal(value) // a string always works
	parts = append(parts, inGo[1:len(inGo)-1], string(inJSON[1:len(inJSON)-1]), url.QueryEscape(value), base64.RawStdEncoding.EncodeToString([]byte(value)))
	if value[0] == '[' || value[0] == '{' {
		for _, quoted := range jsonString.FindAllString(value, -1) {
			var item string
			if json.Unmarshal([]byte(quoted), &item) == nil {
				add(item, care.line)
			}
		}
	}
	return parts
}

// Words yields the runs of letters and digits in text.
func Words(text string) iter.Seq[string] {
	return strings.FieldsFuncSeq(text, func(r rune) bool { return !inWord(r) })
}

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// places yields the offsets at which part is to be hidden.
func places(text, part string) iter.Seq[int] {
	return func(yield func(int) bool) {
		for end := 0; ; {
			i := strings.Index(text[end:], part)
			if i < 0 {
				return
			}
			at := end + i
			end = at + len(part)
			before, _ := utf8.DecodeLastRuneInString(text[:at])
			after, _ := utf8.DecodeRuneInString(text[end:])
			if (len(part) >= minInsideWord || !inWord(before) && !inWord(after)) && !yield(at) {
				return
			}
		}
	}
}
