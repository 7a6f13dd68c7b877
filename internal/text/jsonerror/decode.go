package jsonerror

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// TypeError is a value of the wrong kind, or a number that doesn't fit its field.
type TypeError struct {
	// Field has the names of the fields around the value, with dots between them. It includes those of
	// embedded structs, but neither the index in a list nor the key of a map. Clients rely on that form.
	Field  string
	Kind   string // object, array, string, number or bool
	Number string // the number that doesn't fit a numeric field. Error leaves it out
}

func (e *TypeError) Error() string {
	return fmt.Sprintf("%s is an unexpected %s", cmp.Or(e.Field, "there"), e.Kind)
}

// Unmarshal is json.Unmarshal with our own errors. errors.As also finds that of encoding/json in them.
// It is for our own types, because it may call their methods twice.
func Unmarshal(text []byte, into any) error {
	return explain(json.Unmarshal(text, into), text, into, false)
}

// UnmarshalKnown is Unmarshal, but refuses names for which there is no field.
func UnmarshalKnown(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	if err == nil && len(bytes.Trim(text[decoder.InputOffset():], " \t\r\n")) > 0 {
		return FindSyntax(text)
	}
	return explain(err, text, into, true)
}

// explained shows only our own error.
type explained struct{ own, original error }

func (e *explained) Error() string   { return e.own.Error() }
func (e *explained) Unwrap() []error { return []error{e.own, e.original} }

func explain(original error, text []byte, into any, onlyKnown bool) error {
	if original == nil {
		return nil
	}
	if mistake := FindSyntax(text); mistake != nil {
		return &explained{mistake, original}
	}
	w := &typeWalk{scanner: scanner{text: text}, onlyKnown: onlyKnown}
	w.checkValue(reflect.TypeOf(into), "")
	return &explained{cmp.Or(w.refusal, w.misfit, errors.New("the JSON has an unexpected form")), original}
}

// typeWalk compares valid JSON with the type that it was decoded into.
type typeWalk struct {
	scanner
	onlyKnown bool
	misfit    error // the first value or name that doesn't fit
	refusal   error // the first error of a type that decodes itself. It counts before any misfit
}

func (w *typeWalk) checkValue(t reflect.Type, field string) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	w.skipSpace()
	switch kind := t.Kind(); {
	case decodesItself(t):
		w.checkWhole(t, field)
	case kind == reflect.Struct && w.skip("{"):
		w.checkMembers(func(name string) { w.checkField(t, name, field) })
	case kind == reflect.Map && w.skip("{"):
		w.checkMembers(func(string) { w.checkValue(t.Elem(), field) })
	case (kind == reflect.Slice || kind == reflect.Array) && w.skip("["):
		w.eachEntry("]", func() { w.checkValue(t.Elem(), field) })
	default:
		w.checkWhole(t, field)
	}
}

func (w *typeWalk) checkMembers(check func(name string)) {
	w.eachEntry("}", func() {
		var name string
		_ = json.Unmarshal(w.readValue(), &name) // it is valid
		w.skipSpace()
		w.skip(":")
		check(name)
	})
}

func (w *typeWalk) checkField(t reflect.Type, name, outer string) {
	if path, fieldType := findField(t, name); fieldType != nil {
		w.checkValue(fieldType, strings.TrimPrefix(outer+"."+path, "."))
		return
	}
	w.readValue()
	if w.onlyKnown && w.misfit == nil {
		w.misfit = fmt.Errorf("json: unknown field %q", name) // released command lines look for these words
	}
}

// checkWhole checks a value without looking at its parts.
func (w *typeWalk) checkWhole(t reflect.Type, field string) {
	value := w.readValue()
	if own, ok := reflect.New(t).Interface().(json.Unmarshaler); ok {
		w.refusal = cmp.Or(w.refusal, own.UnmarshalJSON(value))
		return
	}
	if w.misfit != nil {
		return
	}
	err := json.Unmarshal(value, reflect.New(t).Interface())
	if err == nil {
		return
	}
	if corrupt, ok := errors.AsType[base64.CorruptInputError](err); ok {
		w.misfit = corrupt
		return
	}
	wrong := &TypeError{Field: field, Kind: kindOf(value)}
	if zero := reflect.Zero(t); wrong.Kind == "number" && (zero.CanInt() || zero.CanUint() || zero.CanFloat()) {
		wrong.Number = string(value)
	}
	w.misfit = wrong
}

func (w *typeWalk) eachEntry(closing string, visit func()) {
	_ = w.scanEntries(closing, AfterItem, func() *SyntaxError { // the text is valid
		visit()
		return nil
	})
}

func (w *typeWalk) readValue() []byte {
	w.skipSpace()
	start := w.at
	_ = w.scanValue(0) // the text is valid
	return w.text[start:w.at]
}

func decodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// findField returns the path and type of the field with a name in any case, or nil. The struct's own
// fields come before those of the structs that it embeds.
func findField(t reflect.Type, name string) (string, reflect.Type) {
	var embedded []reflect.StructField
	for f := range t.Fields() {
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		switch spelling := cmp.Or(tag, f.Name); {
		case f.Anonymous && tag == "" && f.Type.Kind() == reflect.Struct:
			embedded = append(embedded, f)
		case f.IsExported() && tag != "-" && strings.EqualFold(spelling, name):
			return spelling, f.Type
		}
	}
	for _, f := range embedded {
		if path, fieldType := findField(f.Type, name); fieldType != nil {
			return f.Name + "." + path, fieldType
		}
	}
	return "", nil
}

func kindOf(value []byte) string {
	switch value[0] {
	case '{':
		return "object"
	case '[':
		return "array"
	case '"':
		return "string"
	case 't', 'f':
		return "bool"
	}
	return "number"
}
