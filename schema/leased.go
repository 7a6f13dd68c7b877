package schema

import (
	"fmt"

	"github.com/fencekv/fencekv/fsm"
)

// A key that expires is no part of its tree, because nobody could refuse its end. But programs that follow
// the prefix get it too. So it may not lie where the tree schema describes a value.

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
