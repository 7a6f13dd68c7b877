// Package tree keeps the keys under a prefix in files. It reads and writes YAML, JSON, TOML and
// .env files, reads directories with one file for each key, and lists the changes between two such
// trees.
//
// The slashes of a key become levels of the file. These are app/db/host and app/db/port:
//
//	app:
//	  db:
//	    host: 10.0.0.1
//	    port: 5432
//
// A key can have a value and also be the first part of other keys. Those are then written with
// their slashes:
//
//	db: postgres
//	db/host: 10.0.0.1
//
// Values are text. A number or boolean stands for the text as it is written in the file, so 1.50
// stays 1.50. Lists, nulls and empty objects become JSON values with the content type
// application/json, and are written as lists, nulls and empty objects again:
//
//	hosts: [a, b]
//
// Binary values and values with another content type are objects:
//
//	logo: {$base64: iVBORw0KGgo=, $type: image/png}
//	page: {$value: <p>, $type: text/html}
//
// If a part of a key begins with a dollar sign, the file has two dollar signs there.
//
// TOML has no null, and an empty table has no keys. Only lists of strings are written as lists there.
//
// A .env file has no levels. Two underscores stand for a slash:
//
//	app__db__host=10.0.0.1
package tree

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Value is the value of a key.
type Value struct {
	Data        []byte
	ContentType string // empty if it has none
	Position    string // where it was read, as file:line
}

// Tree maps keys, without their common prefix, to values.
type Tree map[string]Value

// Keys returns the keys in order.
func (t Tree) Keys() []string { return slices.Sorted(maps.Keys(t)) }

// Error is a mistake in a file.
type Error struct {
	File string
	Line int // from 1; 0 if it is not known
	Text string
}

// Error returns the text with the file and line before it.
func (e *Error) Error() string { return position(e.File, e.Line) + ": " + e.Text }

func position(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

// ErrFormat means that the package does not know a format.
var ErrFormat = errors.New("must be yaml, json, toml, env or properties")

// Format is a file format.
type Format string

// The file formats.
const (
	YAML Format = "yaml"
	JSON Format = "json"
	TOML Format = "toml"
	Env  Format = "env"

	Properties Format = "properties" // of Java
)

// Write returns t as the content of a file. It fails if the format cannot hold t: .env has no
// binary values and no content types, and only simple keys.
func Write(t Tree, f Format) ([]byte, error) {
	switch f {
	case YAML:
		return writeYAML(t.nested(encodeValue)), nil
	case JSON:
		return encodeJSON(t.nested(encodeValue), "  ")
	case TOML:
		return writeTOML(t)
	case Env:
		return writeEnv(t)
	}
	return nil, ErrFormat
}

// Fields of the object for a value that is binary or has a content type.
const (
	fieldValue  = "$value"
	fieldBase64 = "$base64"
	fieldType   = "$type"
)

// isValueField reports whether name is a field of a value object. Keys never contain such a name,
// because their dollar signs are doubled.
func isValueField(name string) bool {
	return name == fieldValue || name == fieldBase64 || name == fieldType
}

// object is one level of a YAML, JSON or TOML file. Its values are further objects and the results of
// encodeValue.
type object map[string]any

// nested returns t as it is written to a file, with a level for each slash.
func (t Tree) nested(encode func(Value) any) object {
	top := object{}
	for _, key := range t.Keys() {
		level := top
		segments := strings.Split(key, "/")
		for i, s := range segments {
			segments[i] = escapeDollar(s)
		}
		for len(segments) > 1 {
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

// Equal reports whether two values have the same data and content type. It ignores Position.
func (v Value) Equal(other Value) bool {
	return bytes.Equal(v.Data, other.Data) && v.ContentType == other.ContentType
}
