package schema

import (
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, two writes of 80 KB keep the checker busy for minutes, and nobody can write
// a value that has a schema.
func TestLongListsOfConstants(t *testing.T) {
	list := func(item string) string { return "[" + strings.Repeat(item+",", 16_000) + item + "]" }
	state := stateWith(t, map[string]string{
		"enum":   `{"items":{"enum":` + list("[1]") + `}}`,
		"unique": `{"uniqueItems":true}`,
	})
	checker := NewChecker()
	for key, item := range map[string]string{"enum": "[2]", "unique": "[1]"} {
		refused := make(chan *Error, 1)
		go func() {
			refused <- checker.checkPut(newBudget(t.Context(), maxSteps), state, &fsm.Put{Key: key, Value: []byte(list(item))})
		}()
		select {
		case refusal := <-refused:
			if refusal == nil {
				t.Errorf("%s: the value is accepted", key)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("%s: the check does not end", key)
		}
	}
}

// If this fails, a good value is refused because it is written in another way than the schema
// has it, or a wrong one is accepted.
func TestConstants(t *testing.T) {
	for _, test := range []struct {
		schema, value string
		rule          string // broken; empty for a good value
	}{
		{`{"const":100}`, `1e2`, ""},
		{`{"const":0.5}`, `5.00E-1`, ""},
		{`{"const":0}`, `-0.0`, ""},
		{`{"const":10}`, `-10`, "/const"},
		{`{"const":10}`, `1`, "/const"},
		{`{"const":"1"}`, `[1]`, "/const"},
		{`{"const":null}`, `null`, ""},
		{`{"const":{"a":1,"b":[true]}}`, `{"b":[true],"a":1.0}`, ""},
		{`{"const":[[],[]]}`, `[[[]]]`, "/const"},
		{`{"enum":["a","b"]}`, `"b"`, ""},
		{`{"enum":["a","b"]}`, `"c"`, "/enum"},
		{`{"enum":["a,b"]}`, `["a","b"]`, "/enum"},
		{`{"uniqueItems":true}`, `[1,"1",[1],true]`, ""},
		{`{"uniqueItems":true}`, `[1,2,1.0]`, "/uniqueItems"},
		{`{"uniqueItems":true}`, `"aa"`, ""},
		{`{"$schema":"http://json-schema.org/draft-07/schema#","not":{"const":1}}`, `2`, ""},
	} {
		state := stateWith(t, map[string]string{"app": test.schema})
		refusal := NewChecker().checkPut(newBudget(t.Context(), maxSteps), state, &fsm.Put{Key: "app", Value: []byte(test.value), ContentType: typeJSON})
		got := ""
		if refusal != nil && len(refusal.Violations) == 1 {
			got = refusal.Violations[0].Rule
		}
		if got != test.rule || (refusal == nil) != (test.rule == "") {
			t.Errorf("%s for %s: got %+v, want violation %q", test.value, test.schema, refusal, test.rule)
		}
	}
}
