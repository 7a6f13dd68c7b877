package schema

import (
	"context"

	"github.com/fencekv/fencekv/fsm"
)

// OlderKinds returns the keys that op leaves alone, but that the schemas of its trees read with another kind than
// the stored one, and those kinds. Such a key is older than its schema. The next write to it records the kind.
func (c *Checker) OlderKinds(ctx context.Context, state *fsm.State, op *fsm.Txn) map[string]string {
	if state.Level() < fsm.Level3 {
		return nil
	}
	kinds, work := map[string]string{}, newBudget(ctx, c.maxSteps)
	var change *change
	for _, tree := range state.TreesToCheck(op) {
		if change == nil {
			change = changeOf(op)
		}
		d := &document{prefix: tree.Prefix, change: change, work: work}
		if d.load(state); len(d.violations) > 0 {
			continue
		}
		err := c.validators.use(ctx, func(v *validator) error {
			schema, err := v.load(change.schemaOf(state, tree), work)
			if err == nil {
				d.dropJobRecords(place{schema.outline})
				d.settle(schema.outline)
			}
			return err
		})
		if err != nil { // Refusals has the reason
			continue
		}
		for _, k := range d.keys {
			if key := d.prefix + k.Name; !change.has(key) && k.Kind != state.Entry(key).Now.Kind {
				kinds[key] = k.Kind
			}
		}
	}
	return kinds
}
