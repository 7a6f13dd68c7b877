package templates

import (
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"strings"
	"text/template"
)

// The template package would take a json.Number for text: 0 would be true, and 10 less than 9. So numbers get
// types that it tests rightly, and the comparisons are our own.

// wholeNumber is an integer of JSON.
type wholeNumber int64

// spelledZero is a zero such as 0.00. A template takes it for false because its length is 0, so it keeps its spelling
// beyond that length.
type spelledZero []json.Number

func (z spelledZero) number() json.Number { return z[:1][0] }
func (z spelledZero) String() string      { return string(z.number()) }

// withNumbers replaces the numbers in decoded JSON. All of them still print as they were written.
func withNumbers(v any) any {
	switch v := v.(type) {
	case []any:
		for i, item := range v {
			v[i] = withNumbers(item)
		}
	case map[string]any:
		for name, field := range v {
			v[name] = withNumbers(field)
		}
	case json.Number:
		if whole, err := v.Int64(); err == nil && v != "-0" {
			return wholeNumber(whole)
		}
		if digits, _, _ := strings.Cut(strings.ToLower(string(v)), "e"); strings.Trim(digits, "-0.") == "" {
			return spelledZero{v}[:0]
		}
	}
	return v
}

// comparisons returns the functions that replace the built-in ones. They compare all numbers by their value.
func comparisons() template.FuncMap {
	ordered := func(holds func(order int) bool) func(a, b any) (bool, error) {
		return func(a, b any) (bool, error) {
			order, err := compare(a, b)
			return holds(order), err
		}
	}
	return template.FuncMap{
		"eq": func(a, first any, others ...any) (same bool, err error) {
			for _, b := range append([]any{first}, others...) {
				if same, err = equal(a, b); same || err != nil {
					break
				}
			}
			return same, err
		},
		"ne": func(a, b any) (bool, error) {
			same, err := equal(a, b)
			return !same, err
		},
		"lt": ordered(func(order int) bool { return order < 0 }),
		"le": ordered(func(order int) bool { return order <= 0 }),
		"gt": ordered(func(order int) bool { return order > 0 }),
		"ge": ordered(func(order int) bool { return order >= 0 }),
	}
}

var errIncomparable = errors.New("incompatible types for comparison")

// equal compares a number with text by its spelling, because 1.10 and "1.1" may be versions.
func equal(a, b any) (bool, error) {
	switch {
	case a == nil || b == nil:
		return a == nil && b == nil, nil
	case isNumber(a) && isNumber(b):
		order, err := compare(a, b)
		return order == 0, err
	case isOrdered(a) && isOrdered(b):
		return textOf(a) == textOf(b), nil
	case reflect.TypeOf(a) == reflect.TypeOf(b) && reflect.TypeOf(a).Comparable():
		return a == b, nil
	}
	return false, errIncomparable
}

// compare orders a number and the text of a number by their values, and all other text by its bytes.
func compare(a, b any) (int, error) {
	if !isOrdered(a) || !isOrdered(b) {
		return 0, errIncomparable
	}
	if isNumber(a) || isNumber(b) {
		if x, y := valueOf(a), valueOf(b); x != nil && y != nil {
			return x.Cmp(y), nil
		}
	}
	return strings.Compare(textOf(a), textOf(b)), nil
}

func isNumber(v any) bool {
	switch v.(type) {
	case json.Number, spelledZero:
		return true
	}
	r := reflect.ValueOf(v)
	return r.CanInt() || r.CanUint() || r.CanFloat()
}

func isOrdered(v any) bool { return isNumber(v) || reflect.ValueOf(v).Kind() == reflect.String }

// valueOf returns nil if v is no number, or so long that parsing it would take too much time.
func valueOf(v any) *big.Float {
	const maxDigits, bits = 1000, 4096
	text := textOf(v)
	if len(text) > maxDigits {
		return nil
	}
	value, _, _ := big.ParseFloat(text, 10, bits, big.ToNearestEven)
	return value
}
