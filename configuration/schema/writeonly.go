package schema

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// WriteOnly says what schemas mark. A key is true if a schema marks it as writeOnly, or a folder above it, or a
// part of its value. So are all keys of a schema that is not usable. Any other key is false if it or a folder
// above it has writeOnly: false, and missing otherwise. The keys need not exist. The only error is an *Error
// with the reason Busy.
//
// The key FOLDER/@tree stands for all keys that the folder could have.
func (c *Checker) WriteOnly(ctx context.Context, state *fsm.State, keys []string) (map[string]bool, error) {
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
			type answer struct{ hides, shows bool }
			answers, mayShow := map[string]answer{}, showingText.Match(e.Now.Data)
			for _, q := range questions {
				a, known := answers[q.path]
				if !known {
					a.hides = hiding.covers(place{schema.outline}, q.path, work)
					a.shows = mayShow && showing.covers(place{schema.outline}, q.path, work)
					answers[q.path] = a
				}
				if a.hides || a.shows {
					hidden[q.key] = hidden[q.key] || a.hides
				}
			}
			return nil
		})
		if errors.Is(err, errBusy) {
			return nil, &Error{Reason: Busy}
		}
		if err != nil {
			for _, q := range questions {
				hidden[q.key] = true
			}
		}
	}
	return hidden, nil
}

// marking is one of the two values of writeOnly.
type marking struct {
	isAt   func(*outline) bool
	inPart bool // a part of a value counts for all of it
}

var (
	hiding  = marking{func(o *outline) bool { return o.writeOnly }, true}
	showing = marking{func(o *outline) bool { return o.shown }, false}
)

// showingText spares most schemas a second search, which would count towards the limit of work.
var showingText = regexp.MustCompile(`"writeOnly"\s*:\s*false`)

// covers reports whether the value at a path below at has the marking. The kind of a key that is yet to be
// written is not known, so it tries all names that document.settleNames could find in the path.
func (m marking) covers(at place, path string, work *budget) bool {
	if path == "" {
		return slices.ContainsFunc(at.expand(m.inPart, work), m.isAt)
	}
	if at = at.expand(false, work); slices.ContainsFunc(at, m.isAt) {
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
		if m.covers(field, rest, work) {
			return true
		}
		if field.describes(rest, work) && !at.names(path) { // no kind can make this name longer
			return false
		}
	}
	return m.covers(at.field(path, work), "", work)
}
