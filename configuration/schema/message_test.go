package schema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, people must read the schema to understand a refusal, or find their secret in a log.
func TestMessages(t *testing.T) {
	const draft7 = `"$schema":"http://json-schema.org/draft-07/schema#",`
	for _, test := range []struct{ rules, value, want string }{
		{`"maximum":1000`, `4711`, "k is above the maximum of 1000"},
		{`"properties":{"rps":{"maximum":0.25}}`, `{"rps":4711}`, "k/rps is above the maximum of 0.25"},
		{`"minimum":1e4`, `4711`, "k is below the minimum of 10000"},
		{`"exclusiveMaximum":5`, `4711`, "k must be below 5"},
		{`"exclusiveMinimum":5000`, `4711`, "k must be above 5000"},
		{`"multipleOf":2`, `4711`, "k must be a multiple of 2"},
		{`"maxLength":1`, `"4711"`, "k is longer than 1 character"},
		{`"minLength":8`, `"4711"`, "k is shorter than 8 characters"},
		{`"maxItems":1`, `[4711,1]`, "k has more than 1 item"},
		{`"minItems":2`, `[4711]`, "k needs at least 2 items"},
		{`"maxProperties":0`, `{"4711":1}`, "k has more than 0 fields"},
		{`"minProperties":2`, `{"4711":1}`, "k needs at least 2 fields"},
		{`"contains":{"const":1}`, `[4711]`, "k needs at least 1 matching item"},
		{`"contains":{"const":1},"minContains":2`, `[1,4711]`, "k needs at least 2 matching items"},
		{`"contains":{},"maxContains":1`, `[1,4711]`, "k has more than 1 matching item"},
		{`"type":"string"`, `4711`, "k must be of type string"},
		{`"enum":["a",1]`, `4711`, `k must be one of "a", 1`},
		{`"const":true`, `4711`, "k must be true"},
		{`"const":"` + strings.Repeat("a", 999) + `"`, `4711`, `k must be "` + strings.Repeat("a", 191) + " …"},
		{`"pattern":"^a+$"`, `"4711"`, "k does not match the pattern ^a+$"},
		{draft7 + `"format":"ipv4"`, `"4711"`, "k is not a valid ipv4"},
		{`"required":["a"]`, `{"4711":1}`, `k is missing "a"`},
		{`"dependentRequired":{"a":["b"]}`, `{"a":4711}`, `k is missing "b", which "a" needs`},
		{`"additionalProperties":false`, `{"4711":1}`, "k has a field that the schema does not allow"},
		{`"propertyNames":{"maxLength":1}`, `{"4711":1}`, "k has a field that the schema does not allow"},
		{`"properties":{"a":{"propertyNames":false}},"allOf":[{"properties":{"b":{}}}],"unevaluatedProperties":{}`, `{"a":{"4711":1},"c":1}`, "k/a has a field that the schema does not allow"},
		{`"uniqueItems":true`, `[4711,4711]`, "k has the same item twice"},
		{`"anyOf":[{"const":1},{"const":2}]`, `4711`, "k matches none of the alternatives"},
		{`"oneOf":[{},{}]`, `4711`, "k must match exactly one of the alternatives"},
		{`"additionalProperties":{"const":1}`, `{"` + strings.Repeat("a", 999) + `":2}`, "k/" + strings.Repeat("a", 199) + " … must be 1"},
		{`"not":{}`, `4711`, "k is not allowed"},
	} {
		state := stateWith(t, map[string]string{"k": "{" + test.rules + "}"})
		refusal := NewChecker().checkPut(newBudget(t.Context(), maxSteps), state, &fsm.Put{Key: "k", Value: []byte(test.value), ContentType: typeJSON})
		if refusal == nil || refusal.Detail != test.want {
			t.Errorf("%s: got %v, want %s", test.rules, refusal, test.want)
		} else if all := fmt.Sprint(*refusal); strings.Contains(all, "4711") {
			t.Errorf("%s: the refusal shows the value: %s", test.rules, all)
		}
	}
}

// If this fails, the author of a malformed schema can't see what is wrong, or which draft was assumed.
func TestMalformedSchemaMessage(t *testing.T) {
	put := &fsm.Put{Key: "_schema/k", Value: []byte(`{"properties":{"a":{"items":[{}]}}}`)}
	refusal := NewChecker().checkPut(newBudget(t.Context(), maxSteps), stateWith(t, nil), put)
	if refusal == nil || strings.Contains(refusal.Detail, "\n") ||
		!strings.Contains(refusal.Detail, "draft/2020-12/schema: at '/properties/a/items': ") {
		t.Errorf("got %v", refusal)
	}
}
