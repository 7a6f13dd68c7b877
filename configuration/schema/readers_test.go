package schema

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/fencekv/fencekv/fsm"
	doc "github.com/fencekv/fencekv/internal/text/document"
)

// readerView returns the tree app/ as a program gets it.
func readerView(state *fsm.State) map[string]any {
	var keys []doc.Key
	for e := range state.TreeEntries("app/") {
		keys = append(keys, doc.Key{Name: e.Key[len("app/"):], Data: e.Now.Data, ContentType: e.Now.ContentType, Kind: e.Now.Kind})
	}
	return doc.Arrange(keys).Map((*doc.Key).Plain)
}

// compilePlainly prepares a schema without any code of this package.
func compilePlainly(t *testing.T, text string) *jsonschema.Schema {
	var document any
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource(schemaURL, document); err != nil {
		t.Fatal(err)
	}
	return c.MustCompile(schemaURL)
}

// try applies op unless it is refused, and returns the keys of the violations.
func (g *growingTree) try(t *testing.T, op fsm.Op) string {
	violations, _ := g.check(t, op)
	if len(violations) == 0 {
		g.apply(t, op)
	}
	var keys []string
	for _, v := range violations {
		keys = append(keys, v.Key)
	}
	return strings.Join(keys, " ")
}

// If this fails, some order of writes stores a tree that programs get in a form that breaks its schema.
func TestReadersGetValidTree(t *testing.T) {
	applied := 0
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 1))
		var schemas []*jsonschema.Schema
		g := newGrowingTree(t, `true`)
		for _, key := range []string{"_schema/app/@tree", "_schema/*/@tree"}[:1+seed%2] {
			text := `{"$defs":{"x":{"required":["b"]}},"allOf":[` + randomSchema(r, 3) + `]}`
			g.apply(t, &fsm.Put{Key: key, Value: []byte(text)})
			schemas = append(schemas, compilePlainly(t, text))
		}
		for range 100 {
			op := randomWrite(r, g.state)()
			if other := randomWrite(r, g.state)(); r.IntN(3) == 0 && fsm.Scope(other) != fsm.Scope(op) {
				op = txnWith(op, other)
			}
			if g.try(t, op) != "" {
				continue
			}
			applied++
			view := readerView(g.state)
			for _, schema := range schemas {
				if err := schema.Validate(view); err != nil && len(view) > 0 {
					t.Fatalf("seed %d: after %+v, programs get %v: %v", seed, op, view, err)
				}
			}
		}
	}
	if applied < 2000 {
		t.Errorf("only %d writes were applied, which tests too little", applied)
	}
}

// If this fails, a value above other keys gets past the schema, or keys that are older than their schema hold up
// other writes.
func TestValueAboveKeys(t *testing.T) {
	const (
		schemaKey = "_schema/app/@tree"
		rules     = `{"properties":{"db":{"type":"object"},"version":{"type":"string"}},"additionalProperties":{"type":"integer"}}`
	)
	put := func(key, value string) fsm.Op { return &fsm.Put{Key: key, Value: []byte(value)} }
	schema := func() fsm.Op { return put(schemaKey, rules) }
	above := func() fsm.Op { return put("app/db", `{"host":"db1"}`) }
	aboveAsJSON := func() fsm.Op { return &fsm.Put{Key: "app/db", Value: []byte(`{"host":"db1"}`), ContentType: typeJSON} }
	below := func() fsm.Op { return put("app/db/pool/size", "1") }
	for name, test := range map[string]struct {
		stored  []fsm.Op // without a check
		write   fsm.Op
		refused string
	}{
		"the value comes last":         {[]fsm.Op{schema(), below()}, above(), "app/db/pool/"},
		"the schema comes last":        {[]fsm.Op{below(), aboveAsJSON()}, schema(), "app/db/pool/"},
		"the value replaces the keys":  {[]fsm.Op{schema(), below()}, txnWith(above(), &fsm.Delete{Key: "app/db/pool/size"}), ""},
		"a write beside a broken pair": {[]fsm.Op{schema(), below(), aboveAsJSON()}, txnWith(put("app/n", "1")), ""},
		"a broken pair is mended":      {[]fsm.Op{schema(), below(), aboveAsJSON()}, &fsm.Delete{Key: "app/db"}, ""},
		"a new schema over that pair":  {[]fsm.Op{schema(), below(), aboveAsJSON()}, put(schemaKey, rules+"\n"), ""},
		"a schema over an older type":  {[]fsm.Op{put("app/version", "2")}, schema(), ""},
		"a write beside an older type": {[]fsm.Op{put("app/version", "2"), schema()}, txnWith(put("app/n", "1")), ""},
		"a value beside an older type": {[]fsm.Op{put("app/version", "2"), schema(), below()}, txnWith(above()), "app/db/pool/"},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGrowingTree(t, `true`)
			for _, op := range test.stored {
				g.apply(t, op)
			}
			if got := g.try(t, test.write); got != test.refused {
				t.Errorf("the violations are at %q, want %q. Programs get %v", got, test.refused, readerView(g.state))
			}
		})
	}
}
