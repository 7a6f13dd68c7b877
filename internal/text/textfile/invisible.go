package textfile

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsInvisible reports whether r looks like nothing, or like a space without being one. Such
// characters come with text that is copied from web pages and chats.
func IsInvisible(r rune) bool {
	if r < utf8.RuneSelf || r >= 0xe0020 && r <= 0xe007f { // the latter are parts of flag emoji
		return false
	}
	return unicode.In(r, unicode.Z, unicode.Cf, unicode.Cc, unicode.Other_Default_Ignorable_Code_Point)
}

var characterNames = map[rune]string{
	0: "a zero byte", 0xa0: "a no-break space", 0xad: "a soft hyphen", 0x200b: "a zero-width space", 0x202f: "a narrow no-break space",
	0x3000: "a full-width space", 0xfeff: "a byte order mark",
	'“': "a curly quote", '”': "a curly quote", '‘': "a curly quote", '’': "a curly quote",
}

// Describe returns the name of a character for a message, such as "a no-break space (U+00A0)".
func Describe(r rune) string {
	switch name := characterNames[r]; {
	case name != "":
		return fmt.Sprintf("%s (%U)", name, r)
	case IsInvisible(r) || unicode.IsControl(r):
		return fmt.Sprintf("an invisible character (%U)", r)
	}
	return fmt.Sprintf("%q (%U)", r, r)
}

// FindInvisible describes the first invisible character in s. It returns "" if there is none.
func FindInvisible(s string) string {
	for _, r := range s {
		if IsInvisible(r) {
			return Describe(r)
		}
	}
	return ""
}

// InvisibleEdge is like FindInvisible, but looks only at the first and the last character. Some
// languages need invisible characters inside their words.
func InvisibleEdge(s string) string {
	first, _ := utf8.DecodeRuneInString(s)
	last, _ := utf8.DecodeLastRuneInString(s)
	if !IsInvisible(first) && !IsInvisible(last) {
		return ""
	}
	return FindInvisible(string([]rune{first, last}))
}

// Line returns the line with this number, or "" if there is none.
func Line(text []byte, number int) string {
	for line := range bytes.Lines(text) {
		if number--; number == 0 {
			return strings.TrimSuffix(string(line), "\n")
		}
	}
	return ""
}

// Quote returns a name for a message. It is in quotes if it would be hard to see.
func Quote(name string) string {
	if name == "" || len(name) > 200 || strings.ContainsFunc(name, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
		return fmt.Sprintf("%.200q", name)
	}
	return name
}

// Twice returns the error for a name that a section has twice.
func Twice(file, name string, line, first int) *Error {
	return &Error{File: file, Line: line, Text: fmt.Sprintf("%s is there twice, first in line %d. Remove one, or join them", Quote(name), first)}
}
