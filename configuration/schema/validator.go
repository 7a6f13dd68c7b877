package schema

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/fencekv/fencekv/fsm"
)

// A schema of 3 KB can describe years of work. If each of thirty definitions refers to the
// next one twice, the last is opened a billion times. The library can't stop a validation.
// So there are three limits: few validations run at once, a schema's cost is estimated
// before it is used, and hooks that the library calls stop a validation that takes too many steps.
const (
	// maxValidators is how many validations can run at once.
	maxValidators = 2
	// validatorWait limits the wait for a validator. That is enough for a few values of maxSteps.
	validatorWait = 2 * time.Second
	// maxOpened limits the schemas that are opened for one place in a value, following all
	// references.
	maxOpened = 100_000

	// The time to prepare a schema grows with the square of its parts and the cube of its
	// depth.
	maxSchemaParts = 5_000
	maxSchemaDepth = 64 // of the JSON document
	pathPerPart    = 1000
	// maxPattern limits the length of a regular expression. One character can compile to
	// a hundred instructions. instructionsPerPart of them count as one part.
	maxPattern          = 4096
	instructionsPerPart = 16
	// maxCachedParts limits the schemas that a validator keeps prepared. A part takes 1 to
	// 2 KiB.
	maxCachedParts = 4 * maxSchemaParts
	// maxDigits limits numbers. The library computes with all digits, so 1e1000000 takes
	// seconds. A larger exponent makes it panic.
	maxDigits = 1000
)

// errBusy is returned if no validator became free in time, or the node is too slow to finish.
var errBusy = errors.New("all validators are busy")

// validators holds the free validators.
type validators chan *validator

func newValidators() validators {
	all := make(validators, maxValidators)
	for range maxValidators {
		all <- &validator{}
	}
	return all
}

// use runs work with a free validator. It turns a panic into an error, because stop panics
// to get out of the library, and a bug in the library must not end the node.
func (all validators) use(ctx context.Context, work func(v *validator) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, validatorWait)
	defer cancel()
	select {
	case v := <-all:
		defer func() {
			if reason := recover(); reason == errBusy {
				err = errBusy
			} else if reason != nil {
				err = fmt.Errorf("%v", reason)
			}
			v.budget = nil
			all <- v
		}()
		return work(v)
	case <-ctx.Done():
		return errBusy
	}
}

// stop ends the work that was passed to use.
func stop(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// validator prepares schemas and validates values, one at a time. It does not share its
// schemas with other validators, because the hooks in them call it back.
type validator struct {
	cache       map[schemaRevision]prepared
	cachedParts int

	parts int // of the schema that is being prepared

	// Of the current validation.
	budget      *budget
	stepsToOpen int
}

// prepared is a schema that is ready for use.
type prepared struct {
	*jsonschema.Schema
	nesting int // the most schemas that can be open at once for one place in a value
	outline *outline
}

// schemaRevision identifies one version of a schema.
type schemaRevision struct {
	key      string
	revision uint64
}

// validate compares value with the schema in e.
func (v *validator) validate(e *fsm.Entry, value any, b *budget) error {
	schema, err := v.load(e, b)
	if err != nil {
		return err
	}
	return v.compare(schema, value)
}

// load returns the schema in e, and starts to count the steps for one value.
func (v *validator) load(e *fsm.Entry, b *budget) (prepared, error) {
	at := schemaRevision{e.Key, e.Now.Revision}
	schema, cached := v.cache[at]
	if !cached {
		var err error
		if schema, err = v.prepare(e.Now.Data); err != nil {
			return prepared{}, err
		}
		size := v.parts + len(e.Now.Data)/100 // a long enum has few parts
		if v.cache == nil || v.cachedParts+size > maxCachedParts {
			v.cache, v.cachedParts = map[schemaRevision]prepared{}, 0
		}
		v.cache[at] = schema
		v.cachedParts += size
	}
	v.parts, v.budget = 0, b
	b.startValue()
	return schema, nil
}

func (v *validator) compare(schema prepared, value any) error {
	// The library looks for a cycle among the open schemas, and copies the place of each error.
	v.stepsToOpen = stepsToOpen + schema.nesting/8 + depthOf(value)
	return schema.Validate(value)
}

// prepare compiles a schema. It refuses one that would take too long to use.
func (v *validator) prepare(text []byte) (prepared, error) {
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil || !computable(document) {
		return prepared{}, errors.New("it " + notJSON(text))
	}
	v.parts = 0
	v.measure(document, 0, 0)
	c := jsonschema.NewCompiler()
	c.UseLoader(noLoader{})
	c.UseRegexpEngine(v.compilePattern)
	if err := c.AddResource(schemaURL, document); err != nil {
		return prepared{}, err
	}
	schema, err := c.Compile(schemaURL)
	if err != nil {
		return prepared{}, inOneLine(err)
	}
	outline := (&outliner{document, map[*jsonschema.Schema]*outline{}}).of(schema)
	return prepared{schema, v.checkOpened(schema), outline}, nil
}

// inOneLine reduces the library's report on a malformed schema to one mistake. It names the draft,
// because a schema without $schema may have been written for an older one.
func inOneLine(err error) error {
	malformed, ok := errors.AsType[*jsonschema.SchemaValidationError](err)
	if !ok {
		return err
	}
	mistake, ok := errors.AsType[*jsonschema.ValidationError](malformed.Err)
	if !ok {
		return err
	}
	draft := strings.TrimSuffix(mistake.SchemaURL, "#")
	for len(mistake.Causes) > 0 {
		mistake = mistake.Causes[0]
	}
	// Not wrapped, or callers would take it for a mistake in the value.
	return fmt.Errorf("it breaks the rules of %s: %s", draft, mistake.Error())
}

// schemaURL is the name of the schema itself in the library's messages.
const schemaURL = "schema:///"

// noLoader refuses references to other documents. A schema must not make the node fetch
// something, and a fetched document could change.
type noLoader struct{}

// Load implements jsonschema.URLLoader.
func (noLoader) Load(string) (any, error) { return nil, errors.New("a reference to another document") }

// measure counts the parts of a document: everything in it that can be a schema. The
// library stores the path of each part, so a part with a long path counts as several.
func (v *validator) measure(document any, depth, path int) {
	if depth > maxSchemaDepth {
		stop("it nests deeper than %d", maxSchemaDepth)
	}
	switch d := document.(type) {
	case bool:
		v.addParts(1 + path/pathPerPart)
	case []any:
		for _, inner := range d {
			v.measure(inner, depth+1, path)
		}
	case map[string]any:
		v.addParts(1 + path/pathPerPart)
		for key, inner := range d {
			v.measure(inner, depth+1, path+len(key))
		}
	}
}

func (v *validator) addParts(n int) {
	if v.parts += n; v.parts > maxSchemaParts {
		stop("it has more than %d parts", maxSchemaParts)
	}
}

// checkOpened refuses a schema that opens too many others for one place in a value. It also
// installs the hooks in every schema it finds, and returns prepared.nesting.
//
// Schemas for the parts of a value are counted on their own. How often they are opened
// depends on the value, so only the budget can limit that.
func (v *validator) checkOpened(schema *jsonschema.Schema) (nesting int) {
	const counting = 0
	opened, below := map[*jsonschema.Schema]int{}, map[*jsonschema.Schema]int{}
	queue := []*jsonschema.Schema{schema}
	var count func(s *jsonschema.Schema) int
	count = func(s *jsonschema.Schema) int {
		if n, seen := opened[s]; seen {
			if n == counting {
				stop("%s refers to itself without going deeper into the value", s.Location)
			}
			return n
		}
		if s.DynamicRef != nil || s.RecursiveRef != nil {
			stop("$dynamicRef and $recursiveRef have no fixed target; use $ref")
		}
		same, inner := subschemas(s)
		v.countOpens(s)
		v.takeFields(s)
		v.takeConstants(s)
		queue = append(queue, inner...)
		opened[s] = counting
		n := 1
		for _, one := range same {
			if n += count(one); n > maxOpened {
				stop("its references open more than %d schemas for one value", maxOpened)
			}
			below[s] = max(below[s], 1+below[one])
		}
		opened[s], nesting = n, max(nesting, 1+below[s])
		return n
	}
	for len(queue) > 0 {
		next := queue[0]
		queue = queue[1:]
		count(next)
	}
	return nesting
}

// subschemas returns the schemas that s applies to the value itself, and those that it
// applies to the parts of the value.
func subschemas(s *jsonschema.Schema) (same, inner []*jsonschema.Schema) {
	same = slices.Concat([]*jsonschema.Schema{s.Ref, s.Not, s.If, s.Then, s.Else},
		s.AllOf, s.AnyOf, s.OneOf, slices.Collect(maps.Values(s.DependentSchemas)))
	for _, dependency := range s.Dependencies {
		if one, ok := dependency.(*jsonschema.Schema); ok {
			same = append(same, one)
		}
	}
	inner = slices.Concat([]*jsonschema.Schema{s.PropertyNames, s.UnevaluatedProperties, s.Contains, s.Items2020, s.UnevaluatedItems},
		s.PrefixItems, slices.Collect(maps.Values(s.Properties)), slices.Collect(maps.Values(s.PatternProperties)))
	for _, either := range []any{s.AdditionalProperties, s.Items, s.AdditionalItems} {
		switch either := either.(type) {
		case *jsonschema.Schema:
			inner = append(inner, either)
		case []*jsonschema.Schema:
			inner = append(inner, either...)
		}
	}
	missing := func(one *jsonschema.Schema) bool { return one == nil }
	return slices.DeleteFunc(same, missing), slices.DeleteFunc(inner, missing)
}

// computable reports whether no number in document has more than maxDigits digits.
func computable(document any) bool {
	switch d := document.(type) {
	case json.Number:
		digits, exponent, _ := strings.Cut(strings.ToLower(string(d)), "e")
		n, err := strconv.Atoi("0" + strings.TrimLeft(exponent, "+-"))
		return len(digits) <= maxDigits && err == nil && n <= maxDigits
	case []any:
		return !slices.ContainsFunc(d, func(one any) bool { return !computable(one) })
	case map[string]any:
		for _, one := range d {
			if !computable(one) {
				return false
			}
		}
	}
	return true
}
