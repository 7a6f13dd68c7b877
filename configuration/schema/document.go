package schema

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	doc "github.com/fencekv/fencekv/internal/text/document"
)

// document is a tree that is compared with its schema.
type document struct {
	decimal map[*doc.Key]string // see noteDecimal

	prefix  string
	change  *change
	part    *part     // keys has only those in it
	records bool      // the store keeps the kinds that settle chooses
	keys    []doc.Key // as they are after change, in order
	leased  []string  // keys that expire, which are not among them

	top        *doc.Node
	work       *budget
	violations []Violation

	jobs map[string]bool // names of the keys that are records of jobs
}

// value returns n in the types of the validator.
func (d *document) value(n *doc.Node) any {
	if n.Key == nil {
		object := make(map[string]any, len(n.Fields))
		for name, field := range n.Fields {
			object[name] = d.value(field)
		}
		return object
	}
	switch n.Key.Type() {
	case doc.JSON:
		v, ok := parseJSON(n.Key.Data)
		if !ok {
			d.report(Violation{Key: d.prefix + n.Key.Name, Message: notJSON(n.Key.Data)})
		}
		return v
	case doc.Date:
		return string(n.Key.Data)
	}
	return n.Key.Value()
}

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
	n, folder := d.top, d.prefix
	for i, name := range path {
		if n = n.Fields[name]; n == nil {
			return folder, ""
		}
		if n.Key != nil {
			return d.prefix + n.Key.Name, shorten(pointer(path[i+1:]))
		}
		folder += name + "/"
	}
	return folder, ""
}
