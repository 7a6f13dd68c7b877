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
