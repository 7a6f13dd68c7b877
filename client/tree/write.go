package tree

import (
	"encoding/base64"
	"strings"
	"unicode/utf8"
)

// Write returns t as the content of a file. It fails if the format cannot hold t: .env has no
// binary values, no content types and only simple keys. A null is an empty value there. Its quotes are
// those of sh, see [EnvWarnings].
func Write(t Tree, f Format) ([]byte, error) {
	encode := encodeValue
	switch f {
	case Env:
		return writeEnv(t)
	case Properties:
		return writeProperties(t)
	case TOML:
		encode = encodeTOMLValue
	}
	return f.writeObject(t.nested(encode))
}

func (f Format) writeObject(top object) ([]byte, error) {
	switch f {
	case YAML:
		return writeYAML(top), nil
	case JSON:
		return encodeJSON(top, "  ")
	case TOML:
		return writeTOML(top)
	}
	return nil, ErrFormat
}

// literal is a number, boolean or date that is written without quotes.
type literal string

func (l literal) MarshalJSON() ([]byte, error) { return []byte(l), nil }
func (l literal) MarshalTOML() ([]byte, error) { return []byte(l), nil }

// maxLevels limits the levels of a file for the slashes of a key, and those inside a list. Each level
// indents all lines below it, so a deep value of kilobytes would become gigabytes.
const maxLevels = 24

// object is one level of a YAML, JSON or TOML file. Its values are further objects and the results of
// encodeValue.
type object map[string]any

// nested returns t as it is written to a file, with a level for each slash up to maxLevels.
func (t Tree) nested(encode func(Value) any) object {
	top := object{}
	for _, key := range t.Keys() {
		level := top
		segments := strings.Split(key, "/")
		for i, s := range segments {
			segments[i] = escapeDollar(s)
		}
		for depth := 1; len(segments) > 1 && depth < maxLevels; depth++ {
			next, exists := level[segments[0]]
			if !exists {
				next = object{}
				level[segments[0]] = next
			}
			inner, isObject := next.(object)
			if !isObject || isValueObject(inner) {
				break // a shorter key has its value here, so write the rest of this key with slashes
			}
			level, segments = inner, segments[1:]
		}
		level[strings.Join(segments, "/")] = encode(t[key])
	}
	return top
}

// escapeDollar doubles the dollar sign at the start of a part of a key, so that it is not taken for
// a field of a value object.
func escapeDollar(segment string) string {
	if strings.HasPrefix(segment, "$") {
		return "$" + segment
	}
	return segment
}

// encodeValue returns a value as it is written to YAML and JSON: a string, a value object, or
// the list, null or empty object that it holds.
func encodeValue(v Value) any {
	if decoded, ok := v.decodeJSON(); ok {
		return decoded
	}
	return encodeBytes(v)
}

// encodeBytes returns a value as a string or a value object.
func encodeBytes(v Value) any {
	isText := utf8.Valid(v.Data)
	if isText && v.ContentType == "" {
		return string(v.Data)
	}
	o := object{}
	if isText {
		o[fieldValue] = string(v.Data)
	} else {
		o[fieldBase64] = base64.StdEncoding.EncodeToString(v.Data)
	}
	if v.ContentType != "" {
		o[fieldType] = v.ContentType
	}
	return o
}

// isValueObject reports whether o is a value, and not a level with more keys.
func isValueObject(o object) bool {
	for name := range o {
		return isValueField(name)
	}
	return false
}
