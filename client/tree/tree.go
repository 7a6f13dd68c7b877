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
// [Reader.ParseKinds] also tells the types and names of a file, and [WriteDocument] writes them back.
//
// A .env file has no levels. Two underscores stand for a slash:
//
//	app__db__host=10.0.0.1
package tree

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/internal/text/textfile"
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

func newError(mistake *textfile.Error) *Error {
	return &Error{mistake.File, mistake.Line, mistake.Text}
}

// joinedError is like the result of errors.Join. errors.As also finds its mistakes as textfile.Errors,
// which have more fields. A new field in Error would break unkeyed literals.
type joinedError struct {
	all     []error
	details textfile.Errors // in the same order
}

func (e *joinedError) Error() string   { return errors.Join(e.all...).Error() }
func (e *joinedError) Unwrap() []error { return e.all }
func (e *joinedError) As(to any) bool  { return errors.As(e.details, to) }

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

// Fields of the object for a value that is binary or has a content type.
const (
	fieldValue  = "$value"
	fieldBase64 = "$base64"
	fieldType   = "$type"
)

// isValueField reports whether name can be a field of a value object. Write doubles the dollar sign
// of such a name in a key.
func isValueField(name string) bool {
	return name == fieldValue || name == fieldBase64 || name == fieldType
}

// Equal reports whether two values have the same data and content type. It ignores Position.
func (v Value) Equal(other Value) bool {
	return bytes.Equal(v.Data, other.Data) && v.ContentType == other.ContentType
}

// Text returns the value for a program that only knows text. A null, such as an empty "password:" in
// YAML, is empty.
func (v Value) Text() string {
	if v.isNull() {
		return ""
	}
	return string(v.Data)
}

func (v Value) isNull() bool { return v.ContentType == jsonType && string(v.Data) == "null" }
