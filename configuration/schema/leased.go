package schema

import (
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// A key that expires is no part of its tree, because nobody could refuse its end. But programs that follow
// the prefix get it too. So it may not lie where the tree schema describes a value, or under one, or
// get the same variable from exec.

func leaseViolation(key string) Violation {
	return Violation{Key: key, Message: "cannot expire with a lease, because its tree has a schema"}
}

// checkLeased is checkPut for a key that will expire.
func (c *Checker) checkLeased(work *budget, state *fsm.State, put *fsm.Put) *Error {
	for _, tree := range state.TreesOf(put.Key) {
		schema := state.Entry(tree.Schema)
		refusal := Error{Schema: tree.Schema, Revision: schema.Now.Revision}
		if !state.MayLease(put.Key) {
			return refusal.with(nil, []Violation{leaseViolation(put.Key)})
		}
		d := &document{prefix: tree.Prefix, work: work, leased: []string{put.Key}}
		if err := c.validators.use(work.ctx, func(v *validator) error { return v.validateTree(schema, d) }); err != nil {
			return unusable(err, fmt.Sprintf("the schema %q is not usable", tree.Schema), refusal)
		}
		if len(d.violations) > 0 {
			return refusal.with(nil, d.violations)
		}
	}
	if refusal := c.checkPut(work, state, put); refusal != nil {
		return refusal
	}
	put.Schema, put.ValueKind = state.LeasedSchema(put.Key), ""
	return nil
}

// describes reports whether the schema has rules for the value at path, below p.
func (p place) describes(path string, work *budget) bool {
	p = p.expand(false, work)
	if len(p.field(path, work)) > 0 {
		return true
	}
	for i := range len(path) { // a name may have slashes
		if path[i] == '/' {
			if field := p.field(path[:i], work); len(field) > 0 && field.describes(path[i+1:], work) {
				return true
			}
		}
	}
	return false
}

// hasValueAbove reports whether path leads through a place that is not for a section.
func (p place) hasValueAbove(path string, work *budget) bool {
	p = p.expand(false, work)
	for i := range len(path) {
		if path[i] != '/' {
			continue
		}
		field := p.field(path[:i], work)
		if len(field) > 0 && (field.countFitting(map[string]any(nil), work) == 0 || field.impliesNumber() || field.hasValueAbove(path[i+1:], work)) {
			return true
		}
	}
	return false
}

// variableOf returns the same text for all paths that may become the same environment variable.
func variableOf(path string) string {
	words := strings.FieldsFunc(strings.ToUpper(path), func(r rune) bool { return (r < 'A' || r > 'Z') && (r < '0' || r > '9') })
	return strings.Join(words, "_")
}

// describesVariable is like describes for a result of variableOf. It doesn't follow patterns.
func (p place) describesVariable(variable string, work *budget) bool {
	for _, o := range p.expand(false, work) {
		if o.others != nil {
			return true
		}
		for name, field := range o.named {
			work.spend(stepsPerName + len(name))
			own := variableOf(name)
			rest, under := strings.CutPrefix(variable, own+"_")
			if own == variable || under && (place{field}).describesVariable(rest, work) {
				return true
			}
		}
	}
	return false
}
