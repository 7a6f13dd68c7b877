package schema

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// stateWith returns a state with schemas that nobody checked. They have the keys of the map.
func stateWith(t testing.TB, schemas map[string]string) *fsm.State {
	t.Helper()
	state, index := fsm.New(), uint64(0)
	for key, schema := range schemas {
		var d fsm.Decision
		index++
		put := fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: fsm.SchemaPrefix + key, Value: []byte(schema)})
		if state, d = state.Apply(fsm.Position{Index: index, Term: 1}, put); d.Outcome != fsm.OutcomeApplied {
			t.Fatalf("%s: %+v", key, d)
		}
	}
	return state
}

// doubling returns a schema of thirty definitions. Each refers to the next by form, which
// has it twice as %[1]s, so the last one is opened a billion times.
func doubling(form string) string {
	var b strings.Builder
	b.WriteString(`{"$ref":"#/$defs/d0","$defs":{`)
	for i := range 30 {
		next := fmt.Sprintf(`{"$ref":"#/$defs/d%d"}`, i+1)
		fmt.Fprintf(&b, `"d%d":%s,`, i, fmt.Sprintf(form, next))
	}
	return b.String() + `"d30":{"type":"string"}}}`
}

// If this fails, anybody who can write a schema can keep a core of each node busy for weeks, or
// crash the node.
func TestCostlySchemaRefused(t *testing.T) {
	checker := NewChecker()
	for name, test := range map[string]struct{ schema, reason string }{
		"allOf":            {doubling(`{"allOf":[%[1]s,%[1]s]}`), "open more than 100000"},
		"anyOf":            {doubling(`{"anyOf":[%[1]s,%[1]s]}`), "open more than 100000"},
		"oneOf":            {doubling(`{"oneOf":[%[1]s,%[1]s]}`), "open more than 100000"},
		"if and then":      {doubling(`{"if":%[1]s,"then":%[1]s}`), "open more than 100000"},
		"not and else":     {doubling(`{"not":%[1]s,"if":{"type":"null"},"else":%[1]s}`), "open more than 100000"},
		"dependentSchemas": {doubling(`{"dependentSchemas":{"a":%[1]s,"b":%[1]s}}`), "open more than 100000"},
		"dependencies":     {strings.Replace(doubling(`{"dependencies":{"a":%[1]s,"b":%[1]s}}`), `{`, `{"$schema":"http://json-schema.org/draft-07/schema#",`, 1), "open more than 100000"},
		"inside a value":   {`{"items":` + strings.Replace(doubling(`{"allOf":[%[1]s,%[1]s]}`), "#/", "#/items/", -1) + `}`, "open more than 100000"},
		"endless":          {`{"$ref":"#/$defs/a","$defs":{"a":{"anyOf":[{"type":"string"},{"$ref":"#/$defs/a"}]}}}`, "refers to itself"},
		"$dynamicRef":      {`{"$dynamicAnchor":"x","items":{"$dynamicRef":"#x"}}`, "use $ref"},
		"$recursiveRef":    {`{"$schema":"https://json-schema.org/draft/2019-09/schema","items":{"$recursiveRef":"#"}}`, "use $ref"},
		"deep":             {strings.Repeat(`{"not":`, 100) + "true" + strings.Repeat("}", 100), "deeper than 64"},
		"many parts":       {`{"allOf":[true` + strings.Repeat(",true", 10_000) + `]}`, "more than 5000 parts"},
		"long patterns":    {`{"pattern":"` + strings.Repeat("(a{1000})", 400) + `"}`, "more than 5000 parts"},
		"huge number":      {`{"multipleOf":1e-1000001}`, "digits"},
	} {
		err := checker.check(t.Context(), fsm.New(), &fsm.Put{Key: "_schema/app", Value: []byte(test.schema)})
		if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Reason != Unusable || !strings.Contains(refusal.Detail, test.reason) {
			t.Errorf("%s: got %v, want a refusal with %q", name, err, test.reason)
		}
	}
	for name, schema := range map[string]string{
		"a tree":     `{"type":["object","string"],"properties":{"left":{"$ref":"#"},"right":{"$ref":"#"}},"allOf":[{"properties":{"left":{"$ref":"#"}}}]}`,
		"a list":     `{"$ref":"#/$defs/a","$defs":{"a":{"anyOf":[{"type":"string"},{"items":{"$ref":"#/$defs/a"}}]}}}`,
		"many names": `{"properties":{"a":true` + strings.Repeat(`,"b":{"$ref":"#/$defs/a"}`, 500) + `},"$defs":{"a":{"pattern":"^[a-z]([-a-z0-9]{0,61}[a-z0-9])?$"}}}`,
	} {
		if err := checker.check(t.Context(), fsm.New(), &fsm.Put{Key: "_schema/app", Value: []byte(schema)}); err != nil {
			t.Errorf("%s is refused: %v", name, err)
		}
		put := &fsm.Put{Key: "app", Value: []byte(`"text"`)}
		if err := checker.check(t.Context(), stateWith(t, map[string]string{"app": schema}), put); err != nil {
			t.Errorf("a text is refused by %s: %v", name, err)
		}
	}
}

// The time to check a value can depend on the value, and a restore brings schemas that were
// never checked. If this fails, a few such writes keep the node busy, and nobody can write a value
// that has a schema.
func TestCostlyValueRefused(t *testing.T) {
	state := stateWith(t, map[string]string{
		"backup":  doubling(`{"allOf":[%[1]s,%[1]s]}`),
		"broken":  `{"type":"nonsense"}`,
		"nested":  `{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`,
		"not":     `{"not":{"anyOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}}`,
		"pattern": `{"pattern":"` + strings.Repeat("(a?){500}", 10) + `$"}`,
		"number":  `{"type":"number","minimum":0}`,
		"good":    `{"type":"string"}`,
	})
	checker := NewChecker()
	lists := strings.Repeat("[", 60) + strings.Repeat("]", 60)
	var writes sync.WaitGroup
	for key, test := range map[string]struct{ value, reason string }{
		"backup":  {"text", "open more than 100000"},
		"broken":  {"text", "is not usable"},
		"nested":  {lists, "takes more than 1000000 steps"},
		"not":     {lists, "takes more than 1000000 steps"},
		"pattern": {strings.Repeat("a", 200_000) + "b", "takes more than 1000000 steps"},
	} {
		writes.Go(func() {
			refusal := &Error{Reason: Busy}
			for refusal != nil && refusal.Reason == Busy { // with the others
				refusal = checker.checkPut(newBudget(t.Context(), 1_000_000), state, &fsm.Put{Key: key, Value: []byte(test.value)})
			}
			if refusal == nil || refusal.Reason != Unusable || refusal.Schema != "_schema/"+key || !strings.Contains(refusal.Detail, test.reason) {
				t.Errorf("%s: got %+v, want a refusal with %q", key, refusal, test.reason)
			}
		})
	}
	writes.Wait()
	number := &fsm.Put{Key: "number", Value: []byte("1e1000001"), ContentType: typeJSON}
	if refusal := checker.checkPut(newBudget(t.Context(), 1_000_000), state, number); refusal == nil || refusal.Reason != Violated {
		t.Errorf("a huge number: got %+v, want a violation", refusal)
	}
	if refusal := checker.checkPut(newBudget(t.Context(), 1_000_000), state, &fsm.Put{Key: "good", Value: []byte("text")}); refusal != nil {
		t.Errorf("a good value is refused: %v", refusal)
	}
}
