package schema

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// WriteOnly returns those of keys whose values should not be shown: a schema marks the key as writeOnly,
// or a folder above it, or a part of its value. The keys need not exist. If a schema is not usable, that
// is true of all its keys. The only error is an *Error with the reason Busy.
//
// The key FOLDER/@tree stands for all keys that the folder could have.
func (c *Checker) WriteOnly(ctx context.Context, state *fsm.State, keys []string) ([]string, error) {
	type question struct{ key, path string } // the path is empty for the schema of a key
	bySchema := map[*fsm.Entry][]question{}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		folder, isFolder := strings.CutSuffix(key, "/"+fsm.TreeSchemaName)
		if isFolder {
			for schema := range state.TreeEntries(fsm.SchemaPrefix + folder + "/") {
				bySchema[schema] = append(bySchema[schema], question{key, ""})
			}
		}
		if schema := state.Schema(key); schema != nil {
			bySchema[schema] = append(bySchema[schema], question{key, ""})
		}
		for _, tree := range state.TreesOf(key) {
			schema := state.Entry(tree.Schema)
			bySchema[schema] = append(bySchema[schema], question{key, folder[min(len(tree.Prefix), len(folder)):]})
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

// hides reports whether the value at a path below at is writeOnly. The kind of a key that is yet to be
// written is not known, so it tries all names that document.settleNames could find in the path.
func hides(at place, path string, work *budget) bool {
	if path == "" {
		return at.expand(true, work).isWriteOnly()
	}
	if at = at.expand(false, work); at.isWriteOnly() {
		return true
	}
	for end := range len(path) {
		if path[end] != '/' {
			continue
		}
		name, rest := path[:end], path[end+1:]
		field := at.field(name, work)
		if len(field) == 0 || at.continuesName(name, field, work) {
			continue
		}
		if hides(field, rest, work) {
			return true
		}
		if field.describes(rest, work) && !at.names(path) { // no kind can make this name longer
			return false
		}
	}
	return hides(at.field(path, work), "", work)
}
