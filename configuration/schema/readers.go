package schema

import (
	"errors"
	"fmt"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

// Readers know no schema, and build their document from the kinds that are stored. Those can differ from the kinds
// that settle has chosen, because only a written key stores one, and another schema may choose again. For example,
// a new value moves the keys under it. So the readers' document is compared too, and may have no new violation.

// checkAsRead returns a refusal if the change of settled, which has passed, breaks the document that readers get.
func (c *Checker) checkAsRead(work *budget, state *fsm.State, tree fsm.SchemaTree, settled *document) *Error {
	keys := settled.keysAsRead(state, settled.change.has(tree.Schema))
	if slices.EqualFunc(keys, settled.keys, func(a, b doc.Key) bool { return a.Kind == b.Kind }) {
		return nil
	}
	schema := settled.change.schemaOf(state, tree)
	refusal := Error{Key: tree.Prefix, Schema: tree.Schema, Revision: schema.Now.Revision}
	after := &document{prefix: tree.Prefix, part: settled.part, work: work, keys: keys}
	if err := c.compareUnsettled(schema, after); err != nil {
		return unusable(err, fmt.Sprintf("the schema %q is not usable", tree.Schema), refusal)
	}
	if len(after.violations) == 0 {
		return nil
	}

	// Keys that are older than their schema may break it already, which must not hold up other writes.
	before := &document{prefix: tree.Prefix, part: settled.part, work: work, change: new(change)}
	if old := history.LiveEntry(state, tree.Schema); old != nil {
		before.load(state)
		if err := c.compareUnsettled(old, before); errors.Is(err, errBusy) { // an unusable schema excuses nothing
			return &Error{Reason: Busy}
		}
	}
	known := map[Violation]bool{}
	for _, v := range before.violations {
		v.Rule = "" // a new schema may have the rule in another place
		known[v] = true
	}
	var added []Violation
	for _, v := range after.violations {
		if !known[Violation{Key: v.Key, At: v.At, Message: v.Message}] {
			v.Message += " in the document that programs would get"
			added = append(added, v)
		}
	}
	return refusal.listing(settled.change, added)
}

// keysAsRead returns the keys of d with the kinds that the store has after the change. For a new schema, the older
// keys count as it has settled them, or few trees could get one. That excuses no key under a value.
func (d *document) keysAsRead(state *fsm.State, isNewSchema bool) []doc.Key {
	keys, values := slices.Clone(d.keys), map[string]bool{}
	for i := range keys {
		k, key := &keys[i], d.prefix+keys[i].Name
		if put := d.change.puts[key]; put != nil {
			*k = keyOf(state, d.change.op, put)
			k.Name = key[len(d.prefix):]
		} else if !isNewSchema || isUnderValue(k.Name, values) {
			k.Kind = state.Entry(key).Now.Kind
		}
		values[k.Name] = !k.KeepsPlace()
	}
	return keys
}

func isUnderValue(name string, values map[string]bool) bool {
	for end := range len(name) {
		if name[end] == '/' && values[name[:end]] {
			return true
		}
	}
	return false
}

// compareUnsettled reports the violations of d, whose keys keep their kinds.
func (c *Checker) compareUnsettled(e *fsm.Entry, d *document) error {
	err := c.validators.use(d.work.ctx, func(v *validator) error {
		schema, err := v.load(e, d.work)
		if err != nil {
			return err
		}
		if d.dropJobRecords(place{schema.outline}); d.isEmpty() {
			return nil
		}
		d.arrange()
		return d.compare(v, schema)
	})
	if invalid, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		d.explain(invalid)
		return nil
	}
	return err
}
