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
var ErrFormat = errors.New("must be yaml, json, toml or env")

// Format is a file format.
type Format string

// The file formats.
const (
	YAML Format = "yaml"
	JSON Format = "json"
	TOML Format = "toml"
	Env  Format = "env"
)

// FormatOf returns the format of a file by the ending of its name.
func FormatOf(name string) (Format, error) {
	dot := strings.LastIndexByte(name, '.')
	switch f := Format(name[dot+1:]); f {
	case YAML, JSON, TOML, Env:
		return f, nil
	case "yml":
		return YAML, nil
	}
	return "", fmt.Errorf("the format of %q %w", name, ErrFormat)
}

// byteOrderMark is written by some editors at the start of a UTF-8 file.
var byteOrderMark = []byte("\ufeff")

// Parse reads text, the content of a file. The name in file is only used in errors. It reports all
// mistakes that it finds, joined into one error. Each is an *Error. The tree then has the keys that
// could be read.
func Parse(file string, f Format, text []byte) (Tree, error) {
	text = bytes.TrimPrefix(text, byteOrderMark)
	p := &parser{file: file, tree: Tree{}, valueObjects: map[string]*valueObject{}}
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) {
			p.fail(i+1, "is not UTF-8")
			return nil, errors.Join(p.errs...)
		}
	}
	switch f {
	case YAML:
		p.parseYAML(unixLines(text))
	case JSON:
		p.parseJSON(text)
	case TOML:
		p.parseTOML(unixLines(text))
	case Env:
		p.parseEnv(unixLines(text))
	default:
		return nil, ErrFormat
	}
	p.addValueObjects()
	return p.tree, errors.Join(p.errs...)
}

// unixLines replaces Windows line ends by plain ones.
func unixLines(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")) }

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

// parser collects the keys of a file, and the mistakes in it.
type parser struct {
	file string
	tree Tree
	// valueObjects are the values that are objects, by key. They join the tree at the end of the
	// file, when all their fields are known.
	valueObjects map[string]*valueObject
	errs         []error
}

// valueObject is a value in the form {$value: ..., $type: ...}.
type valueObject struct {
	line   int
	fields map[string]string
}

func (p *parser) fail(line int, format string, args ...any) {
	p.errs = append(p.errs, &Error{p.file, line, fmt.Sprintf(format, args...)})
}

// add adds a key to the tree.
func (p *parser) add(line int, key string, v Value) {
	if before, twice := p.tree[key]; twice {
		p.fail(line, "%s already has a value, at %s", key, before.Position)
		return
	}
	v.Position = position(p.file, line)
	p.tree[key] = v
}

// joinKey returns the key for a name inside path. Path is empty at the top of the file.
func joinKey(path, name string) string {
	segments := strings.Split(name, "/")
	for i, s := range segments {
		if strings.HasPrefix(s, "$$") { // see escapeDollar
			segments[i] = s[1:]
		}
	}
	name = strings.Join(segments, "/")
	if path == "" {
		return name
	}
	return path + "/" + name
}

// addScalar adds the text under a name inside path. The text is either the value of a key, or a
// field of the value object at path.
func (p *parser) addScalar(line int, path, name, text string) {
	if !isValueField(name) {
		p.add(line, joinKey(path, name), Value{Data: []byte(text)})
		return
	}
	if path == "" {
		p.fail(line, "%s must be inside a key", name)
		return
	}
	o := p.valueObjects[path]
	if o == nil {
		o = &valueObject{line, map[string]string{}}
		p.valueObjects[path] = o
	}
	if _, twice := o.fields[name]; twice {
		p.fail(line, "%s has %s twice", path, name)
	}
	o.fields[name] = text
}

// addValueObjects adds the values that were written as objects.
func (p *parser) addValueObjects() {
	for _, key := range slices.Sorted(maps.Keys(p.valueObjects)) {
		o := p.valueObjects[key]
		text, isText := o.fields[fieldValue]
		coded, isCoded := o.fields[fieldBase64]
		v := Value{Data: []byte(text), ContentType: o.fields[fieldType]}
		if isText == isCoded {
			p.fail(o.line, "%s needs %s or %s", key, fieldValue, fieldBase64)
			continue
		}
		if isCoded {
			var err error
			// Long base64 texts may be spread over several lines.
			if v.Data, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(coded), "")); err != nil {
				p.fail(o.line, "%s of %s is not base64", fieldBase64, key)
				continue
			}
		}
		p.add(o.line, key, v)
	}
}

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
