// Package bind fits a typed document to the Go type that encoding/json decodes it into. Files
// have no durations, and flat ones have neither types nor sections, so only that type can say what
// a value means.
package bind

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Decode decodes a document as encoding/json does, with a json.Number for a number in an interface.
// With convert, it also binds what that refuses or leaves out. Everything else keeps its value.
//
// The warnings are about values that probably don't mean what their author thinks. They name only
// fields of the type, because values and the keys of maps may be passwords.
func Decode(document []byte, into any, convert bool) (warnings []string, err error) {
	f := fitter{convert: convert}
	if t := reflect.TypeOf(into); t != nil && (convert || hasDuration(t, map[reflect.Type]bool{})) {
		fitted := f.fit(document, t, "")
		if convert {
			document = fitted
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return nil, err
	}
	slices.Sort(f.warnings)
	return slices.Compact(f.warnings), nil
}

// hasDuration spares most types the walk through the document.
func hasDuration(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasDuration(t.Elem(), seen)
	case reflect.Struct:
		return slices.ContainsFunc(membersOf(t).fields, func(m member) bool { return hasDuration(m.t, seen) })
	default:
		return t == reflect.TypeFor[time.Duration]()
	}
}

// fitter walks a document and a type together. It leaves a value that can't fit as it is, so that
// encoding/json reports it.
type fitter struct {
	convert  bool
	warnings []string
}

type object = map[string]json.RawMessage

func (f *fitter) fit(value json.RawMessage, t reflect.Type, path string) json.RawMessage {
	t = withoutPointers(t)
	switch {
	case implements[json.Unmarshaler](t):
		return value
	case implements[encoding.TextUnmarshaler](t), t.Kind() == reflect.String:
		return quote(value)
	case t == reflect.TypeFor[time.Duration]():
		return f.fitDuration(value, path)
	}
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return f.fitSection(value, t, path)
	case reflect.Slice, reflect.Array:
		return f.fitList(value, t.Elem(), path)
	case reflect.Interface:
		return value
	default:
		return unquote(value)
	}
}

func (f *fitter) fitDuration(value json.RawMessage, path string) json.RawMessage {
	if number, err := strconv.ParseInt(string(value), 10, 64); err == nil && number != 0 {
		advice := "Write a unit, as in 30s"
		if !f.convert {
			advice += ", and use Convert"
		}
		f.warn("%s is a duration without a unit, so it counts nanoseconds. %s", path, advice)
	}
	var text string
	_ = json.Unmarshal(value, &text) // anything else leaves it empty
	duration, err := time.ParseDuration(text)
	if err != nil {
		return value
	}
	return strconv.AppendInt(nil, int64(duration), 10)
}

func (f *fitter) fitList(value json.RawMessage, item reflect.Type, path string) json.RawMessage {
	var items []json.RawMessage
	if json.Unmarshal(value, &items) != nil {
		return value
	}
	for i := range items {
		items[i] = f.fit(items[i], item, path+"[]")
	}
	return encode(items)
}

func (f *fitter) fitSection(value json.RawMessage, t reflect.Type, path string) json.RawMessage {
	var section object
	if json.Unmarshal(value, &section) != nil {
		return value
	}
	members := membersOf(t)
	if f.convert {
		f.nestFlatKeys(section, members, path)
	}
	for name := range section {
		if m, ok := members.find(name); ok && !m.quoted {
			section[name] = f.fit(section[name], m.t, join(path, m.name))
		}
	}
	return encode(section)
}

// nestFlatKeys moves keys such as db.host and DB_HOST one level down, into their section.
func (f *fitter) nestFlatKeys(section object, members members, path string) {
	names := slices.Sorted(maps.Keys(section))
	nested := map[string]object{}
	for _, name := range names {
		head, rest, ok := members.split(name, section[name])
		if !ok {
			continue
		}
		head = members.spelling(head, section)
		if nested[head] == nil {
			inner := object{}
			if known, ok := section[head]; ok && string(known) != "null" && json.Unmarshal(known, &inner) != nil {
				continue
			}
			nested[head] = inner
		}
		m, _ := members.find(head)
		innerMembers := membersOf(m.t)
		rest = innerMembers.spelling(rest, nested[head])
		if _, isSet := nested[head][rest]; isSet {
			f.warn("%s has a key in two spellings, and one is ignored. Delete one", join(path, m.name))
		} else {
			nested[head][rest] = section[name]
		}
		delete(section, name)
	}
	for head, inner := range nested {
		section[head] = encode(inner)
	}
}

func (f *fitter) warn(format string, args ...any) {
	f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
}

// quote turns a number or a boolean into a string with the same characters.
func quote(value json.RawMessage) json.RawMessage {
	if !isNumberOrBoolean(value) {
		return value
	}
	return encode(string(value))
}

// unquote is the inverse of quote.
func unquote(value json.RawMessage) json.RawMessage {
	var text string
	if json.Unmarshal(value, &text) != nil || !isNumberOrBoolean([]byte(text)) {
		return value
	}
	return json.RawMessage(text)
}

func isNumberOrBoolean(text []byte) bool {
	return len(text) > 0 && strings.IndexByte("-0123456789tf", text[0]) >= 0 && json.Valid(text)
}

// encode doesn't escape HTML, because a json.RawMessage of the program would show that.
func encode(value any) json.RawMessage {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // it comes from JSON
	return bytes.TrimSpace(out.Bytes())
}

func join(path, name string) string {
	return strings.TrimPrefix(path+"."+name, ".")
}
