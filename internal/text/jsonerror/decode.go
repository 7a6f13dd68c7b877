package jsonerror

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// v1Rules decodes as encoding/json does, so the case of a name doesn't matter. But the errors are
// those of v2, which have the exact path to the mistake.
var v1Rules = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))

// TypeError is a value of the wrong kind, or a number that doesn't fit its field.
type TypeError struct {
	// Field has the names of the fields around the value, with dots between them. It includes those of
	// embedded structs, but neither the index in a list nor the key of a map. Clients rely on that form.
	Field string
	Kind  string       // object, array, string, number or bool, or value if it is not known
	Want  reflect.Type // of the Go value that it doesn't fit
}

func (e *TypeError) Error() string {
	return fmt.Sprintf("%s is an unexpected %s", cmp.Or(e.Field, "there"), e.Kind)
}

// Unmarshal is json.Unmarshal with our own errors. errors.As also finds that of encoding/json in them.
// It is for our own types, because it may call their methods twice.
func Unmarshal(text []byte, into any) error {
	original := json.Unmarshal(text, into) // unlike v2, it still fills the fields after one that doesn't fit
	if original == nil {
		return nil
	}
	scratch := reflect.New(reflect.TypeOf(into).Elem()).Interface()
	return &explained{explain(jsonv2.Unmarshal(text, scratch, v1Rules), text, into), original}
}

// UnmarshalKnown is like Unmarshal, but refuses names for which there is no field. It stops at the
// first mistake, and returns only our own error.
func UnmarshalKnown(text []byte, into any) error {
	if err := jsonv2.Unmarshal(text, into, v1Rules, jsonv2.RejectUnknownMembers(true)); err != nil {
		return explain(err, text, into)
	}
	return nil
}

// explained shows only our own error.
type explained struct{ own, original error }

func (e *explained) Error() string   { return e.own.Error() }
func (e *explained) Unwrap() []error { return []error{e.own, e.original} }

// explain returns our own error for one of v2.
func explain(err error, text []byte, into any) error {
	// Syntax comes first, because in broken JSON a part of a value can look like an unknown name.
	if mistake := FindSyntax(text); mistake != nil {
		return mistake
	}
	cause, ok := errors.AsType[*jsonv2.SemanticError](err)
	if !ok || cause.GoType == nil {
		return errors.New("the JSON has an unexpected form")
	}
	if errors.Is(err, jsonv2.ErrUnknownName) {
		return fmt.Errorf("json: unknown field %q", cause.JSONPointer.LastToken()) // released command lines look for these words
	}
	field := fieldAt(reflect.TypeOf(into), cause.JSONPointer)
	if corrupt, ok := errors.AsType[base64.CorruptInputError](err); ok {
		return fmt.Errorf("%s has %w", cmp.Or(field, "it"), corrupt)
	}
	if cause.GoType == reflect.TypeFor[time.Time]() {
		return fmt.Errorf("%s must be a time, such as 2026-07-01T22:00:00Z", cmp.Or(field, "it"))
	}
	return &TypeError{Field: field, Kind: cmp.Or(kindNames[cause.JSONKind], "value"), Want: cause.GoType}
}

var kindNames = map[jsontext.Kind]string{
	jsontext.KindBeginObject: "object",
	jsontext.KindBeginArray:  "array",
	jsontext.KindString:      "string",
	jsontext.KindNumber:      "number",
	jsontext.KindTrue:        "bool",
	jsontext.KindFalse:       "bool",
}

// fieldAt returns the Field of a TypeError for a place in a value of type t. It takes the names from t,
// because the pointer also has the keys of maps, which may be passwords.
func fieldAt(t reflect.Type, pointer jsontext.Pointer) string {
	var names []string
	for token := range pointer.Tokens() {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		switch t.Kind() {
		case reflect.Map, reflect.Slice, reflect.Array:
			t = t.Elem()
		case reflect.Struct:
			if name, fieldType := findField(t, token); fieldType != nil {
				names, t = append(names, name), fieldType
			}
		}
	}
	return strings.Join(names, ".")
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
