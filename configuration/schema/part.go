package schema

import (
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

// A tree is valid before each write. In most sections of a schema, the rules for one field don't depend on the
// others. So a write of one key needs to compare only the field that has the key, and n writes to a tree don't
// cost n comparisons of all of it. See make bench NAME=import.

// part is the field of a document that the write of one key can make invalid. A nil part is the whole document.
type part struct {
	path  []string // the names of the sections above the field, and then its own
	field string   // path as the name of a key
}

// relatesFields reports whether s itself has a rule for objects that looks at several fields. A required field is
// no such rule, because only a write to that field can remove it.
func relatesFields(s *jsonschema.Schema) bool {
	counts := s.MinProperties != nil || s.MaxProperties != nil
	compares := s.Const != nil || s.Enum != nil
	chooses := s.If != nil || s.Not != nil || len(s.AnyOf)+len(s.OneOf) > 0
	depends := len(s.Dependencies)+len(s.DependentRequired)+len(s.DependentSchemas) > 0 || s.UnevaluatedProperties != nil
	return counts || compares || chooses || depends || s.DynamicRef != nil || s.RecursiveRef != nil
}

// findPart returns the smallest part of d that its change can make invalid. The change must have one key.
func (d *document) findPart(state *fsm.State, top *outline) (found *part) {
	key := d.change.keys[0]
	names := strings.Split(key[len(d.prefix):], "/")
	at, folder := place{top}.expand(false, d.work), d.prefix
	for i, name := range names {
		// A section that the write creates or removes must be compared whole, with the rules for it above.
		if slices.ContainsFunc(at, func(o *outline) bool { return o.relates }) || !hasOtherKey(state, folder, key) {
			break
		}
		found = &part{path: names[:i+1], field: folder[len(d.prefix):] + name}
		if i == len(names)-1 {
			break
		}
		// Go on only where it is certain that the keys under the name are the fields of one section.
		field := at.field(name, d.work)
		if history.LiveEntry(state, folder+name) != nil || at.continuesName(name, field, d.work) {
			break
		}
		at, folder = field.expand(false, d.work), folder+name+"/"
		if i == 0 && d.hasSlashInName(state, folder) {
			break
		}
	}
	return found
}

// hasOtherKey reports whether a key under folder, besides key, is certainly in the document.
func hasOtherKey(state *fsm.State, folder, key string) bool {
	for e := range state.TreeEntries(folder) {
		if e.Key != key && !e.Now.Leased && !isJobRecord(state, e.Now.ContentType) {
			return true
		}
	}
	return false
}

// hasSlashInName reports whether the kind of a key under folder joins some of its slashes, before or after the
// change. That can move other keys, see doc.Sections.
func (d *document) hasSlashInName(state *fsm.State, folder string) bool {
	if state.TreeTotals(folder).SlashKinds > 0 {
		return true
	}
	put := d.change.puts[d.change.keys[0]]
	return put != nil && strings.Contains(keyOf(state, d.change.op, put).Kind, "/")
}

// entries yields the keys that p has in the tree with this prefix, in order.
func (p *part) entries(state *fsm.State, prefix string) iter.Seq[*fsm.Entry] {
	if p == nil {
		return state.TreeEntries(prefix)
	}
	return func(yield func(*fsm.Entry) bool) {
		if e := history.LiveEntry(state, prefix+p.field); e == nil || yield(e) {
			state.TreeEntries(prefix + p.field + "/")(yield)
		}
	}
}

func isAtOrUnder(name, field string) bool {
	rest, found := strings.CutPrefix(name, field)
	return found && (rest == "" || rest[0] == '/')
}

// addSections adds the sections above p to a document that has only p. A delete may have left it without them.
func (p *part) addSections(section *doc.Node) {
	if p == nil {
		return
	}
	for _, name := range p.path[:len(p.path)-1] {
		if section.Fields[name] == nil {
			section.Fields[name] = &doc.Node{Fields: map[string]*doc.Node{}}
		}
		section = section.Fields[name]
	}
}

// excuseOthers returns the result of a comparison without the complaints that the fields beside p are missing.
func (p *part) excuseOthers(err error) error {
	if invalid, ok := errors.AsType[*jsonschema.ValidationError](err); ok && p != nil && p.excuse(invalid) {
		return nil
	}
	return err
}

// excuse removes those complaints from e, and reports whether that was all of it.
func (p *part) excuse(e *jsonschema.ValidationError) bool {
	depth := len(e.InstanceLocation)
	if depth >= len(p.path) {
		return false
	}
	if required, ok := e.ErrorKind.(*kind.Required); ok {
		required.Missing = slices.DeleteFunc(required.Missing, func(name string) bool { return !isAtOrUnder(name, p.path[depth]) })
		return len(required.Missing) == 0
	}
	if len(e.Causes) == 0 {
		return false
	}
	e.Causes = slices.DeleteFunc(e.Causes, p.excuse)
	return len(e.Causes) == 0
}
