package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// node is a key or a folder of a tree, or both.
type node struct {
	key      string // empty if it is only a folder
	data     []byte
	isJSON   bool
	children map[string]*node
}

// add adds the key that has path below n.
func (n *node) add(path, key string, data []byte, contentType string) {
	for name := range strings.SplitSeq(path, "/") {
		child := n.children[name]
		if child == nil {
			if n.children == nil {
				n.children = map[string]*node{}
			}
			child = &node{}
			n.children[name] = child
		}
		n = child
	}
	n.key, n.data, n.isJSON = key, data, contentType == typeJSON
}

// hasValue reports whether the value of n is part of the document. A null or an empty object only keeps
// the place of a folder, so it gives way to keys in that folder.
func (n *node) hasValue() bool {
	return n.key != "" && (n.children == nil || !n.isJSON || string(n.data) != "{}" && string(n.data) != "null")
}

// document turns the keys of a tree into the JSON document that they came from. It is the inverse of what
// package client/tree does with a file.
type document struct {
	prefix     string
	root       *node
	work       *budget
	violations []Violation
}

// object returns the fields of a folder.
func (d *document) object(folder *node, at place) map[string]any {
	object := make(map[string]any, len(folder.children))
	at = at.expand(false, d.work)
	for name, child := range folder.children {
		d.addField(object, at, name, child)
	}
	return object
}

func (d *document) addField(object map[string]any, at place, name string, n *node) {
	field := at.field(name, d.work)
	switch {
	case n.hasValue(): // keys under it keep their slash, as in an export
		object[name] = d.value(n, field)
	case !at.continuesName(name, field, d.work):
		object[name] = d.object(n, field)
		return
	}
	for rest, child := range n.children {
		d.addField(object, at, name+"/"+rest, child)
	}
}

// value returns what the value of a key means. A file stores 8080 and "8080" as the same text, so
// the schema chooses. It chooses once for all its rules, or a number could pass a maximum as text.
func (d *document) value(n *node, at place) any {
	d.work.spend(stepsToOpen + len(n.data)/4)
	if n.isJSON {
		v, ok := parseJSON(n.data)
		if !ok {
			d.report(Violation{Key: n.key, Message: fmt.Sprintf("is not JSON with numbers of at most %d digits", maxDigits)})
		}
		return v
	}
	text := string(n.data)
	if v, usual, ok := otherReading(text); ok {
		if lead := at.countFitting(v, d.work) - at.countFitting(text, d.work); lead > 0 || lead == 0 && usual {
			return v
		}
	}
	return text
}

// otherReading returns what text means if it is not a string. Usual says that it means that unless the
// schema asks for a string. Otherwise the schema has to ask for it.
func otherReading(text string) (v any, usual, ok bool) {
	switch text {
	case "":
		return nil, false, false
	case "true", "True", "TRUE":
		return true, text == "true", true
	case "false", "False", "FALSE":
		return false, text == "false", true
	case "null":
		return nil, false, true
	}
	switch first := text[0]; {
	case first == '[' || first == '{':
		v, ok = parseJSON([]byte(text))
		return v, false, ok
	case !strings.ContainsRune("0123456789+-.", rune(first)):
		return nil, false, false
	case jsonNumber.MatchString(text):
		return json.Number(text), true, computable(json.Number(text))
	}
	if n, err := strconv.ParseInt(text, 0, 64); err == nil { // as in YAML: 0644, 0x1f, 1_000
		return json.Number(strconv.FormatInt(n, 10)), false, true
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && yamlFraction.MatchString(text) {
		return json.Number(strconv.FormatFloat(f, 'g', -1, 64)), false, true
	}
	return nil, false, false
}

var (
	jsonNumber   = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?$`)
	yamlFraction = regexp.MustCompile(`^[+-]?[0-9]*\.[0-9]*$`)
)

func parseJSON(data []byte) (v any, ok bool) {
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil || !computable(v) {
		return nil, false
	}
	return v, true
}

// maxTreeViolations limits the violations that are collected for one tree.
const maxTreeViolations = 2 * maxTreeKeys

func (d *document) report(v Violation) {
	if len(d.violations) < maxTreeViolations {
		d.violations = append(d.violations, v)
	}
}

// explain reports the rules that e is about, each with the key that breaks it.
func (d *document) explain(e *jsonschema.ValidationError) {
	meant, otherTypes := meantAlternatives(e)
	if len(meant) == 1 {
		d.explain(meant[0])
		return
	}
	if len(e.Causes) > 0 && !isChoice(e.ErrorKind) {
		for _, cause := range e.Causes {
			d.explain(cause)
		}
		return
	}
	v := violationOf(e)
	v.Key, v.At = d.locate(e.InstanceLocation)
	if len(meant) == 0 && len(otherTypes) > 0 {
		v.Message = message(&kind.Type{Want: otherTypes})
	}
	names, message := namesOf(e.ErrorKind)
	if len(names) == 0 || !strings.HasSuffix(v.Key, "/") { // the names inside a value are a part of it
		d.report(v)
		return
	}
	for _, name := range names {
		d.report(Violation{Key: v.Key + shorten(name), Rule: v.Rule, Message: message})
	}
}

// namesOf returns the fields that a rule for an object is about, and what is wrong with each.
func namesOf(broken jsonschema.ErrorKind) (names []string, message string) {
	switch k := broken.(type) {
	case *kind.Required:
		return k.Missing, "is required"
	case *kind.DependentRequired:
		return k.Missing, shorten(fmt.Sprintf("is required by %q", k.Prop))
	case *kind.Dependency:
		return k.Missing, shorten(fmt.Sprintf("is required by %q", k.Prop))
	case *kind.AdditionalProperties:
		return k.Properties, "is not allowed by the schema"
	case *kind.PropertyNames:
		return []string{k.Property}, "is not allowed by the schema"
	}
	return nil, ""
}

// meantAlternatives returns the alternatives of an anyOf or oneOf that are for the type of the value, and
// the types of the others. "An object or null" would otherwise hide which key of the object is wrong.
func meantAlternatives(e *jsonschema.ValidationError) (meant []*jsonschema.ValidationError, otherTypes []string) {
	switch e.ErrorKind.(type) {
	case *kind.AnyOf, *kind.OneOf:
	default:
		return nil, nil
	}
	for _, alternative := range e.Causes {
		cause := alternative
		for len(cause.Causes) == 1 {
			cause = cause.Causes[0]
		}
		other, wrongType := ruleOf(cause).(*kind.Type)
		if !wrongType || len(cause.InstanceLocation) != len(e.InstanceLocation) {
			meant = append(meant, alternative)
			continue
		}
		for _, name := range other.Want {
			if !slices.Contains(otherTypes, name) {
				otherTypes = append(otherTypes, name)
			}
		}
	}
	return meant, otherTypes
}

// locate returns the key or folder at a path in the document, and the rest of the path inside its value.
func (d *document) locate(path []string) (key, at string) {
	n, folder := d.root, d.prefix
	for i, name := range path {
		for segment := range strings.SplitSeq(name, "/") {
			if n = n.children[segment]; n == nil {
				return folder, ""
			}
		}
		if n.hasValue() {
			return n.key, shorten(pointer(path[i+1:]))
		}
		folder += name + "/"
	}
	return folder, ""
}
