package textfile

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
	"slices"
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
			if hasHalfCharacter(text[i:end]) {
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

// hasHalfCharacter reports whether a string in UTF-8 has the escape of a surrogate without its partner.
// A string with another mistake is left to the check of the syntax.
func hasHalfCharacter(quoted jsontext.Value) bool {
	return bytes.Contains(quoted, []byte(`\u`)) && !quoted.IsValid() && quoted.IsValid(jsontext.AllowInvalidUTF8(true))
}

// CheckJSONNames finds the first name that an object repeats with another value. Readers disagree on
// which of the two counts. The text is valid JSON.
func CheckJSONNames(name string, text []byte) *Error {
	// A repeat is compared with the latest value, so that a large first one isn't decoded again and again.
	type offsets struct{ firstName, latestValue int }
	var open []map[string]offsets // of the names in each object that is open
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		token, err := decoder.ReadToken()
		if err != nil {
			return nil // the text has ended
		}
		container, tokens := decoder.StackIndex(decoder.StackDepth())
		switch {
		case token.Kind() == jsontext.KindBeginObject:
			open = append(open, map[string]offsets{})
		case token.Kind() == jsontext.KindEndObject:
			open = open[:len(open)-1]
		case container == jsontext.KindBeginObject && tokens%2 == 1: // the token is a name
			field, end := token.String(), int(decoder.InputOffset())
			value := end + bytes.IndexByte(text[end:], ':') + 1
			at, twice := open[len(open)-1][field]
			if !twice {
				at.firstName = end
			} else if !reflect.DeepEqual(firstValue(text[at.latestValue:]), firstValue(text[value:])) {
				return Twice(name, field, LineAt(text, end), LineAt(text, at.firstName))
			}
			at.latestValue = value
			open[len(open)-1][field] = at
		}
	}
}

// firstValue decodes the valid JSON value that text begins with. Numbers keep their spelling.
func firstValue(text []byte) (v any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&v) // it is valid
	return v
}
