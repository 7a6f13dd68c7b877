package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// constants checks const, enum and uniqueItems instead of the library. The library compares
// each value with each other one. That takes minutes for a list of 80 KB and an enum of 60 KB,
// and nothing can stop it.
type constants struct {
	validator *validator
	allowed   []allowedValues
	unique    bool // whether the items of a list must differ
}

// allowedValues are the values of one const or enum.
type allowedValues struct {
	texts map[string]bool                    // from appendCanonical
	fails func(got any) jsonschema.ErrorKind // the error for all others
}

// takeConstants lets constants do the comparisons of s.
func (v *validator) takeConstants(s *jsonschema.Schema) {
	c := &constants{validator: v, unique: s.UniqueItems}
	if s.Const != nil {
		want := *s.Const
		c.allow([]any{want}, func(got any) jsonschema.ErrorKind { return &kind.Const{Got: got, Want: want} })
	}
	if s.Enum != nil {
		want := s.Enum.Values
		c.allow(want, func(got any) jsonschema.ErrorKind { return &kind.Enum{Got: got, Want: want} })
	}
	if len(c.allowed) > 0 || c.unique {
		s.Const, s.Enum, s.UniqueItems = nil, nil, false
		s.Extensions = append(s.Extensions, c)
	}
}

func (c *constants) allow(values []any, fails func(got any) jsonschema.ErrorKind) {
	c.allowed = append(c.allowed, allowedValues{canonicalSet(values), fails})
}

func canonicalSet(values []any) map[string]bool {
	texts := make(map[string]bool, len(values))
	for _, one := range values {
		texts[string(appendCanonical(nil, one, nil))] = true
	}
	return texts
}

// Validate implements jsonschema.SchemaExt.
func (c *constants) Validate(ctx *jsonschema.ValidatorContext, value any) {
	if len(c.allowed) > 0 {
		text := appendCanonical(nil, value, c.validator.budget)
		for _, a := range c.allowed {
			if !a.texts[string(text)] {
				ctx.AddError(a.fails(value))
			}
		}
	}
	items, list := value.([]any)
	if !c.unique || !list {
		return
	}
	first := make(map[string]int, len(items))
	for i, item := range items {
		text := string(appendCanonical(nil, item, c.validator.budget))
		if j, known := first[text]; known {
			ctx.AddError(&kind.UniqueItems{Duplicates: [2]int{j, i}})
			return
		}
		first[text] = i
	}
}

// appendCanonical appends a text that two values share only if JSON Schema counts them as
// equal. work may be nil.
func appendCanonical(b []byte, value any, work *budget) []byte {
	work.spend(stepsPerName)
	switch v := value.(type) {
	case map[string]any:
		b = append(b, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			work.spend(stepsPerName + len(name))
			b = append(strconv.AppendQuote(b, name), ':')
			b = append(appendCanonical(b, v[name], work), ',')
		}
		return append(b, '}')
	case []any:
		b = append(b, '[')
		for _, item := range v {
			b = append(appendCanonical(b, item, work), ',')
		}
		return append(b, ']')
	case string:
		work.spend(len(v))
		return strconv.AppendQuote(b, v)
	case json.Number:
		work.spend(len(v))
		return appendNumber(b, string(v))
	}
	return fmt.Append(b, value) // true, false or nil
}

// appendNumber appends the digits of a number without zeros at the ends, and its power of
// ten: 100, 1e2 and 100.0 are equal.
func appendNumber(b []byte, text string) []byte {
	text, negative := strings.CutPrefix(text, "-")
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	power, _ := strconv.Atoi(exponent) // computable has checked it
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return append(b, '0')
	}
	power -= len(fraction)
	significant := strings.TrimRight(digits, "0")
	if negative {
		b = append(b, '-')
	}
	b = append(append(b, significant...), 'e')
	return strconv.AppendInt(b, int64(power+len(digits)-len(significant)), 10)
}
