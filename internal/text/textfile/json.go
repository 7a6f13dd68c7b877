package textfile

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// JSON returns text as standard JSON, without comments and trailing commas. It refuses what
// encoding/json would silently change, such as a name with two different values.
func JSON(name string, text []byte) ([]byte, error) {
	return JSONUpTo(name, text, MaxEntries)
}

// JSONUpTo is like JSON with another limit for the names and list items.
func JSONUpTo(name string, text []byte, maxEntries int) ([]byte, error) {
	if mistake := CheckFence(name, text); mistake != nil {
		return nil, mistake
	}
	text, mistake := PlainJSON(name, text, maxEntries)
	if mistake != nil {
		return nil, mistake
	}
	if err := CheckJSONSyntax(name, text); err != nil {
		return nil, err
	}
	if err := CheckJSONNames(name, text); err != nil {
		return nil, err
	}
	return text, nil
}

// PlainJSON replaces comments and trailing commas by spaces, so that everything else keeps its line.
// It checks the limits before a parser uses memory, but not the syntax. It does not change text.
func PlainJSON(name string, text []byte, maxEntries int) ([]byte, *Error) {
	copied := false
	blank := func(from, to int) {
		if !copied {
			text, copied = slices.Clone(text), true
		}
		for i := from; i < to; i++ {
			if text[i] != '\n' {
				text[i] = ' '
			}
		}
	}
	depth, entries := 0, 0
	last, comma := byte('['), -1 // the last byte that counts, and its offset if it is a comma after a value
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == ' ' || c == '\n' || c == '\t' {
			continue
		}
		if end, closed := commentEnd(text, i); end > i {
			if !closed {
				return nil, &Error{File: name, Line: LineAt(text, i), Text: "is cut off: this comment has no end"}
			}
			blank(i, end)
			i = end - 1
			continue
		}
		opens := last == '[' || last == '{' || last == ','
		switch c {
		case '"':
			end := stringEnd(text, i)
			if HasHalfCharacter(text[i:end]) {
				return nil, &Error{File: name, Line: LineAt(text, i), Text: `has a \u escape that is only half of a character`}
			}
			i = end - 1
		case '[', '{':
			if depth++; depth > MaxDepth {
				return nil, TooDeep(name, LineAt(text, i))
			}
		case ']', '}':
			if depth, opens = depth-1, false; comma >= 0 {
				blank(comma, comma+1)
			}
		}
		if opens && depth > 0 {
			if entries++; entries > maxEntries+1 { // the file itself counts as one
				return nil, TooMany(name)
			}
		}
		if last, comma = c, -1; c == ',' && !opens {
			comma = i
		}
	}
	return text, nil
}

// commentEnd returns the offset after the comment at start, or start if there is none.
func commentEnd(text []byte, start int) (end int, closed bool) {
	if text[start] != '/' || start+1 == len(text) {
		return start, false
	}
	switch rest := text[start+2:]; text[start+1] {
	case '/':
		comment, _, _ := bytes.Cut(rest, []byte("\n"))
		return start + 2 + len(comment), true
	case '*':
		comment, _, closed := bytes.Cut(rest, []byte("*/"))
		return start + 4 + len(comment), closed
	}
	return start, false
}

// stringEnd returns the offset after the string at start. One without a closing quote ends with its line.
func stringEnd(text []byte, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"', '\n':
			return i + 1
		}
	}
	return len(text)
}

// HasHalfCharacter reports whether a string has the escape of a surrogate without its partner.
func HasHalfCharacter(quoted []byte) bool {
	for {
		i := bytes.IndexByte(quoted, '\\')
		if i < 0 || i+1 == len(quoted) {
			return false
		}
		first := escapedUnit(quoted[i:])
		if !utf16.IsSurrogate(first) {
			quoted = quoted[i+2:]
		} else if utf16.DecodeRune(first, escapedUnit(quoted[i+6:])) != utf8.RuneError {
			quoted = quoted[i+12:]
		} else {
			return true
		}
	}
}

// escapedUnit returns the number of the \uXXXX at the start of text, or 0.
func escapedUnit(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	n, _ := strconv.ParseUint(string(text[2:6]), 16, 16) // 0 if they are no digits
	return rune(n)
}

// CheckJSONNames finds the first name that an object repeats with another value. Readers disagree on
// which of the two counts. The text is valid JSON.
func CheckJSONNames(name string, text []byte) *Error {
	// A repeat is compared with the latest value, so that a large first one isn't decoded again and again.
	type offsets struct{ firstName, latestValue int }
	var open []map[string]offsets // of the names in each object that is open
	var last []byte               // the last string
	for i, lastAt := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '{':
			open = append(open, map[string]offsets{})
		case '}':
			open = open[:len(open)-1]
		case '"':
			last, lastAt = text[i:stringEnd(text, i)], i
			i += len(last) - 1
		case ':':
			var field string
			_ = json.Unmarshal(last, &field) // it is valid
			at, twice := open[len(open)-1][field]
			if !twice {
				at.firstName = lastAt
			} else if !reflect.DeepEqual(firstValue(text[at.latestValue:]), firstValue(text[i+1:])) {
				return Twice(name, field, LineAt(text, lastAt), LineAt(text, at.firstName))
			}
			at.latestValue = i + 1
			open[len(open)-1][field] = at
		}
	}
	return nil
}

// firstValue decodes the valid JSON value that text begins with. Numbers keep their spelling.
func firstValue(text []byte) (v any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&v) // it is valid
	return v
}
