package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// maxMessageBytes limits a message, which may quote a long enum or pattern.
const maxMessageBytes = 200

// message completes a sentence that begins with the name of the refused value. It quotes only the
// schema. The library's own messages quote the value, which may be a secret.
func message(broken jsonschema.ErrorKind) string {
	text := boundMessage(broken)
	if text == "" {
		text = shapeMessage(broken)
	}
	return shorten(text)
}

// notJSON is like message for a value that can't be read as JSON.
func notJSON(value []byte) string {
	if why := textfile.WhyNotJSON(value); why != "" {
		return "is not JSON: " + why
	}
	return fmt.Sprintf("has a number with more than %d digits", maxDigits)
}

// whyText returns a sentence to add to a refusal if the value begins like JSON, but was checked as text.
func whyText(value []byte) string {
	if start := bytes.TrimSpace(value); len(start) == 0 || start[0] != '{' && start[0] != '[' || json.Valid(value) {
		return ""
	}
	return ". It counts as text, because it " + notJSON(value)
}

// shorten keeps a refusal small, whatever is in the schema or the names of fields.
func shorten(text string) string {
	if len(text) > maxMessageBytes {
		text = strings.ToValidUTF8(text[:maxMessageBytes], "") + " …"
	}
	return text
}

func boundMessage(broken jsonschema.ErrorKind) string {
	switch k := broken.(type) {
	case *kind.Maximum:
		return "is above the maximum of " + decimal(k.Want)
	case *kind.Minimum:
		return "is below the minimum of " + decimal(k.Want)
	case *kind.ExclusiveMaximum:
		return "must be below " + decimal(k.Want)
	case *kind.ExclusiveMinimum:
		return "must be above " + decimal(k.Want)
	case *kind.MultipleOf:
		return "must be a multiple of " + decimal(k.Want)
	case *kind.MaxLength:
		return "is longer than " + count(k.Want, "character")
	case *kind.MinLength:
		return "is shorter than " + count(k.Want, "character")
	case *kind.MaxItems:
		return "has more than " + count(k.Want, "item")
	case *kind.MinItems:
		return "needs at least " + count(k.Want, "item")
	case *kind.MaxProperties:
		return "has more than " + count(k.Want, "field")
	case *kind.MinProperties:
		return "needs at least " + count(k.Want, "field")
	case *kind.MaxContains:
		return "has more than " + count(k.Want, "matching item")
	case *kind.MinContains:
		return "needs at least " + count(k.Want, "matching item")
	}
	return ""
}

func shapeMessage(broken jsonschema.ErrorKind) string {
	switch k := broken.(type) {
	case *kind.Type:
		return "must be of type " + strings.Join(k.Want, " or ")
	case *kind.Enum:
		return "must be one of " + literals(k.Want...)
	case *kind.Const:
		return "must be " + literals(k.Want)
	case *kind.Pattern:
		return "does not match the pattern " + k.Want
	case *kind.Format:
		return "is not a valid " + k.Want
	case *kind.Required:
		return "is missing " + literals(k.Missing...)
	case *kind.DependentRequired:
		return fmt.Sprintf("is missing %s, which %q needs", literals(k.Missing...), k.Prop)
	case *kind.Dependency:
		return fmt.Sprintf("is missing %s, which %q needs", literals(k.Missing...), k.Prop)
	case *kind.AdditionalProperties, *kind.PropertyNames:
		return "has a field that the schema does not allow"
	case *kind.AdditionalItems:
		return "has more items than the schema allows"
	case *kind.UniqueItems:
		return "has the same item twice"
	case *kind.Contains:
		return "needs at least 1 matching item"
	case *kind.AnyOf:
		return "matches none of the alternatives"
	case *kind.OneOf:
		return "must match exactly one of the alternatives"
	}
	return "is not allowed"
}

// isChoice reports whether a rule is reported instead of its causes. They would mislead: the value
// need not match each alternative, and a rule for the names of fields is not one for the value.
func isChoice(broken jsonschema.ErrorKind) bool {
	switch broken.(type) {
	case *kind.AnyOf, *kind.OneOf, *kind.Contains, *kind.MinContains, *kind.PropertyNames:
		return true
	}
	return false
}

func decimal(n *big.Rat) string {
	digits, _ := n.FloatPrec() // exact, because n was written as a decimal
	return n.FloatString(digits)
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// literals lists values as JSON, until the list is too long for a message.
func literals[T any](values ...T) string {
	var list string
	for _, value := range values {
		text, _ := json.Marshal(value) // it was read from JSON
		if list += ", " + string(text); len(list) > maxMessageBytes {
			break
		}
	}
	return strings.TrimPrefix(list, ", ")
}
