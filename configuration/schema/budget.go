package schema

import (
	"context"
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// The work of a validation is counted in steps. Their number depends only on the schema and the
// value, so every node comes to the same result, however busy it is. A step takes about 10 ns, see
// BenchmarkBudget.
const (
	maxSteps = 30_000_000 // for one value
	// fullValues is how many values of one request may take maxSteps.
	fullValues = 8

	stepsToOpen    = 25 // a schema, whatever it says
	stepsPerMember = 4  // of an object or list, each time a schema is opened for it
	stepsPerName   = 8  // that a schema requires, or part of a value that is compared with a constant
	stepsPerDigit  = 5  // of the numbers in a comparison
	stepsToCompare = 40 // numbers, besides their digits
	stepsPerByte   = 5  // of a text that must have a format
	stepsToCompile = 50 // a byte or an instruction of a regular expression

	// longestValidation ends work whose steps take much longer than they should. That says nothing
	// about the value, so the write is refused as Busy.
	longestValidation = 10 * time.Second
	stepsPerCheck     = 10_000 // between two looks at the clock
)

// budget counts the steps of one request.
type budget struct {
	ctx      context.Context
	perValue int
	left     int // for the request

	// For the current value.
	leftForValue int
	untilCheck   int
	deadline     time.Time
}

func newBudget(ctx context.Context, perValue int) *budget {
	return &budget{ctx: ctx, perValue: perValue, left: fullValues * perValue}
}

func (b *budget) startValue() {
	b.leftForValue, b.deadline = b.perValue, time.Now().Add(longestValidation)
}

// spend counts steps, and stops the validation if they are too many. Without a budget it does
// nothing: the work to prepare a schema has other limits, and is not always needed.
func (b *budget) spend(steps int) {
	if b == nil {
		return
	}
	b.left -= steps
	if b.leftForValue -= steps; b.leftForValue < 0 {
		stop("comparing the value with it takes more than %d steps", b.perValue)
	}
	if b.left < 0 {
		stop("comparing all values of the transaction takes more than %d steps", fullValues*b.perValue)
	}
	if b.untilCheck -= steps; b.untilCheck < 0 {
		b.untilCheck = stepsPerCheck
		if b.ctx.Err() != nil || time.Now().After(b.deadline) {
			panic(errBusy)
		}
	}
}

// keywordSteps returns a function that says how many steps the library takes for the keywords of s,
// without the schemas that s opens.
func keywordSteps(s *jsonschema.Schema) func(value any) int {
	names := len(s.Required) + len(s.Dependencies) + len(s.DependentRequired) + len(s.DependentSchemas)
	for _, required := range s.DependentRequired {
		names += len(required)
	}
	for _, dependency := range s.Dependencies {
		required, _ := dependency.([]string)
		names += len(required)
	}
	boundDigits := 0
	for _, bound := range []*big.Rat{s.Minimum, s.Maximum, s.ExclusiveMinimum, s.ExclusiveMaximum, s.MultipleOf} {
		if bound != nil {
			boundDigits += 1 + (bound.Num().BitLen()+bound.Denom().BitLen())/4
		}
	}
	hasFormat := s.Format != nil
	return func(value any) int {
		switch value := value.(type) {
		case map[string]any:
			return len(value)*stepsPerMember + names*stepsPerName
		case []any:
			return len(value) * stepsPerMember
		case string:
			if hasFormat {
				return len(value) * stepsPerByte
			}
			return len(value) / 8 // it is copied and counted
		case json.Number:
			if boundDigits > 0 {
				return stepsToCompare + (digitsOf(value)+boundDigits)*stepsPerDigit
			}
			return len(value)
		}
		return 0
	}
}

// digitsOf returns about how many digits a number has without an exponent.
func digitsOf(n json.Number) int {
	exponent := 0
	if i := strings.IndexAny(string(n), "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(string(n[i+1:])) // computable has checked it
	}
	return len(n) + max(exponent, -exponent)
}

// depthOf returns how deep objects and lists nest in a value.
func depthOf(value any) (depth int) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			depth = max(depth, 1+depthOf(item))
		}
	case map[string]any:
		for _, field := range value {
			depth = max(depth, 1+depthOf(field))
		}
	}
	return depth
}
