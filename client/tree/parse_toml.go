package tree

import (
	"bytes"
	"errors"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// parseTOML builds the tables from the expressions of the library's parser. Its decoder knows neither
// the lines nor how a number was written, and takes quadratic time to find repeated names.
func (p *parser) parseTOML(text []byte) {
	if mistake := checkTOMLLimits(p.file, text, p.limits.entries); mistake != nil {
		p.stop(mistake)
		return
	}
	b := &tomlBuilder{parser: p, lines: lineCounter{text: text}}
	b.expressions.Reset(text)
	top := &tomlValue{kind: tomlHeaded}
	for table := top; b.expressions.NextExpression(); {
		if n := b.expressions.Expression(); n.Kind == unstable.KeyValue {
			b.setPair(table, n)
		} else {
			table = b.openTable(top, n)
		}
		if p.stopped {
			return
		}
	}
	if err := b.expressions.Error(); err != nil {
		b.explain(text, err)
	}
	p.addTOMLTable("", top)
}

type tomlKind int

const (
	tomlScalar  tomlKind = iota
	tomlArray            // [1, 2]
	tomlTables           // [[a]]
	tomlInline           // {b = 1}
	tomlHeaded           // [a]
	tomlImplied          // the a of [a.b], which can still get a header
	tomlDotted           // the a of a.b = 1
)

// tomlValue is a value or table of a TOML file.
type tomlValue struct {
	kind        tomlKind
	name        string
	line, depth int
	text        string                // of a scalar, as it is written
	decoded     any                   // a scalar
	children    []*tomlValue          // in the order of the file
	byName      map[string]*tomlValue // the children of a table
}

func (v *tomlValue) isTable() bool { return v.kind >= tomlInline }

// tomlBuilder applies TOML's rules about which table can be extended where.
type tomlBuilder struct {
	*parser
	expressions unstable.Parser
	lines       lineCounter
}

func (b *tomlBuilder) newChild(parent *tomlValue, kind tomlKind, name string, line int) *tomlValue {
	b.reach(line)
	v := &tomlValue{kind: kind, name: name, line: line, depth: parent.depth + 1}
	if v.depth > textfile.MaxDepth {
		b.stop(textfile.TooDeep(b.file, line))
	}
	parent.children = append(parent.children, v)
	if parent.isTable() {
		if parent.byName == nil {
			parent.byName = map[string]*tomlValue{}
		}
		parent.byName[name] = v
	}
	return v
}

// openTable returns the table that a header begins.
func (b *tomlBuilder) openTable(table *tomlValue, header *unstable.Node) *tomlValue {
	for key := header.Key(); key.Next() && !b.stopped; {
		name, line := string(key.Node().Data), b.lines.lineAt(int(key.Node().Raw.Offset))
		isItem := key.IsLast() && header.Kind == unstable.ArrayTable
		next := table.byName[name]
		if next == nil && isItem {
			next = b.newChild(table, tomlTables, name, line)
		} else if next == nil {
			next = b.newChild(table, tomlImplied, name, line)
		}
		switch {
		case isItem && next.kind == tomlTables:
			table = b.newChild(next, tomlHeaded, "", line)
		case !isItem && key.IsLast() && next.kind == tomlImplied:
			table, next.kind = next, tomlHeaded
		case !key.IsLast() && next.kind == tomlTables:
			table = next.children[len(next.children)-1]
		case !key.IsLast() && next.kind > tomlInline:
			table = next
		default:
			b.report(textfile.Twice(b.file, name, line, next.line))
			return &tomlValue{kind: tomlHeaded} // belongs to nothing
		}
	}
	return table
}

func (b *tomlBuilder) setPair(table *tomlValue, pair *unstable.Node) {
	for key := pair.Key(); key.Next() && !b.stopped; {
		name, line := string(key.Node().Data), b.lines.lineAt(int(key.Node().Raw.Offset))
		switch next := table.byName[name]; {
		case next == nil && key.IsLast():
			b.setValue(b.newChild(table, tomlScalar, name, line), pair.Value())
		case next == nil:
			table = b.newChild(table, tomlDotted, name, line)
		case next.kind == tomlDotted && !key.IsLast():
			table = next
		default:
			b.report(textfile.Twice(b.file, name, line, next.line))
			return
		}
	}
}

func (b *tomlBuilder) setValue(v *tomlValue, n *unstable.Node) {
	switch n.Kind {
	case unstable.Array:
		v.kind = tomlArray
		for item := n.Children(); item.Next() && !b.stopped; {
			b.setValue(b.newChild(v, tomlScalar, "", v.line), item.Node())
		}
	case unstable.InlineTable:
		v.kind = tomlInline
		for pair := n.Children(); pair.Next(); {
			b.setPair(v, pair.Node())
		}
	case unstable.String:
		v.text = string(n.Data)
		v.decoded = v.text
	default: // only the decoder knows whether a number or date is valid
		v.text = string(n.Data)
		var pair struct{ V any }
		if err := toml.Unmarshal([]byte("V="+v.text), &pair); err != nil {
			b.fail(v.line, "%s", tomlCause(err))
		}
		v.decoded = pair.V
	}
}

// explain reports a mistake in the syntax. It is never the depth, because checkTOMLLimits allows far
// fewer levels than the library.
func (b *tomlBuilder) explain(text []byte, err error) {
	at := len(text)
	if located, ok := errors.AsType[*unstable.ParserError](err); ok && len(located.Highlight) > 0 {
		at = int(b.expressions.Range(located.Highlight).Offset)
	}
	end := len(bytes.TrimRight(text, " \t\n"))
	line := textfile.LineAt(text, min(at, end))
	switch invisible := textfile.FindInvisible(textfile.Line(text, line)); {
	case invisible != "":
		b.fail(line, "has %s, which may be why the line can't be read", invisible)
	case at >= end-1:
		b.fail(line, "%s. The file may be cut off", tomlCause(err))
	default:
		b.fail(line, "%s", tomlCause(err))
	}
}

// tomlCause returns a message of the library without the text that it quotes.
func tomlCause(err error) string {
	cause := tomlQuoted().ReplaceAllString(strings.TrimPrefix(err.Error(), "toml: "), "")
	if strings.HasSuffix(cause, "at start of value") || strings.HasPrefix(cause, "expected keyword") || strings.HasPrefix(cause, `expected "`) {
		return "has no value, or a text without quotes"
	}
	return cause
}

var tomlQuoted = lazy.Regexp(`(:| but got)? U\+[0-9A-F]+( '.')?|: strconv\..*`)

// addTOMLTable adds the keys below path.
func (p *parser) addTOMLTable(path string, table *tomlValue) {
	for _, v := range table.children {
		switch {
		case p.stopped:
			return
		case v.name == "":
			p.fail(v.line, "a name is empty")
		case v.kind == tomlScalar:
			p.addScalar(v.line, path, v.name, v.text, typeOf(v.decoded))
		case !v.isTable() || !p.allowsNested(v.line, path, v.name):
			p.addJSON(v.line, path, v.name, v.toJSON())
		default:
			if key := joinKey(path, v.name); p.checkKey(v.line, key) {
				p.enter(v.name)
				p.addTOMLTable(key, v)
				p.leave()
			}
		}
	}
}

func (v *tomlValue) toJSON() any {
	if v.kind == tomlScalar {
		return v.decoded
	}
	if v.isTable() {
		fields := make(map[string]any, len(v.children))
		for _, child := range v.children {
			fields[child.name] = child.toJSON()
		}
		return fields
	}
	list := make([]any, len(v.children))
	for i, child := range v.children {
		list[i] = child.toJSON()
	}
	return list
}

// checkTOMLLimits estimates the depth and the number of names and list items, before the parser uses
// time and memory for them.
func checkTOMLLimits(file string, text []byte, maxEntries int) *textfile.Error {
	entries, brackets, dots := 0, 0, 0 // the dots are those of the current name
	inName := true                     // where a dot separates names, and is not part of a number
	for i := 0; i < len(text); i++ {
		if entries > maxEntries {
			return textfile.TooMany(file)
		}
		if brackets+dots > textfile.MaxDepth {
			return textfile.TooDeep(file, textfile.LineAt(text, i-1))
		}
		switch c := text[i]; c {
		case '=', ',':
			entries, dots, inName = entries+1, 0, false
		case '[':
			entries, brackets = entries+1, brackets+1
		case '{':
			brackets, inName = brackets+1, true
		case ']', '}':
			brackets--
		case '.':
			if inName {
				entries, dots = entries+1, dots+1
			}
		case '\n':
			dots, inName = 0, true
		case '#':
			comment, _, _ := bytes.Cut(text[i:], []byte("\n"))
			i += len(comment) - 1
		case '"', '\'':
			quote := text[i : i+1]
			if i+2 < len(text) && text[i+1] == c && text[i+2] == c {
				quote = text[i : i+3]
			}
			for i += len(quote); i < len(text) && (text[i] != c || !bytes.HasPrefix(text[i:], quote)); i++ {
				if text[i] == '\\' && c == '"' {
					i++
				}
			}
			i += len(quote) - 1
			for len(quote) == 3 && i+1 < len(text) && text[i+1] == c {
				i++ // the text itself ends in quotes
			}
		}
	}
	return nil
}
