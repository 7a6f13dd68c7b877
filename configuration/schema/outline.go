package schema

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/fencekv/fencekv/fsm"
)

// outline says what a schema expects where, without a value to compare. Keys and their values are
// text, so only the schema can tell whether 1.25 is a number, or whether a/b is one name or two.
type outline struct {
	types     []string          // empty for all
	allowed   []map[string]bool // by const and enum, see appendCanonical
	never     bool              // the schema false
	writeOnly bool
	shown     bool // it says writeOnly: false
	bounded   bool // it has a rule for numbers, such as maximum
	fileMode  bool // its maximum is 0777 or 07777
	relates   bool // see relatesFields

	// For the same place in the value.
	all     []*outline   // $ref and allOf
	choices [][]*outline // anyOf and oneOf
	same    []*outline   // those, and the conditional ones

	// For the parts of the value.
	named       map[string]*outline
	slashed     map[string]bool // a and a/b, if a name is a/b/c
	matched     map[jsonschema.Regexp]*outline
	others      *outline
	closed      bool // there may be no others
	unevaluated *outline
	inner       []*outline // those, and the ones for lists
}

// outliner makes the outlines of a schema. It must run before the hooks take their keywords away.
type outliner struct {
	document any
	made     map[*jsonschema.Schema]*outline
}

func (m *outliner) of(s *jsonschema.Schema) *outline {
	if o, made := m.made[s]; made || s == nil {
		return o
	}
	mark := m.writeOnlyOf(s)
	o := &outline{never: s.Bool != nil && !*s.Bool, writeOnly: s.WriteOnly || mark == true, shown: mark == false}
	m.made[s] = o
	o.relates = relatesFields(s)
	o.bounded = cmp.Or(s.Minimum, s.Maximum, s.ExclusiveMinimum, s.ExclusiveMaximum, s.MultipleOf) != nil
	o.fileMode = s.Maximum != nil && slices.Contains([]string{"511", "4095"}, s.Maximum.RatString())
	same, inner := subschemas(s)
	o.same = m.ofAll(slices.DeleteFunc(same, func(one *jsonschema.Schema) bool { return one == s.Not }))
	o.inner = m.ofAll(inner)
	if o.all = m.ofAll(s.AllOf); s.Ref != nil {
		o.all = append(o.all, m.of(s.Ref))
	}
	for _, choice := range [][]*jsonschema.Schema{s.AnyOf, s.OneOf} {
		if len(choice) > 0 {
			o.choices = append(o.choices, m.ofAll(choice))
		}
	}
	if s.Types != nil {
		o.types = s.Types.ToStrings()
	}
	if s.Const != nil {
		o.allowed = append(o.allowed, canonicalSet([]any{*s.Const}))
	}
	if s.Enum != nil {
		o.allowed = append(o.allowed, canonicalSet(s.Enum.Values))
	}
	m.addFields(o, s)
	return o
}

func (m *outliner) ofAll(schemas []*jsonschema.Schema) (all []*outline) {
	for _, s := range schemas {
		all = append(all, m.of(s))
	}
	return all
}

func (m *outliner) addFields(o *outline, s *jsonschema.Schema) {
	others, _ := s.AdditionalProperties.(*jsonschema.Schema)
	o.others, o.closed, o.unevaluated = m.of(others), s.AdditionalProperties == false, m.of(s.UnevaluatedProperties)
	if len(s.Properties)+len(s.PatternProperties)+len(s.Required) == 0 {
		return
	}
	o.named, o.slashed, o.matched = map[string]*outline{}, map[string]bool{}, map[jsonschema.Regexp]*outline{}
	for name, field := range s.Properties {
		o.named[name] = m.of(field)
	}
	for _, name := range slices.AppendSeq(slices.Clone(s.Required), maps.Keys(s.Properties)) {
		for i := range min(len(name), fsm.MaxKeyBytes) {
			if name[i] == '/' {
				o.slashed[name[:i]] = true
			}
		}
	}
	for expression, field := range s.PatternProperties {
		o.matched[expression] = m.of(field)
	}
}

// writeOnlyOf returns the keyword from the text of s, or nil. The library drops it in old drafts, and whoever
// wrote it there has a secret all the same.
func (m *outliner) writeOnlyOf(s *jsonschema.Schema) any {
	location, _ := strings.CutPrefix(s.Location, schemaURL+"#")
	part := m.document
	for _, name := range strings.Split(location, "/")[1:] {
		name, _ = url.PathUnescape(name)
		switch parent := part.(type) {
		case map[string]any:
			part = parent[pointerUnescapes.Replace(name)]
		case []any:
			if i, err := strconv.ParseUint(name, 10, 31); err == nil && int(i) < len(parent) {
				part = parent[i]
			}
		}
	}
	keywords, _ := part.(map[string]any)
	return keywords["writeOnly"]
}

var pointerUnescapes = strings.NewReplacer("~1", "/", "~0", "~")

// fits reports whether the types and constants of o allow value.
func (o *outline) fits(value any, work *budget) bool {
	work.spend(stepsToOpen)
	fits := func(one *outline) bool { return one.fits(value, work) }
	switch {
	case o.never,
		len(o.types) > 0 && !slices.ContainsFunc(o.types, func(name string) bool { return hasType(value, name) }),
		slices.ContainsFunc(o.allowed, func(texts map[string]bool) bool { return !texts[string(appendCanonical(nil, value, work))] }),
		slices.ContainsFunc(o.all, func(one *outline) bool { return !fits(one) }):
		return false
	}
	return !slices.ContainsFunc(o.choices, func(choice []*outline) bool { return !slices.ContainsFunc(choice, fits) })
}

// place holds the outlines that may apply to one place in a document.
type place []*outline

// expand returns p and all that it opens for the same place. With inner, it adds those for all parts of
// the value, too.
func (p place) expand(inner bool, work *budget) place {
	if !slices.ContainsFunc(p, func(o *outline) bool { return len(o.same) > 0 || inner && len(o.inner) > 0 }) {
		return p
	}
	seen := map[*outline]bool{}
	for next := slices.Clone(p); len(next) > 0; next = next[1:] {
		work.spend(stepsPerMember)
		if o := next[0]; !seen[o] {
			seen[o] = true
			if next = append(next, o.same...); inner {
				next = append(next, o.inner...)
			}
		}
	}
	return slices.Collect(maps.Keys(seen))
}

// field returns the place of a name in an object. p must be expanded.
func (p place) field(name string, work *budget) (field place) {
	work.spend(len(p) * stepsPerName)
	for _, o := range p {
		before := len(field)
		if named := o.named[name]; named != nil {
			field = append(field, named)
		}
		for expression, matched := range o.matched {
			if expression.MatchString(name) {
				field = append(field, matched)
			}
		}
		if len(field) == before && o.others != nil {
			field = append(field, o.others)
		}
	}
	if len(field) > 0 {
		return field
	}
	for _, o := range p {
		if o.unevaluated != nil {
			field = append(field, o.unevaluated)
		}
	}
	return field
}

// continuesName reports whether the slash after name belongs to a longer name, as in the label
// kubernetes.io/os. It does if the schema knows such a name, or has no use for an object there.
func (p place) continuesName(name string, field place, work *budget) bool {
	var named, slashed, closed bool
	for _, o := range p {
		named, slashed, closed = named || o.named[name] != nil, slashed || o.slashed[name], closed || o.closed
	}
	takesObject := field.countFitting(map[string]any(nil), work) > 0
	if named {
		return slashed && !takesObject
	}
	return slashed || !takesObject && (len(field) > 0 || closed)
}

// names reports whether the schema has a property with this name. p must be expanded.
func (p place) names(name string) bool {
	return slices.ContainsFunc(p, func(o *outline) bool { return o.named[name] != nil })
}

// impliesNumber reports whether a rule for numbers stands without a type. Any string would pass it.
func (p place) impliesNumber() bool {
	return slices.ContainsFunc(p, func(o *outline) bool { return o.bounded && len(o.types) == 0 })
}

func (p place) countFitting(value any, work *budget) (n int) {
	for _, o := range p {
		if o.fits(value, work) {
			n++
		}
	}
	return n
}
