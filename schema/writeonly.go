package schema

import (
	"context"
	"errors"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// WriteOnly returns those of keys whose values should not be shown: a schema marks the key as writeOnly,
// or a folder above it, or a part of its value. The keys need not exist. If a schema is not usable, that
// is true of all its keys. The only error is an *Error with the reason Busy.
func (c *Checker) WriteOnly(ctx context.Context, state *fsm.State, keys []string) ([]string, error) {
	type question struct{ key, path string } // the path is empty for the schema of a key
	bySchema := map[*fsm.Entry][]question{}
	for _, key := range keys {
		if schema := state.Schema(key); schema != nil {
			bySchema[schema] = append(bySchema[schema], question{key, ""})
		}
		for _, tree := range state.TreesOf(key) {
			schema := state.Entry(tree.Schema)
			bySchema[schema] = append(bySchema[schema], question{key, key[len(tree.Prefix):]})
		}
	}
	hidden, work := map[string]bool{}, newBudget(ctx, c.maxSteps)
	for e, questions := range bySchema {
		err := c.validators.use(ctx, func(v *validator) error {
			schema, err := v.load(e, work)
			if err != nil {
				return err
			}
			answers := map[string]bool{}
			for _, q := range questions {
				if _, known := answers[q.path]; !known {
					answers[q.path] = hides(place{schema.outline}, q.path, work)
				}
				hidden[q.key] = hidden[q.key] || answers[q.path]
			}
			return nil
		})
		if errors.Is(err, errBusy) {
			return nil, &Error{Reason: Busy}
		}
		for _, q := range questions {
			hidden[q.key] = hidden[q.key] || err != nil
		}
	}
	found := []string{}
	for _, key := range keys {
		if hidden[key] {
			found = append(found, key)
		}
	}
	return found, nil
}

// hides reports whether the value at a path below at is writeOnly. It reads the path like document.settleNames.
func hides(at place, path string, work *budget) bool {
	if path == "" {
		return at.expand(true, work).isWriteOnly()
	}
	if at = at.expand(false, work); at.isWriteOnly() {
		return true
	}
	name, rest, more := strings.Cut(path, "/")
	if more && at.field(path, work).expand(false, work).isWriteOnly() { // its kind may say that the rest is one name
		return true
	}
	for more && at.continuesName(name, at.field(name, work), work) {
		var next string
		next, rest, more = strings.Cut(rest, "/")
		name += "/" + next
	}
	return hides(at.field(name, work), rest, work)
}
