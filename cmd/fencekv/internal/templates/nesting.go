package templates

import (
	"bytes"
	"fmt"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// maxNesting limits the levels of a template. Each else if counts, because the parser nests them.
const maxNesting = 10_000

// rangeLevels is what a range counts. The time that an error needs to leave nested loops grows with the
// square of their number.
const rangeLevels = 20

// checkNesting refuses a template that would overflow the stack of the parser. It leaves all other
// mistakes to that, which also limits the levels of parentheses.
func checkNesting(name string, text []byte) error {
	var open []int // the depth before each block that has not ended
	depth := 0
	for rest := text; ; rest = afterAction(rest) {
		var found bool
		if _, rest, found = bytes.Cut(rest, []byte("{{")); !found {
			return nil
		}
		rest = bytes.TrimLeft(rest, "- \t\r\n")
		word, after := firstWord(rest)
		switch next, _ := firstWord(bytes.TrimLeft(after, " \t\r\n")); word {
		case "range":
			open, depth = append(open, depth), depth+rangeLevels
		case "if", "with", "block", "define":
			open, depth = append(open, depth), depth+1
		case "else":
			if next == "if" || next == "with" {
				depth++
			}
		case "end":
			if last := len(open) - 1; last >= 0 {
				open, depth = open[:last], open[last]
			}
		}
		if depth > maxNesting {
			line := textfile.LineAt(text, len(text)-len(rest))
			return &textfile.Error{File: name, Line: line, Text: fmt.Sprintf("is nested more than %d levels deep, the limit for a template. An else if counts as 1, and a range as %d", maxNesting, rangeLevels)}
		}
	}
}

func firstWord(text []byte) (word string, after []byte) {
	after = bytes.TrimLeftFunc(text, func(r rune) bool {
		return r == '_' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
	})
	return string(text[:len(text)-len(after)]), after
}

// afterAction returns what follows the action whose content text begins with.
func afterAction(text []byte) []byte {
	if bytes.HasPrefix(text, []byte("/*")) {
		_, text, _ = bytes.Cut(text[2:], []byte("*/"))
	}
	var quote byte // that is open
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote == 0 && bytes.HasPrefix(text[i:], []byte("}}")):
			return text[i+2:]
		case quote == 0 && (c == '"' || c == '\'' || c == '`'):
			quote = c
		case c == '\\' && quote != '`':
			i++
		case c == quote:
			quote = 0
		}
	}
	return nil
}
