package schema

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

func listOf(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }

// If this fails, a busy node refuses a valid value with 422, and its caller gives up.
func TestValidOnBusyNode(t *testing.T) {
	state := stateWith(t, map[string]string{"app": `{"items":{"type":"integer","minimum":0}}`})
	put := &fsm.Put{Key: "app", Value: []byte(listOf("7", 60_000))}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	busy, stop := context.WithTimeout(t.Context(), time.Second)
	var load sync.WaitGroup
	for range 12 {
		load.Go(func() {
			for busy.Err() == nil {
				continue
			}
		})
	}
	err := NewChecker().check(t.Context(), state, put)
	stop()
	load.Wait()
	if refusal, refused := errors.AsType[*Error](err); refused && refusal.Reason != Busy {
		t.Error(err)
	}
}

// If this fails, a value near the limit is valid on one try and refused on the next.
func TestSameStepsEachTime(t *testing.T) {
	state := stateWith(t, map[string]string{"app": `{"not":{"properties":{"a":false,"b":{"items":{"pattern":"x+y"}}},"additionalProperties":false}}`})
	put := &fsm.Put{Key: "app", Value: []byte(`{"a":1,"c":2,"b":` + listOf(`"xxxy"`, 20) + `}`)}
	checker, counts := NewChecker(), map[int]bool{}
	for range 50 { // the first ones also prepare the schema
		work := newBudget(t.Context(), maxSteps)
		if refusal := checker.checkPut(work, state, put); refusal != nil {
			t.Fatal(refusal)
		}
		counts[maxSteps-work.leftForValue] = true
	}
	if len(counts) != 1 {
		t.Errorf("numbers of steps: %v", counts)
	}
}

// If this fails, one transaction can keep a processor busy thousands of times as long as one value.
func TestBudgetOfTransaction(t *testing.T) {
	state := stateWith(t, map[string]string{"app": `{"items":{"type":"integer"}}`})
	checker, txn := NewChecker(), &fsm.Txn{}
	checker.maxSteps = 10_000
	for i := range 100 {
		txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprint("app/", i), Value: []byte(listOf("7", 200))})
		if err := checker.check(t.Context(), state, txn); i < fullValues && err != nil {
			t.Fatalf("%d values: %v", i+1, err)
		}
	}
	if err := checker.check(t.Context(), state, txn); err == nil || !strings.Contains(err.Error(), "all values of the transaction") {
		t.Errorf("100 values: %v", err)
	}
}

// If this fails, a value counts as invalid because its caller hung up, or the work continues without one.
func TestCancelledValidation(t *testing.T) {
	state := stateWith(t, map[string]string{"app": `{"type":"string"}`})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := newValidators().use(t.Context(), func(v *validator) error {
		return v.validate(state.Schema("app"), "text", newBudget(ctx, maxSteps))
	})
	if !errors.Is(err, errBusy) {
		t.Errorf("got %v", err)
	}
}

// costly has, for each kind of work, a schema and a value that need too much of it.
func costly() map[string][2]string {
	often := func(schema string) string { // 8,192 times for each item
		text := `{"items":{"$ref":"#/$defs/d0"},"$defs":{`
		for i := range 13 {
			text += fmt.Sprintf(`"d%d":{"allOf":[{"$ref":"#/$defs/d%d"},{"$ref":"#/$defs/d%[2]d"}]},`, i, i+1)
		}
		return text + `"d13":` + schema + `}}`
	}
	var chain, names, object strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&chain, `"c%d":{"$ref":"#/$defs/c%d"},`, i, i+1)
		fmt.Fprintf(&names, `"n%d",`, i)
		fmt.Fprintf(&object, `"n%d":0,`, i)
	}
	text, wide := listOf(`"`+strings.Repeat("é", 50_000)+`"`, 2), listOf("{"+object.String()+`"z":0}`, 5)
	return map[string][2]string{
		"references":  {often(`true`), listOf("1", 1000)},
		"wrong types": {`{"items":{"anyOf":[` + strings.Repeat(`{"type":"null"},false,`, 1000) + `true]}}`, listOf("1", 50_000)},
		"chain":       {`{"items":{"$ref":"#/$defs/c0"},"$defs":{` + chain.String() + `"c2000":true}}`, listOf("1", 50_000)},
		"depth":       {`{"items":{"$ref":"#"},"type":"array"}`, strings.Repeat("[", 5000) + listOf("1", 50_000) + strings.Repeat("]", 5000)},
		"required":    {often(`{"required":[` + names.String() + `"z"]}`), listOf("{}", 100)},
		"unevaluated": {often(`{"unevaluatedProperties":true}`), wide},
		"fields":      {often(`{"patternProperties":{"^x":true}}`), wide},
		"numbers":     {often(`{"multipleOf":7e-999}`), listOf(strings.Repeat("7", 999)+"e999", 100)},
		"length":      {often(`{"minLength":1}`), text},
		"constant":    {often(`{"not":{"const":"a"}}`), text},
		"pattern":     {`{"items":{"pattern":"` + strings.Repeat("(é?){500}", 10) + `x"}}`, text},
		"format":      {`{"$schema":"http://json-schema.org/draft-07/schema#",` + often(`{"format":"uri"}`)[1:], text},
	}
}

// If this fails, a kind of work is not counted, and a schema can keep a processor busy with it.
func TestEachKindOfWorkCounts(t *testing.T) {
	for name, test := range costly() {
		checker := NewChecker() // it caches schemas by key and revision, which are the same in each case
		checker.maxSteps = maxSteps / 100
		err := checker.check(t.Context(), stateWith(t, map[string]string{"app": test[0]}), &fsm.Put{Key: "app", Value: []byte(test[1])})
		if err == nil || !strings.Contains(err.Error(), "steps") {
			t.Errorf("%s: %.200v", name, err)
		}
	}
}

// BenchmarkBudget shows how long maxSteps take for each kind of work.
func BenchmarkBudget(b *testing.B) {
	for name, test := range costly() {
		b.Run(name, func(b *testing.B) {
			state, checker := stateWith(b, map[string]string{"app": test[0]}), NewChecker()
			for b.Loop() {
				if checker.check(b.Context(), state, &fsm.Put{Key: "app", Value: []byte(test[1])}) == nil {
					b.Fatal("the value is accepted")
				}
			}
		})
	}
}

// If this fails, a pattern accepts other texts than package regexp does.
func TestPatternLikeRegexp(t *testing.T) {
	pieces := []string{"a", "b", "É", ".", `\n`, "[^a]", `\w`, "(a|b)", "(a*b?)", "()", "*", "+", "?", "{2}", "{0,2}", "|", "^", "$", `\b`, `\B`, "(?i)", "(?m)", "(?s)", `[^\x00-\x{10FFFF}]`}
	seed.Check(t, func(t *rapid.T) {
		for range 20 {
			text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 6).Draw(t, "pattern"), "")
			want, wantErr := regexp.Compile(text)
			got, err := new(validator).compilePattern(text)
			if (err == nil) != (wantErr == nil) {
				t.Fatalf("%q: error %v, want %v", text, err, wantErr)
			}
			for i := 0; i < 5 && err == nil; i++ {
				value := rapid.StringOfN(rapid.RuneFrom([]rune("aabAé \n")), 0, 4, -1).Draw(t, "text")
				if got.MatchString(value) != want.MatchString(value) {
					t.Fatalf("%q matches %q: %v", text, value, got.MatchString(value))
				}
			}
		}
	})
}

// If this fails, the hooks change which values are valid, or what a refusal says.
func TestHooksKeepMeaning(t *testing.T) {
	rules := []string{
		`true`, `false`, `{"type":"integer"}`, `{"type":["null","boolean","number"]}`, `{"type":["string","array"]}`, `{"type":"object"}`,
		`{"properties":{"a":{"type":"integer"},"b":false}}`, `{"patternProperties":{"^a":{"type":"string"}},"additionalProperties":false}`,
		`{"properties":{"a":true},"additionalProperties":{"type":"null"}}`, `{"additionalProperties":true}`, `{"items":true}`,
	}
	values := []string{
		`null`, `true`, `"a"`, `[]`, `[1]`, `0.0`, `-1`, `1.0`, `1.5`, `15e-1`, `10E-1`, `1.5e1`,
		`{}`, `{"a":1}`, `{"a":"x","ab":1}`, `{"b":null}`, `{"a":1,"c":2}`,
	}
	for _, form := range []string{`%s`, `{"not":%s}`, `{"allOf":[%s],"unevaluatedProperties":false,"unevaluatedItems":false}`, `{"propertyNames":%s}`} {
		for _, rule := range rules {
			text := fmt.Sprintf(form, rule)
			hooked, err := new(validator).prepare([]byte(text))
			document, _ := jsonschema.UnmarshalJSON(strings.NewReader(text))
			c := jsonschema.NewCompiler()
			if err = errors.Join(err, c.AddResource(schemaURL, document)); err != nil {
				t.Fatal(err)
			}
			plain := c.MustCompile(schemaURL)
			for _, value := range values {
				broken := func(s *jsonschema.Schema) map[Violation]bool {
					all := map[Violation]bool{}
					v, _ := jsonschema.UnmarshalJSON(strings.NewReader(value))
					if invalid, ok := errors.AsType[*jsonschema.ValidationError](s.Validate(v)); ok {
						for _, one := range violations(nil, invalid) {
							all[one] = true
						}
					}
					return all
				}
				if diff := cmp.Diff(broken(plain), broken(hooked.Schema)); diff != "" {
					t.Errorf("%s with %s (-library +hooks):\n%s", text, value, diff)
				}
			}
		}
	}
}
