// Package bind fits a typed document to the Go type that encoding/json decodes it into. Files
// have no durations, and flat ones have neither types nor sections, so only that type can say what
// a value means. It also takes that type to know that db.host and DB_HOST are the same setting.
package bind

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Warning is about a value that probably doesn't mean what its author thinks. It names only fields
// of the type, because values and the keys of maps may be passwords.
type Warning struct {
	Text    string
	LogOnly bool // it must not reach OnError, where a program may exit
}

// Decode decodes valid JSON, with a json.Number for a number in an interface. It also binds what encoding/json
// refuses or leaves out, and lets a later layer win in any spelling. spans may be empty.
func Decode(document []byte, into any, spans Spans) (warnings []Warning, err error) {
	if t := reflect.TypeOf(into); t != nil {
		if document, warnings, err = Fit(document, t, spans); err != nil {
			return nil, err
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return nil, withoutValue(err)
	}
	return warnings, nil
}

// withoutValue removes the number that doesn't fit from an error, because it may be a password. Package
// jsonerror can't do that here. It would call the methods of the program's types twice.
func withoutValue(err error) error {
	wrong, ok := err.(*json.UnmarshalTypeError) // a wrapped one has the program's own words
	if !ok {
		return err
	}
	shown := *wrong
	shown.Value, _, _ = strings.Cut(wrong.Value, " ")
	return &shown
}

// Fit returns the JSON that Decode gives to encoding/json. It calls no method of t.
func Fit(document []byte, t reflect.Type, spans Spans) ([]byte, []Warning, error) {
	f := fitter{spans: spans, warnings: map[Warning]bool{}}
	top := &node{value: document, span: f.spans["/"]}
	f.fit([]*node{top}, t, "")
	if f.refusal != nil {
		return nil, nil, f.refusal
	}
	warnings := slices.SortedFunc(maps.Keys(f.warnings), func(a, b Warning) int { return cmp.Compare(a.Text, b.Text) })
	return top.appendJSON(make([]byte, 0, len(document))), warnings, nil
}

// fitter walks a document and a type together. It leaves a value that can't fit as it is, so that
// encoding/json reports it.
type fitter struct {
	spans    Spans
	warnings map[Warning]bool
	refusal  error // of the first value that encoding/json would misread
}

// filled is a field or an entry for which the document has a value.
type filled struct {
	id      string // see members.id
	layer   int    // the last one that has a part of it
	members filledSet
}

// filledSet is sorted by ID.
type filledSet []filled

// find returns nil for a member without a value.
func (s filledSet) find(id string) *filled {
	if i, ok := slices.BinarySearchFunc(s, id, func(v filled, id string) int { return strings.Compare(v.id, id) }); ok {
		return &s[i]
	}
	return nil
}

// fit takes all spellings of one field, in the order in which encoding/json reads them.
func (f *fitter) fit(spellings []*node, t reflect.Type, path string) filled {
	t = withoutPointers(t)
	members, layers := membersOf(t), spanOf(spellings)
	result := filled{id: spellings[0].id, layer: layers.last}
	switch {
	case members.isSection():
		result.members = f.fitSections(spellings, members, path)
	case members.isOpaque && layers.isMixed():
		f.fitSections(spellings, membersOf(reflect.TypeFor[map[string]any]()), path)
	case !members.isOpaque:
		for _, n := range spellings {
			n.value = f.fitValue(n.value, t, members, path)
		}
	}
	return result
}

func (f *fitter) fitValue(value json.RawMessage, t reflect.Type, members *members, path string) json.RawMessage {
	switch {
	case members.isText, t.Kind() == reflect.String:
		return quote(value)
	case t == reflect.TypeFor[time.Duration]():
		return f.fitDuration(value, path)
	case t.Kind() == reflect.Bool:
		return toBoolean(value)
	case isList(t):
		return f.fitList(value, t, path)
	default:
		return unquote(value)
	}
}

func (f *fitter) fitSections(spellings []*node, members *members, path string) filledSet {
	var sections, used, unused []*node
	for _, section := range spellings {
		if !section.open(f.spans) {
			continue
		}
		sections = append(sections, section)
		f.nestFlatKeys(section, members, path)
		used = slices.Grow(used, len(section.keys))
		for _, key := range section.keys {
			if id, ok := members.id(key.name); ok {
				key.id = id
				used = append(used, key)
			} else {
				unused = append(unused, key)
			}
		}
	}
	slices.SortStableFunc(used, func(a, b *node) int { return strings.Compare(a.id, b.id) })
	result := make(filledSet, 0, len(used))
	for len(used) > 0 {
		var keys []*node
		keys, used = cutSpellings(used)
		m, _ := members.find(keys[0].id)
		result = append(result, f.fit(f.choose(keys, m, path), m.fittedType(), join(path, m.name)))
	}
	for _, key := range unused {
		f.warnOfUnused(key, members, result, path)
	}
	if len(sections) > 0 && spanOf(sections).isMixed() {
		f.mergeSections(sections, members, path)
	}
	return result
}

// cutSpellings divides keys that are sorted by ID after those of the first member.
func cutSpellings(keys []*node) (first, rest []*node) {
	end := 1
	for end < len(keys) && keys[end].id == keys[0].id {
		end++
	}
	return keys[:end:end], keys[end:]
}

// warn is only for the warnings that releases pass to OnError.
func (f *fitter) warn(format string, args ...any) {
	f.warnings[Warning{Text: fmt.Sprintf(format, args...)}] = true
}

func (f *fitter) log(format string, args ...any) {
	f.warnings[Warning{Text: fmt.Sprintf(format, args...), LogOnly: true}] = true
}

func join(path, name string) string {
	return strings.TrimPrefix(path+"."+name, ".")
}
