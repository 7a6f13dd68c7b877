package schema

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
)

// growingTree is the tree app/ under a schema.
type growingTree struct {
	checker *Checker
	state   *fsm.State
	index   uint64
}

func newGrowingTree(t *testing.T, schema string) *growingTree {
	g := &growingTree{checker: NewChecker(), state: stateWith(t, map[string]string{"app/@tree": schema}), index: 9}
	for level := uint64(fsm.Level2); level <= fsm.Level5; level++ {
		g.apply(t, &fsm.Raise{Level: level})
	}
	return g
}

// check returns the violations of op, and the steps that it took to find them.
func (g *growingTree) check(t *testing.T, op fsm.Op) (violations []Violation, steps int) {
	work := newBudget(t.Context(), maxSteps)
	for refusal := range g.checker.treeRefusals(work, g.state, op, g.state.TreesToCheck(op)) {
		if violations = refusal.Violations; len(violations) == 0 {
			t.Fatal(refusal)
		}
	}
	return violations, fullValues*maxSteps - work.left
}

func (g *growingTree) apply(t *testing.T, op fsm.Op) {
	g.index++
	command := fsm.NewCommand(fsm.Request{TreeSum: g.state.TreeSum(g.state.TreesToCheck(op))}, op)
	var d fsm.Decision
	if g.state, d = g.state.Apply(fsm.Position{Index: g.index, Term: 1}, command); d.Outcome != fsm.OutcomeApplied {
		t.Fatalf("%+v: %+v", op, d)
	}
}

func txnWith(ops ...fsm.Op) *fsm.Txn { return &fsm.Txn{Resource: "app/", Ops: ops} }

// If this fails, a batch under a tree schema takes time with the square of its lines.
func TestStepsOfWriteDontGrowWithTree(t *testing.T) {
	const schema = `{"required":["flags"],"properties":{"flags":{"required":["0"],"additionalProperties":{"$ref":"#/$defs/flag"}}},
		"$defs":{"flag":{"minProperties":1,"properties":{"share":{"type":"integer"}}}}}`
	g := newGrowingTree(t, schema)
	var early [3]int
	for i := range 200 {
		key := fmt.Sprintf("app/flags/%d/share", i)
		put := &fsm.Put{Key: key, Value: []byte("1")}
		var steps [3]int
		_, steps[0] = g.check(t, &fsm.Put{Key: key, Value: []byte("bad")})
		_, steps[1] = g.check(t, put)
		g.apply(t, put)
		_, steps[2] = g.check(t, &fsm.Delete{Key: key})
		if i == 1 {
			early = steps
		}
		if i > 1 && steps != early {
			t.Fatalf("with %d keys, a bad put, a good put and a delete take %v steps, and with one key %v", i, steps, early)
		}
	}
}

// randomSchema returns a schema for the names of randomWrite.
func randomSchema(r *rand.Rand, depth int) string {
	leaves := []string{`true`, `{"type":"integer","maximum":100}`, `{"type":"string"}`, `{"type":"object"}`, `{"$ref":"#/$defs/x"}`}
	if depth == 0 {
		return leaves[r.IntN(len(leaves))]
	}
	inner := func() string { return randomSchema(r, r.IntN(depth)) }
	var rules []string
	for _, rule := range []struct {
		percent int
		text    string
	}{
		{70, fmt.Sprintf(`"properties":{"a":%s,"b":%s}`, inner(), inner())},
		{50, `"additionalProperties":` + inner()},
		{15, fmt.Sprintf(`"patternProperties":{"c":%s}`, inner())},
		{40, `"required":` + []string{`["a"]`, `["a","b"]`, `["c"]`, `["a/b"]`}[r.IntN(4)]},
		{15, fmt.Sprintf(`"allOf":[%s]`, inner())},
		{10, `"propertyNames":{"maxLength":1}`},
		{3, `"maxProperties":2`},
		{3, `"minProperties":2`},
		{3, `"dependentRequired":{"a":["b"]}`},
		{3, `"dependentSchemas":{"a":{"required":["c"]}}`},
		{3, `"if":{"required":["a"]},"then":{"required":["b"]}`},
		{3, `"not":{"required":["b","c"]}`},
		{3, `"oneOf":[{"required":["a"]},{"required":["b"]}]`},
		{3, `"anyOf":[{"required":["a"]},{"required":["b"]}]`},
		{3, `"unevaluatedProperties":false`},
		{2, `"enum":[{"a":1},{"b":1}]`},
	} {
		if r.IntN(100) < rule.percent {
			rules = append(rules, rule.text)
		}
	}
	return "{" + strings.Join(rules, ",") + "}"
}

// randomWrite returns a function that makes the same put or delete each time, because a check changes a put.
func randomWrite(r *rand.Rand, state *fsm.State) func() fsm.Op {
	key, slashes := "app", r.IntN(4)
	for range slashes + 1 {
		key += "/" + string(rune('a'+r.IntN(3)))
	}
	for e := range state.TreeEntries(key) {
		if r.IntN(2) == 0 {
			return func() fsm.Op { return &fsm.Delete{Key: e.Key} }
		}
		break
	}
	put := fsm.Put{Key: key, Value: []byte([]string{"1", "1", "0144", "text", "{}", `{"a":1}`}[r.IntN(6)])}
	if slashes > 0 && r.IntN(15) == 0 {
		put.ValueKind = fmt.Sprint("string/", 1+r.IntN(slashes))
	}
	return func() fsm.Op { return new(put) }
}

// If this fails, a single write makes a tree invalid, is refused wrongly, or stores another kind than it should. A
// transaction is always compared with the whole tree.
func TestWriteIsCheckedLikeTransaction(t *testing.T) {
	var applied, refused int
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		schema := `{"$defs":{"x":{"required":["b"]}},"allOf":[` + randomSchema(r, 4) + `]}`
		g := newGrowingTree(t, schema)
		for range 150 {
			write := randomWrite(r, g.state)
			alone, inTxn := write(), write()
			got, _ := g.check(t, alone)
			want, _ := g.check(t, txnWith(inTxn))
			if diff := cmp.Diff(want, got) + cmp.Diff(inTxn, alone); diff != "" {
				t.Fatalf("seed %d, %+v under %s: %s", seed, alone, schema, diff)
			}
			if len(got) == 0 {
				applied++
				g.apply(t, alone)
				continue
			}
			refused++
			// Only several keys can start a section that requires several.
			other := randomWrite(r, g.state)()
			if both := txnWith(write(), other); fsm.Scope(other) != fsm.Scope(alone) {
				if violations, _ := g.check(t, both); len(violations) == 0 {
					g.apply(t, both)
				}
			}
		}
	}
	if applied < 1000 || refused < 1000 {
		t.Errorf("%d writes were applied and %d refused, which tests too little", applied, refused)
	}
}
