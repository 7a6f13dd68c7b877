package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const limitsSchema = `{"type":"object","required":["rps"],"additionalProperties":false,
	"properties":{"rps":{"type":"integer","maximum":1000},"hosts":{"type":"array","items":{"type":"string"}}}}`

// If this fails, a value is written that breaks its schema, or the answer does not say where.
// Answers end up in logs, so they must not repeat the value.
func TestSchema(t *testing.T) {
	s := newSite(t)
	put := func(key, value string, headers ...string) *answer {
		return s.do("PUT", "/v1/kv/"+key, value, headers...)
	}
	put("app/limits", `{"rps":"many"}`).is(201, wire.Applied) // before there was a schema
	put("_schema/app/limits", limitsSchema).is(201, wire.Applied)
	put("_schema/app", `{"type":["string","number"],"maxLength":8}`).is(201, wire.Applied)
	for _, test := range []struct {
		key, value, kind string
		violations       []wire.Violation
	}{
		{key: "app/limits", value: `{"rps":100}`},
		{key: "app/limits/eu", value: `{"rps":100,"hosts":["a"]}`},
		{"app/limits", `{"rps":5000}`, "", []wire.Violation{{At: "/rps", Rule: "/properties/rps/maximum"}}},
		{"app/limits/eu", `{"hosts":[1],"secret/x":2}`, "", []wire.Violation{
			{At: "", Rule: "/required"}, {At: "", Rule: "/additionalProperties"}, {At: "/hosts/0", Rule: "/properties/hosts/items/type"},
		}},
		{"app/limits", `{"rps":`, "", []wire.Violation{{At: "", Rule: "/type"}}},
		{"app/limits", `100`, "", []wire.Violation{{At: "", Rule: "/type"}}},
		{"app/limits", "\xff", "", nil},
		{key: "app/name", value: "web"},
		{key: "app/port", value: "8080"},
		{key: "app/port", value: `"8080"`},
		{"app/name", "much too long", "", []wire.Violation{{At: "", Rule: "/maxLength"}}},
		{"app/name", "web", wire.TypeJSON, nil},
		{key: "app/limitsx", value: "web"},
		{key: "other", value: "anything at all"},
		{key: "_points/x/y", value: "anything at all"},
	} {
		var headers []string
		if test.kind != "" {
			headers = append(headers, "Content-Type: "+test.kind)
		}
		a := put(test.key, test.value, headers...)
		if a.status/100 == 2 {
			if test.violations != nil {
				t.Errorf("%s = %q is taken", test.key, test.value)
			}
			continue
		}
		p := decode[wire.Problem](a.is(422, wire.NotApplied))
		explained := func(got, want wire.Violation) bool {
			return got.At == want.At && got.Rule == want.Rule && got.Message != ""
		}
		slices.SortFunc(p.Violations, func(a, b wire.Violation) int { return strings.Compare(a.At+a.Rule, b.At+b.Rule) })
		slices.SortFunc(test.violations, func(a, b wire.Violation) int { return strings.Compare(a.At+a.Rule, b.At+b.Rule) })
		if p.Code != wire.CodeSchemaViolation || p.Key != test.key || !strings.HasPrefix(p.Schema, "_schema/app") || p.SchemaRevision == 0 || !slices.EqualFunc(p.Violations, test.violations, explained) {
			t.Errorf("%s = %q: %+v, violations %+v", test.key, test.value, p, p.Violations)
		}
		if strings.Contains(a.body, "5000") || strings.Contains(a.body, "much too") || strings.Contains(a.body, "secret") {
			t.Errorf("the answer repeats the value: %s", a.body)
		}
	}
	txn := `{"resource":"app/","ops":[{"op":"delete","key":"app/name"},{"op":"put","key":"app/limits","value":"{}"}]}`
	p := decode[wire.Problem](s.do("POST", "/v1/txn", txn).is(422, wire.NotApplied))
	if p.FailedOp == nil || *p.FailedOp != 1 || p.Key != "app/limits" || p.Resource != "app/" {
		t.Errorf("%+v", p)
	}
	s.do("DELETE", "/v1/kv/_schema/app/limits", "").is(200, wire.Applied)
	put("app/limits", "8").is(200, wire.Applied)
	s.do("DELETE", "/v1/kv/_schema/app", "").is(200, wire.Applied)
	put("app/limits", `{"anything":"at all"}`).is(200, wire.Applied)
}

// If this fails, a broken schema is stored, and nobody can write the keys under it.
func TestSchemaInvalid(t *testing.T) {
	s := newSite(t)
	for _, text := range []string{
		``, `{`, `7`, `{"type":"nonsense"}`, `{"$ref":"http://example.com/x"}`, `{"$ref":"file:///etc/passwd"}`, `{"pattern":"("}`, `{"$schema":"http://example.com/meta"}`,
	} {
		p := decode[wire.Problem](s.do("PUT", "/v1/kv/_schema/app", text).is(422, wire.NotApplied))
		if p.Code != wire.CodeSchemaInvalid {
			t.Errorf("%q: %+v", text, p)
		}
	}
	for _, text := range []string{`{}`, `true`, limitsSchema, `{"$defs":{"a":{"type":"string"}},"$ref":"#/$defs/a"}`, `{"$schema":"http://json-schema.org/draft-07/schema#"}`} {
		if a := s.do("PUT", "/v1/kv/_schema/app", text); a.status/100 != 2 {
			t.Errorf("%q: %s", text, a.body)
		}
	}
}

// If this fails, a value is written that breaks a schema which changed at that moment, or a valid
// value is refused.
func TestSchemaChanges(t *testing.T) {
	s := newSite(t)
	put := func(schema string) func() {
		return func() {
			s.node.do(t, &fsm.Put{Key: "_schema/app", Value: []byte(schema)})
		}
	}
	s.node.beforeNext(put(`{"type":"number"}`))
	p := decode[wire.Problem](s.do("PUT", "/v1/kv/app/a", "text").is(422, wire.NotApplied))
	if p.Code != wire.CodeSchemaViolation {
		t.Errorf("%+v", p)
	}
	s.node.beforeNext(put(`{"type":"string"}`))
	s.do("PUT", "/v1/kv/app/a", "8").is(201, wire.Applied)
	// If the schema changes again and again, the caller can send the request again later.
	for i := range 10 {
		s.node.beforeNext(put(fmt.Sprintf(`{"maxLength":%d}`, 100+i)))
	}
	p = decode[wire.Problem](s.do("PUT", "/v1/kv/app/a", "x", "Idempotency-Key: again").is(503, wire.Refused))
	if p.Code != wire.CodeSchemaChanged || p.Outcome != wire.NotApplied {
		t.Errorf("%+v", p)
	}
	s.node.pending = nil
	s.do("PUT", "/v1/kv/app/a", "x", "Idempotency-Key: again").is(200, wire.Applied)
	// A request that took effect gets the same answer again, whatever the schema is now.
	put(`{"type":"number"}`)()
	s.do("PUT", "/v1/kv/app/a", "x", "Idempotency-Key: again").is(200, wire.Replayed)
}

// A node asks the leader for the latest schema before it refuses a value. If this fails, the write
// hangs when there is no leader.
func TestSchemaWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.do("PUT", "/v1/kv/_schema/app", `{"type":"object"}`).is(201, wire.Applied)
		s.node.away = true
		s.do("PUT", "/v1/kv/app", "text").is(503, wire.NotApplied).fails(wire.CodeNotReady)
		s.do("PUT", "/v1/kv/app", "{}").is(201, wire.Applied)
	})
}
