package schema

import (
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

// Many writers can't say whether 1.10 is a number or a string, or whether a/b is one name or two. So the schema
// settles the kind of a value if it has none, or if another one fits better. From level 3 on that kind is
// stored with the write, so that all readers get the document that was checked.

// keyOf returns what a put of op would store, without a name.
func keyOf(state *fsm.State, op fsm.Op, put *fsm.Put) doc.Key {
	contentType, kind := state.Stored(op, put)
	return doc.Key{Data: put.Value, ContentType: contentType, Kind: kind}
}

// stateKeptType lets a put of op state the type that its key keeps, if the key has a schema of its own. The store
// adds none to such a put, so it stores what was compared.
func stateKeptType(state *fsm.State, op fsm.Op, put *fsm.Put) {
	if put.Schema = 0; state.Schema(put.Key) == nil {
		return
	}
	k := keyOf(state, op, put)
	if put.ContentType = k.ContentType; k.Kind != doc.NamesOf(k.Kind) {
		put.ValueKind = k.Kind
	}
}

// resetKinds returns a function that gives the puts of op the kinds and content types that they have now.
func resetKinds(op fsm.Op) func() {
	var asked []doc.Key
	for _, put := range fsm.Writes(op) {
		if put != nil {
			asked = append(asked, doc.Key{ContentType: put.ContentType, Kind: put.ValueKind})
		}
	}
	return func() {
		rest := asked
		for _, put := range fsm.Writes(op) {
			if put != nil {
				put.ContentType, put.ValueKind, rest = rest[0].ContentType, rest[0].Kind, rest[1:]
			}
		}
	}
}

// settled returns the kind of k with a type and joined slashes, and whether that is another one.
func settled(k doc.Key, as doc.Type, joined []int) (string, bool) {
	kind, _ := doc.ParseKind(k.Kind)
	if as == k.Type() && slices.Equal(joined, kind.Joined) {
		return k.Kind, false
	}
	kind.Type, kind.Settled, kind.Joined = as, true, joined
	return kind.String(), true
}

// settle settles all keys of d. It sorts them, so that a value comes before the keys under it.
func (d *document) settle(o *outline) {
	slices.SortFunc(d.keys, func(a, b doc.Key) int { return strings.Compare(a.Name, b.Name) })
	top := place{o}.expand(false, d.work)
	steps, values, sections := map[string]step{}, map[string]bool{}, doc.SectionsOf(d.keys)
	for i := range d.keys {
		k, adopted := &d.keys[i], sections.Adopt(d.keys[i])
		names, at := d.settleNames(adopted, top, steps, values)
		as := d.settleType(*k, at)
		if as == doc.Number {
			d.noteDecimal(k, at)
		}
		// Readers find such a key in the section that has adopted it, so it must be checked there.
		follows := adopted.Kind != k.Kind && as == k.Type() && !d.change.has(d.prefix+k.Name)
		if kind, changed := settled(adopted, as, doc.Joined(names)); changed && !follows {
			if k.Kind = kind; d.records && d.change.puts[d.prefix+k.Name] != nil {
				put := d.change.puts[d.prefix+k.Name]
				put.ContentType, put.ValueKind = k.ContentType, kind
			}
		}
		values[k.Name] = !k.KeepsPlace()
	}
}

// step is what a schema says about one name in a section.
type step struct {
	field            place // expanded
	continues, named bool
}

// settleNames returns the names on the way to k, and the place of its value. steps remembers the way for other
// keys, and values says which keys have a value of their own.
func (d *document) settleNames(k doc.Key, at place, steps map[string]step, values map[string]bool) (names []string, _ place) {
	kind, _ := doc.ParseKind(k.Kind)
	slash, start, way := strings.Count(k.Name, "/"), 0, ""
	for end := range len(k.Name) {
		if k.Name[end] != '/' {
			continue
		}
		name := k.Name[start:end]
		s, known := steps[way+name]
		if !known {
			field := at.field(name, d.work)
			s = step{field.expand(false, d.work), at.continuesName(name, field, d.work), at.names(name)}
			steps[way+name] = s
		}
		joined := s.continues || slices.Contains(kind.Joined, slash) && d.allowsName(k, at, s, start, end)
		if slash--; !joined && values[k.Name[:end]] {
			d.refuseHidden(s.field, k.Name, k.Name[:end])
			joined = true
		}
		if !joined {
			names, start, way, at = append(names, name), end+1, way+name+"\x00", s.field
		}
	}
	return append(names, k.Name[start:]), at.field(k.Name[start:], d.work)
}

// allowsName reports whether the slash at end may be part of the name that begins at start, as the kind of k says.
// A file may also write a section with a slash, and the schema's rules for that must not be skipped.
func (d *document) allowsName(k doc.Key, at place, section step, start, end int) bool {
	if at.names(k.Name[start:]) {
		return true
	}
	if section.named || section.field.describes(k.Name[end+1:], d.work) {
		return false
	}
	if strings.Contains(k.Name[end+1:], "/") {
		return true
	}
	whole := at.field(k.Name[start:], d.work)
	return whole.countFitting(k.Plain(), d.work) == len(whole)
}

// refuseHidden refuses a key under one with a value, if the rules for it would no longer apply. A pair that is
// stored already doesn't hold up other writes.
func (d *document) refuseHidden(section place, name, above string) {
	if (d.change.has(d.prefix+name) || d.change.has(d.prefix+above)) && section.describes(name[len(above)+1:], d.work) {
		d.report(Violation{Key: d.prefix + name, Message: "can't be checked, because " + shorten(d.prefix+above) + " has a value of its own"})
	}
}

// settleType chooses one type for all rules at a place, or a number could pass a maximum as text.
func (d *document) settleType(k doc.Key, at place) doc.Type {
	d.work.spend(stepsToOpen + len(k.Data)/4)
	if k.HasJSONType() {
		return doc.JSON
	}
	other, usual := otherReading(string(k.Data))
	if other == doc.Unknown {
		kind, _ := doc.ParseKind(k.Kind)
		if kind.Type == doc.Date {
			return doc.Date
		}
		return doc.String
	}
	if kind, _ := doc.ParseKind(k.Kind); kind.Type != doc.Unknown {
		usual = kind.Type != doc.String || usual && at.expand(false, d.work).impliesNumber()
	}
	v := doc.Key{Data: k.Data, Kind: string(other)}.Value()
	if lead := at.countFitting(v, d.work) - at.countFitting(string(k.Data), d.work); lead > 0 || lead == 0 && usual {
		return other
	}
	return doc.String
}

// otherReading returns the type that text has if it is not a string. Usual says that it has that unless the
// schema asks for a string. Otherwise the schema has to ask for it.
func otherReading(text string) (_ doc.Type, usual bool) {
	switch text {
	case "":
		return doc.Unknown, false
	case "true", "True", "TRUE", "false", "False", "FALSE":
		return doc.Boolean, text == "true" || text == "false"
	case "null":
		return doc.JSON, false
	}
	if text[0] == '[' || text[0] == '{' {
		if _, ok := parseJSON([]byte(text)); ok {
			return doc.JSON, false
		}
	} else if n, ok := doc.ParseNumber(text); ok && computable(n) { // also as in YAML: 0644, 0x1f, 1_000
		return doc.Number, string(n) == text
	}
	return doc.Unknown, false
}

// leadingZeros matches the numbers that are octal in a document, and decimal for most who parse their text.
var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*([1-7][0-7_]*)$`)

// noteDecimal notes the second reading of a new number such as 0144, because bounds must hold for both. Everyone
// reads the mode of a file as octal.
func (d *document) noteDecimal(k *doc.Key, at place) {
	if !d.records || !d.change.has(d.prefix+k.Name) || !leadingZeros.Match(k.Data) {
		return
	}
	at = at.expand(false, d.work)
	if slices.ContainsFunc(at, func(o *outline) bool { return o.bounded }) && !slices.ContainsFunc(at, func(o *outline) bool { return o.fileMode }) {
		if d.decimal == nil {
			d.decimal = map[*doc.Key]string{}
		}
		d.decimal[k] = leadingZeros.ReplaceAllString(string(k.Data), "$1$2")
	}
}
