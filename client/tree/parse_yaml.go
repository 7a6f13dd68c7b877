package tree

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

func (p *parser) parseYAML(text []byte) {
	if i := bytes.IndexFunc(text, needsEscape); i >= 0 {
		r, _ := utf8.DecodeRune(text[i:])
		p.fail(1+bytes.Count(text[:i], []byte("\n")), `contains %U, which not all programs read as text: write \u%04x in double quotes`, r, r)
		return
	}
	documents := yaml.NewDecoder(bytes.NewReader(versionLine.ReplaceAll(text, []byte("$1#YAML 1.2"))))
	for first := true; ; first = false {
		var document yaml.Node
		err := documents.Decode(&document)
		located, isLocated := errors.AsType[*yaml.LoadError](err)
		switch {
		case errors.Is(err, io.EOF):
			return
		case isLocated:
			p.fail(errorLine(located), "%s", located.Message)
			return
		case err != nil:
			p.fail(0, "%v", err)
			return
		case !first:
			p.fail(document.Line, "starts a second document, but a file can only have one")
			return
		}
		top := document.Content[0]
		switch {
		case top.Tag == nullTag || !p.checkNode(top):
		case top.Kind == yaml.MappingNode:
			p.addMapping("", top)
		default:
			p.fail(top.Line, "must be a mapping of keys")
		}
	}
}

// versionLine matches the start of a file up to "%YAML 1.2". The parser can read such files, but
// refuses that line unless it is a comment.
var versionLine = regexp.MustCompile(`^((?:[ \t]*(?:#.*)?\n)*)%YAML 1\.2`)

// needsEscape reports whether r must be escaped. Control characters are not allowed in YAML, and the
// others end a line in YAML 1.1, but not in YAML 1.2.
func needsEscape(r rune) bool {
	return unicode.IsControl(r) && !strings.ContainsRune("\t\n\r", r) || r == '\u2028' || r == '\u2029'
}

// errorLine returns the line of a mistake. If a quote or a colon is missing, that is where the text
// begins, because the parser notices it only later.
func errorLine(err *yaml.LoadError) int {
	switch err.ContextMsg {
	case "while scanning a quoted scalar", "while scanning a simple key":
		return err.ContextMark.Line
	}
	return err.Mark.Line
}

// The tags that the parser gives to scalars without quotes that are not text.
const (
	nullTag  = "!!null"
	boolTag  = "!!bool"
	intTag   = "!!int"
	floatTag = "!!float"
	mergeTag = "!!merge"
)

// addMapping adds the keys below path.
func (p *parser) addMapping(path string, mapping *yaml.Node) {
	for i := 0; i < len(mapping.Content); i += 2 {
		name, n := mapping.Content[i], mapping.Content[i+1]
		switch {
		case !p.checkName(name) || !p.checkNode(n):
		case name.Value == "":
			p.fail(name.Line, "a name is empty")
		case n.Kind == yaml.MappingNode && len(n.Content) > 0 && !isValueField(name.Value):
			p.addMapping(joinKey(path, name.Value), n)
		case n.Kind == yaml.ScalarNode && n.Tag != nullTag:
			p.addScalar(name.Line, path, name.Value, n.Value)
		default:
			if v, ok := p.yamlToJSON(n); ok {
				p.addJSON(name.Line, path, name.Value, v)
			}
		}
	}
}

// checkName reports whether a name in a mapping is text. If not, it adds an error.
func (p *parser) checkName(name *yaml.Node) bool {
	if !p.checkNode(name) {
		return false
	}
	if name.Kind != yaml.ScalarNode || name.Tag == nullTag || name.Tag == mergeTag {
		p.fail(name.Line, "%q cannot be a key", name.Value)
		return false
	}
	return true
}

// checkNode reports whether n means what is written there. If it has a tag, an anchor or an alias,
// checkNode adds an error.
func (p *parser) checkNode(n *yaml.Node) bool {
	switch {
	case n.Kind == yaml.AliasNode || n.Anchor != "":
		p.fail(n.Line, "has an anchor (&) or is an alias (*): write the value in each place instead")
	case n.Style&yaml.TaggedStyle != 0 || n.Tag == "!":
		p.fail(n.Line, "has the tag %s: write the value without it", n.Tag)
	default:
		return true
	}
	return false
}

// yamlToJSON returns n as encoding/json would decode it. If n has no exact counterpart in JSON, it
// adds an error and returns false.
func (p *parser) yamlToJSON(n *yaml.Node) (v any, ok bool) {
	if !p.checkNode(n) {
		return nil, false
	}
	ok = true
	switch n.Kind {
	case yaml.SequenceNode:
		list := []any{}
		for _, item := range n.Content {
			v, valid := p.yamlToJSON(item)
			list, ok = append(list, v), ok && valid
		}
		return list, ok
	case yaml.MappingNode:
		fields := map[string]any{}
		for i := 0; i < len(n.Content); i += 2 {
			name := n.Content[i]
			if !p.checkName(name) {
				ok = false
				continue
			}
			if _, twice := fields[name.Value]; twice {
				p.fail(name.Line, "%s is there twice", name.Value)
				ok = false
			}
			v, valid := p.yamlToJSON(n.Content[i+1])
			fields[name.Value], ok = v, ok && valid
		}
		return fields, ok
	}
	switch isPlain := n.Style == 0; {
	case isPlain && n.Tag == nullTag:
		return nil, true
	case isPlain && n.Tag == boolTag:
		return strings.EqualFold(n.Value, "true"), true
	case isPlain && jsonNumber.MatchString(n.Value):
		return json.Number(n.Value), true
	case isPlain && (n.Tag == intTag || n.Tag == floatTag || slices.Contains(reservedWords, strings.ToLower(n.Value))):
		p.fail(n.Line, "%s in a list means different things to different programs: put it in quotes if it is text, or else write it as in JSON", n.Value)
		return nil, false
	}
	return n.Value, true
}

// jsonNumber matches the numbers of JSON.
var jsonNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?$`)
