package bind

import (
	"cmp"
	"encoding"
	"encoding/json"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// member is a field of a struct, or any entry of a map.
type member struct {
	name       string // in JSON, or * for a map
	goName     string
	t          reflect.Type
	quoted     bool // by the option "string" of its tag
	isEntry    bool
	isEmbedded bool
}

// fittedType is the type to which the member's value is converted. A quoted one stays as it is.
func (m member) fittedType() reflect.Type {
	if m.quoted {
		return reflect.TypeFor[any]()
	}
	return m.t
}

// members says where encoding/json puts the keys of a section. It is empty for a type that is none.
type members struct {
	fields   map[string]member
	folded   map[string]member // by fold
	entry    reflect.Type      // of a map
	isOpaque bool              // the type takes any JSON
	isText   bool              // the type has UnmarshalText

	// These say where other libraries would put keys.
	lookalikes map[string][]member // by lettersOf
	squashed   []member            // structs that would get the keys of this section
}

var membersByType sync.Map

func membersOf(t reflect.Type) *members {
	known, ok := membersByType.Load(t)
	if !ok {
		known, _ = membersByType.LoadOrStore(t, listMembers(withoutPointers(t)))
	}
	return known.(*members)
}

func listMembers(t reflect.Type) *members {
	switch {
	case implements[json.Unmarshaler](t), t.Kind() == reflect.Interface:
		return &members{isOpaque: true}
	case implements[encoding.TextUnmarshaler](t):
		return &members{isText: true}
	case t.Kind() == reflect.Map:
		return &members{entry: t.Elem()}
	case t.Kind() != reflect.Struct:
		return &members{}
	}
	all := &members{fields: map[string]member{}, folded: map[string]member{}, lookalikes: map[string][]member{}}
	for structs, i := []reflect.Type{t}, 0; i < len(structs); i++ {
		for field := range structs[i].Fields() {
			tag := field.Tag.Get("json")
			name, options, _ := strings.Cut(tag, ",")
			inner := withoutPointers(field.Type)
			embedded := field.Anonymous && inner.Kind() == reflect.Struct
			m := member{name: cmp.Or(name, field.Name), goName: field.Name, t: field.Type}
			switch {
			case tag == "-", !field.IsExported() && !embedded:
			case embedded && name == "":
				if !slices.Contains(structs, inner) {
					structs = append(structs, inner)
				}
				m.isEmbedded = true
				all.addLookalike(m, field.Tag)
			default:
				m.quoted = slices.Contains(strings.Split(options, ","), "string")
				all.addField(m, field.Tag)
			}
		}
	}
	return all
}

// addField must first get the fields that hide others.
func (s *members) addField(m member, tag reflect.StructTag) {
	if _, isHidden := s.fields[m.name]; isHidden {
		return
	}
	s.fields[m.name] = m
	if _, isTaken := s.folded[fold(m.name)]; !isTaken {
		s.folded[fold(m.name)] = m
	}
	s.addLookalike(m, tag)
}

func (s *members) isSection() bool { return s.entry != nil || len(s.fields) > 0 }

// find prefers the exact name of a field to one in another case.
func (s *members) find(name string) (member, bool) {
	if s.entry != nil {
		return member{name: "*", t: s.entry, isEntry: true}, true
	}
	m, ok := s.fields[name]
	if !ok {
		m, ok = s.folded[string(appendFolded(make([]byte, 0, 64), name))] // this allocates nothing
	}
	return m, ok
}

// id is the same for all names that find the same field or entry. Any other name is its own ID.
func (s *members) id(name string) (id string, found bool) {
	m, found := s.find(name)
	if !found || m.isEntry {
		return name, found
	}
	return m.name, true
}

// split divides a flat key into a section and the key in it, if the key binds only in that way.
// The longest section wins, so DB_REPLICA_HOST goes to db_replica rather than to db.
func (s *members) split(name string, value json.RawMessage) (head, rest string, ok bool) {
	if s.takes(name, value) || hasManySeparators(name) {
		return "", "", false
	}
	for head, rest := range cuts(name) {
		if m, ok := s.find(head); ok && membersOf(m.t).binds(rest, value) {
			return head, rest, true
		}
	}
	return "", "", false
}

// maxSeparators limits the ways to split a key, which grow exponentially in maps of maps.
const maxSeparators = 12

func hasManySeparators(name string) bool {
	return strings.Count(name, ".")+strings.Count(name, "_") > maxSeparators
}

// cuts yields the text before and after each separator of a flat key, from the last to the first.
func cuts(name string) iter.Seq2[string, string] {
	return func(yield func(head, rest string) bool) {
		for i := len(name) - 2; i > 0; i-- {
			isSeparator := name[i] == '.' || name[i] == '_'
			if isSeparator && !yield(name[:i], name[i+1:]) {
				return
			}
		}
	}
}

func (s *members) binds(name string, value json.RawMessage) bool {
	_, _, isFlat := s.split(name, value)
	return isFlat || s.takes(name, value)
}

// takes reports whether a key belongs here as it is. A map of sections takes no single value.
func (s *members) takes(name string, value json.RawMessage) bool {
	if s.entry == nil {
		_, ok := s.find(name)
		return ok
	}
	return value[0] == '{' || value[0] == 'n' || !membersOf(s.entry).isSection()
}

// fold is the same for names that are equal under strings.EqualFold.
func fold(name string) string { return string(appendFolded(make([]byte, 0, 64), name)) }

// appendFolded replaces each letter by the lowest of its cases.
func appendFolded(to []byte, name string) []byte {
	for _, r := range name {
		switch {
		case r >= utf8.RuneSelf:
			for unicode.SimpleFold(r) > r {
				r = unicode.SimpleFold(r)
			}
			r = unicode.SimpleFold(r)
		case 'a' <= r && r <= 'z':
			r -= 'a' - 'A'
		}
		to = utf8.AppendRune(to, r)
	}
	return to
}

func withoutPointers(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

func implements[T any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[T]())
}
