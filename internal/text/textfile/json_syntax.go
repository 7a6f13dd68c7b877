package textfile

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// CheckJSONSyntax returns the first mistake in a file that PlainJSON has read, with its line and cause.
func CheckJSONSyntax(name string, text []byte) *Error {
	m := findJSONMistake(text)
	if m == nil {
		return nil
	}
	switch word := wordAt(text, m.at); {
	case m.column == 0:
		return &Error{File: name, Line: m.line, Text: m.cause}
	case m.cause == causeComment && text[m.at] == '#':
		m.cause = "has a #, but comments in JSON begin with //"
	case m.cause == causeNoQuotes && isName(text, m.at):
		m.cause = "has " + Quote(word) + withoutQuotes
	}
	return &Error{File: name, Line: m.line, Text: fmt.Sprintf("%s (column %d)", m.cause, m.column)}
}

// WhyNotJSON names the first mistake in a value and its place, or returns "" if it is standard JSON. It
// quotes no part of the value, not even a name.
func WhyNotJSON(value []byte) string {
	m := findJSONMistake(value)
	if m == nil {
		return ""
	}
	if strings.HasPrefix(m.cause, "has ") || strings.HasPrefix(m.cause, "is ") {
		m.cause = "it " + m.cause
	}
	if m.column == 0 {
		return m.cause
	}
	return fmt.Sprintf("%s (%s)", m.cause, PlaceAt(value, m.at))
}

// PlaceAt returns the line and the column of the byte at offset, in words.
func PlaceAt(text []byte, offset int) string {
	return fmt.Sprintf("line %d, column %d", LineAt(text, offset), columnAt(text, offset))
}

func columnAt(text []byte, offset int) int {
	return 1 + utf8.RuneCount(text[bytes.LastIndexByte(text[:offset], '\n')+1:offset])
}

// jsonMistake is a mistake in the syntax of JSON.
type jsonMistake struct {
	at, line, column int // the column is 0 if the text ends too early
	cause            string
}

const (
	jsonSpace     = " \t\r\n"
	withoutQuotes = " without double quotes, which JSON allows only for numbers, true, false and null"
	causeNoQuotes = "has a text" + withoutQuotes
	causeComment  = "has a comment, which standard JSON does not allow"
)

func findJSONMistake(text []byte) *jsonMistake {
	content := bytes.TrimRight(text, jsonSpace)
	syntax := jsonerror.FindSyntax(content)
	switch {
	case syntax == nil:
		return nil
	case len(content) == 0:
		return &jsonMistake{cause: "is empty"}
	case syntax.Place == jsonerror.AtEnd:
		return &jsonMistake{line: LineAt(content, len(content)), cause: "is cut off: the JSON ends before all its quotes and brackets are closed"}
	}
	at, cause, inString := syntax.Offset, syntax.Error(), syntax.IsInString()
	atStart := syntax.Place == jsonerror.BeforeValue || syntax.Place == jsonerror.BeforeName
	word, before := wordAt(text, at), bytes.TrimRight(text[:at], jsonSpace)
	switch r, _ := utf8.DecodeRune(text[at:]); {
	case syntax.Place == jsonerror.TooDeep:
		cause = "is nested too deeply"
	case (r == '\n' || r == '\r') && inString:
		cause = `has a text without a closing quote. Write a line break as \n`
	case r == '\t' && inString:
		cause = `has a tab inside quotes. Write it as \t`
	case IsInvisible(r) || characterNames[r] != "":
		cause = "has " + Describe(r) + ", which JSON does not allow here"
	case inString: // the cases below are about text outside quotes
	case r == '\'':
		cause = "has a single quote, but JSON needs double quotes"
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		at, cause = len(before)-1, "has a comma before a closing bracket"
	case r == '#' || bytes.HasPrefix(text[at:], []byte("//")) || bytes.HasPrefix(text[at:], []byte("/*")):
		cause = causeComment
	case slices.Contains([]string{"nan", "inf", "infinity"}, strings.ToLower(word)):
		cause = "has " + word + ", but JSON has no such number. Write null, or put it in double quotes"
	case slices.Contains([]string{"True", "False", "None", "TRUE", "FALSE", "NULL"}, word):
		cause = "has " + word + withoutQuotes
	case syntax.Place == jsonerror.InWord, word != "" && atStart:
		at, cause = len(bytes.TrimRightFunc(text[:at], isLetter)), causeNoQuotes
	}
	return &jsonMistake{at, LineAt(text, at), columnAt(text, at), cause}
}

func isLetter(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }

// wordAt returns the ASCII letters around an offset.
func wordAt(text []byte, at int) string {
	start := len(bytes.TrimRightFunc(text[:at], isLetter))
	return string(text[start : len(text)-len(bytes.TrimLeftFunc(text[at:], isLetter))])
}

// isName reports whether the word that begins at an offset is the first name of the file or of an object.
// After a comma, it could be the rest of a value.
func isName(text []byte, at int) bool {
	before := bytes.TrimRight(text[:at], jsonSpace)
	return (len(before) == 0 || before[len(before)-1] == '{') && bytes.HasPrefix(bytes.TrimLeftFunc(text[at:], isLetter), []byte(":"))
}
