// Package rawjson takes apart JSON that is known to be valid. encoding/json would check and copy it again at each
// level, which takes most of the time for a large document. Invalid JSON gives meaningless parts, but no panic.
package rawjson

import (
	"bytes"
	"encoding/json"
	"iter"
	"unicode/utf8"
)

// IsObject reports whether value is an object.
func IsObject(value []byte) bool { return bytes.HasPrefix(skipGap(value), []byte("{")) }

// Members yields the decoded names and the raw values of an object, in their order and with any repeats. Both may
// point into object. Any other value has no members.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		if !IsObject(object) {
			return
		}
		for rest := skipGap(object)[1:]; ; {
			var quoted, value []byte
			quoted, rest = CutValue(skipGap(rest))
			value, rest = CutValue(skipGap(rest))
			name, ok := Text(quoted)
			if !ok || len(value) == 0 || !yield(name, value) {
				return
			}
		}
	}
}

// Text returns the characters of a value, and whether it is a string. They may point into value.
func Text(value []byte) ([]byte, bool) {
	if len(value) < 2 || value[0] != '"' {
		return nil, false
	}
	if inner := value[1 : len(value)-1]; bytes.IndexByte(inner, '\\') < 0 && utf8.Valid(inner) {
		return inner, true
	}
	var text string
	err := json.Unmarshal(value, &text)
	return []byte(text), err == nil
}

// isGap marks the bytes between two values.
var isGap = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ':': true}

func skipGap(text []byte) []byte {
	for len(text) > 0 && isGap[text[0]] {
		text = text[1:]
	}
	return text
}

// CutValue returns the value at the start of text, which is the rest of an object. It is empty if there is none.
func CutValue(text []byte) (value, rest []byte) {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = closingQuote(text, i)
		case c == '{', c == '[':
			depth++
		case depth == 0 && c == '}', depth == 0 && isGap[c]:
			return text[:i:i], text[i:]
		case c == '}', c == ']':
			depth--
		}
	}
	return nil, nil
}

func closingQuote(text []byte, opening int) int {
	i := opening + 1
	for i < len(text) && text[i] != '"' {
		if text[i] == '\\' {
			i++
		}
		i++
	}
	return i
}
