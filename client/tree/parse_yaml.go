package tree

import (
	"encoding/json"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

func (p *parser) parseYAML(text []byte) {
	documents, mistakes := yamlfile.ParseUpTo(p.file, text, p.limits.entries, p.reach)
	for _, mistake := range mistakes {
		p.report(mistake)
	}
	if p.document > len(documents) {
		if len(mistakes) == 0 {
			p.fail(0, "has no document %d, only %d", p.document, len(documents))
		}
		return
	}
	if p.document > 0 {
		documents = documents[p.document-1 : p.document]
	}
	for _, top := range documents {
		switch top = yamlfile.Follow(top); {
		case !p.checkTag(top):
		case top.Kind == yaml.MappingNode:
			p.addMapping("", top)
		default:
			p.fail(top.Line, "must be a mapping of keys")
		}
	}
}

// The tags that the parser gives to scalars without quotes that are not text.
const (
	nullTag  = yamlfile.NullTag
	boolTag  = "!!bool"
	intTag   = "!!int"
	floatTag = "!!float"
	dateTag  = "!!timestamp"
)

// addMapping adds the keys below path. It reports whether the mapping has any names.
func (p *parser) addMapping(path string, mapping *yaml.Node) (hasNames bool) {
	for name, n := range yamlfile.Pairs(mapping) {
		switch hasNames = true; {
		case p.stopped:
			return true
		case !p.checkName(name) || !p.checkTag(n):
		case name.Value == "":
			p.fail(name.Line, "a name is empty")
		case n.Kind == yaml.MappingNode && p.allowsNested(name.Line, path, name.Value):
			key := joinKey(path, name.Value)
			p.enter(name.Value)
			isEmpty := p.checkKey(name.Line, key) && !p.addMapping(key, n)
			if p.leave(); isEmpty {
				p.addJSON(name.Line, path, name.Value, map[string]any{})
			}
		case n.Kind == yaml.ScalarNode && n.Tag != nullTag:
			p.addScalar(name.Line, path, name.Value, n.Value, yamlType(n))
		default:
			if v, ok := p.yamlToJSON(n); ok {
				p.addJSON(name.Line, path, name.Value, v)
			}
		}
	}
	return hasNames
}

// checkName reports whether a name in a mapping is text. If not, it adds an error.
func (p *parser) checkName(name *yaml.Node) bool {
	switch {
	case !p.checkTag(name):
	case name.Kind != yaml.ScalarNode:
		p.fail(name.Line, "has a list or mapping as a name. If it is text such as {{ x }}, put it in quotes")
	case name.Tag == nullTag:
		p.fail(name.Line, "%q cannot be a key", name.Value)
	default:
		return true
	}
	return false
}

// checkTag reports whether n means what is written there. If it has a tag, checkTag adds an error.
func (p *parser) checkTag(n *yaml.Node) bool {
	switch {
	case n.Style&yaml.TaggedStyle == 0 && n.Tag != "!":
		return true
	case standardTag().MatchString(n.Tag):
		p.fail(n.Line, "has the tag %s: write the value without it", n.Tag)
	default: // it may be a password
		p.fail(n.Line, "has the tag sign ! before a value: write the value without a tag, or put it in quotes if the ! belongs to it")
	}
	return false
}

var standardTag = lazy.Regexp(`^!!(str|int|float|bool|null|binary|timestamp|seq|map|set|omap|pairs)$`)

// yamlToJSON returns n as encoding/json would decode it. If n has no exact counterpart in JSON, it
// adds an error and returns false.
func (p *parser) yamlToJSON(n *yaml.Node) (v any, ok bool) {
	if !p.checkTag(n) {
		return nil, false
	}
	ok = true
	switch n.Kind {
	case yaml.SequenceNode:
		list := make([]any, 0, len(n.Content))
		for _, item := range n.Content {
			v, valid := p.yamlToJSON(yamlfile.Follow(item))
			list, ok = append(list, v), ok && valid
		}
		return list, ok
	case yaml.MappingNode:
		fields, lines := map[string]any{}, map[string]int{}
		for name, value := range yamlfile.Pairs(n) {
			validName := p.checkName(name)
			if first, twice := lines[name.Value]; twice {
				p.report(textfile.Twice(p.file, name.Value, name.Line, first))
				validName = false
			}
			lines[name.Value] = name.Line
			v, valid := p.yamlToJSON(value)
			fields[name.Value], ok = v, ok && valid && validName
		}
		return fields, ok
	}
	switch isPlain := n.Style == 0; {
	case isPlain && n.Tag == nullTag:
		return nil, true
	case isPlain && n.Tag == boolTag:
		return strings.EqualFold(n.Value, "true"), true
	case isPlain && n.Tag == dateTag:
		return document.DateText(n.Value), true
	case isPlain && jsonNumber().MatchString(n.Value):
		return json.Number(n.Value), true
	case isPlain && (n.Tag == intTag || n.Tag == floatTag):
		// JSON can't keep its spelling, and a program may read +14155550100 or 0x00ff as text.
		p.fail(n.Line, "the number at column %d %s write it as in JSON", n.Column, unclearInList)
		return nil, false
	case isPlain && oldBoolean().MatchString(n.Value):
		p.fail(n.Line, "%s %s write true or false", n.Value, unclearInList)
		return nil, false
	}
	return n.Value, true
}

const unclearInList = "in a list means different things to different programs: put it in quotes if it is text, or else"

// oldBoolean matches the words that are booleans for the readers of YAML 1.1, and text for those of YAML 1.2.
// Many readers of both take y and n for text, but those of Kubernetes and Helm don't.
var oldBoolean = lazy.Regexp(`^([YyNn]|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$`)

// jsonNumber matches the numbers of JSON.
var jsonNumber = lazy.Regexp(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?$`)
