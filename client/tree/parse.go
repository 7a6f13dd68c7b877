package tree

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

var formatsByEnding = map[string]Format{
	"yaml": YAML, "yml": YAML, "json": JSON, "jsonc": JSON, "toml": TOML, "env": Env, "properties": Properties,
}

// envFile matches the start of names such as .env.production and .env-local.
var envFile = lazy.Regexp(`(?i)^\.env[._-]`)

// FormatOf returns the format of a file by the ending of its name, in any letter case. Other names that
// begin with .env, such as .env.production, are .env files.
func FormatOf(name string) (Format, error) {
	f, _ := splitName(filepath.Base(name))
	if f == "" {
		return "", fmt.Errorf("the format of %q %w", name, ErrFormat)
	}
	return f, nil
}

// splitName returns the format that a name stands for, or "", and the rest of the name.
func splitName(name string) (f Format, rest string) {
	dot := strings.LastIndexByte(name, '.')
	if f := formatsByEnding[strings.ToLower(name[dot+1:])]; f != "" {
		return f, name[:max(dot, 0)]
	}
	if start := envFile().FindString(name); start != "" {
		return Env, name[len(start):]
	}
	return "", name
}

// Parse reads text, the content of a file in UTF-8, or in UTF-16 with a byte order mark. It may have any
// line ending. The name in file is only used in errors.
//
// Parse reports the mistakes that it finds, joined into one error. Each is an *Error.
// The tree then has the keys that could be read.
//
// All documents of a YAML file make one tree. A key may be repeated only with the same value and type.
func Parse(file string, f Format, text []byte) (Tree, error) { return Reader{}.Parse(file, f, text) }

const (
	maxKeyBytes = 4 << 10 // eight times what a store accepts
	maxMistakes = 1_000
)

// parser collects the keys of files, and the mistakes in them.
type parser struct {
	limits   limits
	progress func(line, lines int) // may be nil
	expand   bool                  // see Reader.Expand

	tree    Tree
	kinds   Kinds
	bytes   int64 // of all keys and values
	errs    []*textfile.Error
	stopped bool // a limit was reached, so the rest is not read

	// These are about the current file.
	file        string
	section     string   // begins each of its keys; empty, or ends in a slash
	names       []string // of the sections that the walk is in
	document    int      // the only one to read; 0 for all
	line, lines int      // the last one that progress got, and all
	// valueObjects are the values that are objects, by key. They join the tree at the end of the
	// file, when all their fields are known.
	valueObjects map[string]*valueObject
	sectionTypes map[string]int // the lines of the names $type that have no text, by the path of their object
}

// valueObject is a value in the form {$value: ..., $type: ...}.
type valueObject struct {
	line   int
	kind   string
	fields map[string]string

	// A $type alone is an ordinary name, as in the files of .NET. These are for that key.
	typeLine int
	typeKind string
}

func newParser() *parser {
	return &parser{limits: usualLimits, tree: Tree{}, kinds: Kinds{}}
}

func (p *parser) result() (Tree, Kinds, error) {
	if len(p.errs) == 0 {
		return p.tree, p.kinds, nil
	}
	joined := &joinedError{details: p.errs}
	for _, mistake := range p.errs {
		joined.all = append(joined.all, newError(mistake))
	}
	return p.tree, p.kinds, joined
}

// parseFile adds the keys of a file. It reports whether it knows the format.
func (p *parser) parseFile(file string, f Format, data []byte) bool {
	parse := map[Format]func([]byte){
		YAML: p.parseYAML, JSON: p.parseJSON, TOML: p.parseTOML, Env: p.parseEnv, Properties: p.parseProperties,
	}[f]
	if parse == nil {
		return false
	}
	p.file, p.valueObjects, p.sectionTypes = file, map[string]*valueObject{}, map[string]int{}
	if len(data) > p.limits.fileBytes {
		p.stop(textfile.TooLarge(file, p.limits.fileBytes))
		return true
	}
	text, err := textfile.Decode(file, data)
	if mistake, ok := errors.AsType[*textfile.Error](err); ok {
		p.report(mistake)
		return true
	}
	if mistake := textfile.CheckFence(file, text); mistake != nil {
		p.report(mistake)
		return true
	}
	p.limits.treeBytes += int64(len(text))
	p.lines = textfile.LineAt(text, max(len(text)-1, 0))
	parse(text)
	p.addValueObjects()
	return true
}

// reach reports the progress. It never goes back, although some formats are walked twice.
func (p *parser) reach(line int) {
	if line = min(line, p.lines); p.progress != nil && line > p.line {
		p.line = line
		p.progress(line, p.lines)
	}
}

func (p *parser) fail(line int, format string, args ...any) {
	p.report(&textfile.Error{File: p.file, Line: line, Text: fmt.Sprintf(format, args...)})
}

func secondValue(file string, line int, key string, first Value) *textfile.Error {
	text := fmt.Sprintf("%s already has a value, at %s", textfile.Quote(key), first.Position)
	return &textfile.Error{File: file, Line: line, Text: text, SecondValue: true}
}

func (p *parser) report(mistake *textfile.Error) {
	if p.stopped {
		return
	}
	if p.stopped = len(p.errs) == maxMistakes; p.stopped {
		mistake = &textfile.Error{File: p.file, Line: mistake.Line, Text: "has more mistakes from here on"}
	}
	p.errs = append(p.errs, mistake)
}

// stop reports that a limit is reached.
func (p *parser) stop(mistake *textfile.Error) {
	p.report(mistake)
	p.stopped = true
	clear(p.tree) // nobody should check them
}

// add adds a key of a format without kinds.
func (p *parser) add(line int, key string, v Value) { p.addWithKind(line, key, v, "") }

// addWithKind adds a key to the tree. If the file repeats it, the last line is its position, because
// that is the one that other readers use.
func (p *parser) addWithKind(line int, key string, v Value, kind string) {
	p.reach(line)
	key = p.section + key
	before, twice := p.tree[key]
	switch p.bytes += int64(len(key) + len(v.Data)); {
	case p.stopped || !p.checkKey(line, key):
	case twice && !p.repeats(key, v, kind):
		p.report(secondValue(p.file, line, key, before))
	case len(p.tree) == p.limits.entries:
		p.stop(textfile.TooMany(p.file))
	default:
		v.Position = position(p.file, line)
		p.tree[key] = v
		if kind != "" {
			p.kinds[key] = kind
		}
	}
}

// repeats reports whether the current file has given a key this value and kind before.
func (p *parser) repeats(key string, v Value, kind string) bool {
	before := p.tree[key]
	return strings.HasPrefix(before.Position, p.file+":") && before.Equal(v) && p.kinds[key] == kind
}

// enter begins the section with this name, and leave ends it.
func (p *parser) enter(name string) { p.names = append(p.names, name) }
func (p *parser) leave()            { p.names = p.names[:len(p.names)-1] }

// checkKey reports whether a key, or the path of a section, is within the limits.
func (p *parser) checkKey(line int, key string) bool {
	if len(key) > maxKeyBytes {
		p.fail(line, "the key that begins with %.40q is longer than any store accepts", key)
		return false
	}
	if p.bytes > p.limits.treeBytes {
		p.stop(&textfile.Error{File: p.file, Line: line, Text: fmt.Sprintf("the keys and values up to here have more than %d MiB, the limit for a file of this size", p.limits.treeBytes>>20)})
	}
	return !p.stopped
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
func (p *parser) addScalar(line int, path, name, text string, t document.Type) {
	kind := kindAt(append(p.names, name), document.Kind{Type: t})
	if !isValueField(name) || name == fieldType && path == "" {
		p.addWithKind(line, joinKey(path, name), Value{Data: []byte(text)}, kind)
		return
	}
	if path == "" {
		p.fail(line, "%s must be inside a key", name)
		return
	}
	o := p.valueObjects[path]
	if o == nil {
		o = &valueObject{line: line, kind: kindAt(p.names, document.Kind{}), fields: map[string]string{}}
		p.valueObjects[path] = o
	}
	if _, twice := o.fields[name]; twice {
		p.fail(line, "%s has %s twice", path, name)
	}
	if o.fields[name] = text; name == fieldType {
		o.typeLine, o.typeKind = line, kind
	}
}

// allowsNested reports whether a name inside path can have a section, a list or a null. For $type that is only
// known at the end of the file, so addValueObjects checks it.
func (p *parser) allowsNested(line int, path, name string) bool {
	if name == fieldType {
		p.sectionTypes[path] = line
	}
	return name == fieldType || !isValueField(name)
}

// addValueObjects adds the values that were written as objects.
func (p *parser) addValueObjects() {
	for _, key := range slices.Sorted(maps.Keys(p.valueObjects)) {
		o := p.valueObjects[key]
		text, isText := o.fields[fieldValue]
		coded, isCoded := o.fields[fieldBase64]
		v := Value{Data: []byte(text), ContentType: o.fields[fieldType]}
		if !isText && !isCoded {
			p.addWithKind(o.typeLine, joinKey(key, fieldType), Value{Data: []byte(o.fields[fieldType])}, o.typeKind)
			continue
		}
		if p.sectionTypes[key] != 0 {
			p.fail(p.sectionTypes[key], "%s must be text", fieldType)
			continue
		}
		if isText && isCoded {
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
		p.addWithKind(o.line, key, v, o.kind)
	}
}
