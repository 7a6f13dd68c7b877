package schema

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// countOpens makes s spend its steps whenever it is opened. The library checks the format of a value
// before it opens any other schema, so the hook is a format. The hook also takes over the checks that
// would come before it, or a schema that fails those would cost nothing.
func (v *validator) countOpens(s *jsonschema.Schema) {
	steps, check := keywordSteps(s), takeType(s)
	format := jsonschema.Format{Validate: func(any) error { return nil }}
	if s.Format != nil {
		format = *s.Format
	}
	checkFormat := format.Validate
	format.Validate = func(value any) error {
		v.budget.spend(v.stepsToOpen + steps(value))
		if err := check(value); err != nil {
			return err
		}
		return checkFormat(value)
	}
	s.Format = &format
}

// brokenRule is the error of a format hook for a rule that is no format.
type brokenRule struct{ jsonschema.ErrorKind }

// Error implements error.
func (b *brokenRule) Error() string { return message(b.ErrorKind) }

// ruleOf returns the rule that e is about.
func ruleOf(e *jsonschema.ValidationError) jsonschema.ErrorKind {
	if format, ok := e.ErrorKind.(*kind.Format); ok {
		if broken, ok := format.Err.(*brokenRule); ok {
			return broken.ErrorKind
		}
	}
	return e.ErrorKind
}

// takeType removes the type from s, or the truth value that s is, and returns a check for it.
func takeType(s *jsonschema.Schema) (check func(value any) error) {
	var types []string
	var broken error
	switch {
	case s.Bool != nil && !*s.Bool:
		broken = &brokenRule{&kind.FalseSchema{}}
	case s.Types != nil && !s.Types.IsEmpty():
		types = s.Types.ToStrings()
		broken = &brokenRule{&kind.Type{Want: types}}
	}
	s.Bool, s.Types = nil, nil
	return func(value any) error {
		if slices.ContainsFunc(types, func(name string) bool { return hasType(value, name) }) {
			return nil
		}
		return broken
	}
}

func hasType(value any, name string) bool {
	switch value := value.(type) {
	case map[string]any:
		return name == "object"
	case []any:
		return name == "array"
	case string:
		return name == "string"
	case bool:
		return name == "boolean"
	case json.Number:
		return name == "number" || name == "integer" && isInteger(string(value))
	}
	return name == "null"
}

func isInteger(number string) bool {
	return !strings.ContainsAny(number, ".eE") || !strings.Contains(string(appendNumber(nil, number)), "e-")
}

// fields checks the fields of an object instead of the library. Under not, if and oneOf, the library
// stops at the first wrong field, in the random order of a map. The same value would then take a
// different number of steps each time. And the library reports a wrong name at a place that it
// overwrites when it goes on to the next field.
type fields struct {
	validator *validator
	named     map[string]*jsonschema.Schema
	matched   map[jsonschema.Regexp]*jsonschema.Schema
	others    any // nil, a bool or a schema
	names     *jsonschema.Schema
}

// takeFields lets fields check properties, patternProperties, additionalProperties and propertyNames of s.
func (v *validator) takeFields(s *jsonschema.Schema) {
	if len(s.Properties) > 0 || len(s.PatternProperties) > 0 || s.AdditionalProperties != nil || s.PropertyNames != nil {
		s.Extensions = append(s.Extensions, &fields{v, s.Properties, s.PatternProperties, s.AdditionalProperties, s.PropertyNames})
		s.Properties, s.PatternProperties, s.AdditionalProperties, s.PropertyNames = nil, nil, nil, nil
	}
}

// Validate implements jsonschema.SchemaExt.
func (f *fields) Validate(ctx *jsonschema.ValidatorContext, value any) {
	object, _ := value.(map[string]any)
	var forbidden []string
	for name, field := range object {
		f.validator.budget.spend(len(name) / 64) // to look it up
		if f.names != nil && ctx.Validate(f.names, name, []string{name}) != nil {
			ctx.AddErr(&jsonschema.ValidationError{
				SchemaURL: f.names.Location, InstanceLocation: slices.Clone(ctx.ValueLocation()), ErrorKind: &kind.PropertyNames{Property: name},
			})
		}
		known := false
		check := func(s *jsonschema.Schema) {
			ctx.AddErr(ctx.Validate(s, field, []string{name}))
			known = true
		}
		if s := f.named[name]; s != nil {
			check(s)
		}
		for expression, s := range f.matched {
			if expression.MatchString(name) {
				check(s)
			}
		}
		if others, ok := f.others.(*jsonschema.Schema); ok && !known {
			check(others)
		}
		if allowed, ok := f.others.(bool); ok && !allowed && !known {
			forbidden = append(forbidden, name)
		}
		if known || f.others != nil {
			ctx.EvaluatedProp(name)
		}
	}
	if len(forbidden) > 0 {
		ctx.AddError(&kind.AdditionalProperties{Properties: forbidden})
	}
}
