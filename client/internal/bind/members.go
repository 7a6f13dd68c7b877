package bind

import (
	"cmp"
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// member is a field of a struct, or any entry of a map.
type member struct {
	name   string // in JSON, or * for a map
	t      reflect.Type
	quoted bool // by the option "string" of its tag
}

// members says where encoding/json puts the keys of a section. It is empty for a type that is none.
type members struct {
	fields []member     // those that hide others come first
	entry  reflect.Type // of a map
}

func membersOf(t reflect.Type) members {
	t = withoutPointers(t)
	switch {
	case implements[json.Unmarshaler](t), implements[encoding.TextUnmarshaler](t):
		return members{}
	case t.Kind() == reflect.Map:
		return members{entry: t.Elem()}
	case t.Kind() != reflect.Struct:
		return members{}
	}
	var all members
	for structs, i := []reflect.Type{t}, 0; i < len(structs); i++ {
		for field := range structs[i].Fields() {
			tag := field.Tag.Get("json")
			name, options, _ := strings.Cut(tag, ",")
			inner := withoutPointers(field.Type)
			embedded := field.Anonymous && inner.Kind() == reflect.Struct
			switch {
			case tag == "-", !field.IsExported() && !embedded:
			case embedded && name == "":
				if !slices.Contains(structs, inner) {
					structs = append(structs, inner)
				}
			default:
				quoted := slices.Contains(strings.Split(options, ","), "string")
				all.fields = append(all.fields, member{cmp.Or(name, field.Name), field.Type, quoted})
			}
		}
	}
	return all
}

// find prefers the exact name of a field to one in another case.
func (s members) find(name string) (member, bool) {
	if s.entry != nil {
		return member{name: "*", t: s.entry}, true
	}
	i := slices.IndexFunc(s.fields, func(m member) bool { return m.name == name })
	if i < 0 {
		i = slices.IndexFunc(s.fields, func(m member) bool { return strings.EqualFold(m.name, name) })
	}
	if i < 0 {
		return member{}, false
	}
	return s.fields[i], true
}

// split divides a flat key into a section and the key in it, if the key binds only in that way.
// The longest section wins, so DB_REPLICA_HOST goes to db_replica rather than to db.
func (s members) split(name string, value json.RawMessage) (head, rest string, ok bool) {
	if s.takes(name, value) || strings.Count(name, ".")+strings.Count(name, "_") > maxSeparators {
		return "", "", false
	}
	for i := len(name) - 2; i > 0; i-- {
		if name[i] != '.' && name[i] != '_' {
			continue
		}
		head, rest = name[:i], name[i+1:]
		if m, ok := s.find(head); ok && membersOf(m.t).binds(rest, value) {
			return head, rest, true
		}
	}
	return "", "", false
}

// maxSeparators limits the ways to split a key, which grow exponentially in maps of maps.
const maxSeparators = 12

func (s members) binds(name string, value json.RawMessage) bool {
	_, _, isFlat := s.split(name, value)
	return isFlat || s.takes(name, value)
}

// takes reports whether a key belongs here as it is. A map of sections takes no single value.
func (s members) takes(name string, value json.RawMessage) bool {
	if s.entry == nil {
		_, ok := s.find(name)
		return ok
	}
	inner := membersOf(s.entry)
	return value[0] == '{' || value[0] == 'n' || inner.entry == nil && inner.fields == nil
}

// spelling returns the key that section has for the same field as name, or else that field's name.
func (s members) spelling(name string, section object) string {
	wanted, ok := s.find(name)
	if !ok || s.entry != nil {
		return name
	}
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(section))) { // the last one counts
		if m, _ := s.find(key); m.name == wanted.name {
			return key
		}
	}
	return wanted.name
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
