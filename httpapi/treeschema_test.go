package httpapi_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// poolSchema wants a size, and exactly one of two other keys.
const poolSchema = `{"type":"object","required":["size"],"additionalProperties":false,
	"properties":{"size":{"type":"integer","maximum":10},"url":{"type":"string"},"file":{"writeOnly":true},"note":{}},
	"oneOf":[{"required":["url"]},{"required":["file"]}]}`

// txnOf returns a transaction. Each change is key=value, or a key to delete.
func txnOf(changes ...string) string {
	txn := wire.Txn{Resource: "app/"}
	for _, change := range changes {
		op := wire.TxnOp{Op: wire.OpDelete, Key: change}
		if key, value, isPut := strings.Cut(change, "="); isPut {
			op = wire.TxnOp{Op: wire.OpPut, Key: key, Value: wire.Value{Value: &value}}
		}
		txn.Ops = append(txn.Ops, op)
	}
	text, _ := json.Marshal(txn)
	return string(text)
}

func (s *site) transact(changes ...string) *answer { return s.do("POST", "/v1/txn", txnOf(changes...)) }

func (a *answer) violates(detail string) wire.Problem {
	a.t.Helper()
	p := a.fails(wire.CodeSchemaViolation)
	equal(a.t, "detail", detail, p.Detail)
	return p
}

func newPoolSite(t *testing.T) *site {
	s := newSiteAtLevel2(t)
	s.transact("_schema/app/*/@tree="+poolSchema, "app/a/size=1", "app/a/url=x").is(200, wire.Applied)
	return s
}

// If this fails, some way of writing leaves a tree that its consumers can't use.
func TestTreeSchemaOnEveryPath(t *testing.T) {
	s := newPoolSite(t)
	s.do("PUT", "/v1/kv/app/a/size", "11").violates("app/a/size is above the maximum of 10")
	s.do("DELETE", "/v1/kv/app/a/size", "").violates("app/a/size is required")
	s.do("PUT", "/v1/kv/app/new/url", "x").violates("app/new/size is required")
	s.do("POST", "/v1/acquire/app/a/note", `{"holder":"A","ttlMs":1000,"value":"x"}`).
		violates("app/a/note cannot expire with a lease, because its tree has a schema")
	if body := s.do("POST", "/v1/batch", `{"op":"delete","key":"app/a/size"}`).body; !strings.Contains(body, "is required") {
		t.Errorf("a batch deletes a required key: %s", body)
	}
	p := s.transact("app/a/size", "app/a/szie=2").violates("app/a/szie is not allowed by the schema")
	equal(t, "failed operation", new(int64(1)), p.FailedOp)
	equal(t, "second violation", wire.Violation{Key: "app/a/size", Rule: "/required", Message: "is required"}, p.Violations[1])
	dry := decode[wire.Refusals](s.do("POST", "/v1/txn?dry-run", txnOf("app/a/size", "app/a/szie=2", "app/b/url=x")))
	var keys []string
	for _, refusal := range dry.Refusals {
		keys = append(keys, refusal.Key)
	}
	equal(t, "keys of a dry run", []string{"app/a/szie", "app/a/size", "app/b/size"}, keys)

	s.do("PUT", "/v1/kv/app/beside", "anything").is(201, wire.Applied)
	s.transact("app/a/url", "app/a/file=y").is(200, wire.Applied)
	s.transact("app/a/size", "app/a/file").is(200, wire.Applied) // an empty tree is valid
}

// If this fails, two writers can break a tree with writes that are each valid alone.
func TestTreeSchemaRace(t *testing.T) {
	s := newPoolSite(t)
	const exclusive = `{"not":{"required":["x","y"]},"anyOf":[{"required":["p"]},{"required":["q"]}]}`
	s.transact("_schema/two/@tree="+exclusive, "two/p=1", "two/q=1").is(200, wire.Applied)
	meanwhile := func(changes ...string) {
		s.node.beforeNext(func() { s.transact(changes...).is(200, wire.Applied) })
	}
	meanwhile("two/x=1")
	s.do("PUT", "/v1/kv/two/y", "1").violates("two/ is not allowed")
	meanwhile("two/p")
	s.transact("two/q").violates("two/ matches none of the alternatives")
	meanwhile("two/x=2")
	s.do("PUT", "/v1/kv/two/q", "2").is(200, wire.Applied)
	meanwhile("_schema/two/@tree=" + `{"required":["x"]}`)
	s.do("DELETE", "/v1/kv/two/x", "").violates("two/x is required")
	meanwhile("late/a/junk=1")
	s.transact("_schema/late/*/@tree=" + `{"required":["size"]}`).violates("late/a/size is required")
}

// If this fails, a caller is told that its write was refused although it took effect.
func TestTreeSchemaResend(t *testing.T) {
	s := newPoolSite(t)
	remove := func() *answer { return s.do("DELETE", "/v1/kv/app/a/note", "", "Idempotency-Key: once") }
	s.transact("app/a/note=1").is(200, wire.Applied)
	remove().is(200, wire.Applied)
	s.transact("app/a/note=2", "_schema/app/a/@tree="+`{"required":["note"]}`).is(200, wire.Applied)
	remove().is(200, wire.Replayed)
	equal(t, "value", "2", s.do("GET", "/v1/kv/app/a/note", "").body)
}

// If this fails, a schema promises something about a tree that is not true.
func TestInstallTreeSchema(t *testing.T) {
	newSite(t).do("PUT", "/v1/kv/_schema/app/@tree", "{}").fails(wire.CodeSchemaInvalid) // level 1

	s := newSiteAtLevel2(t)
	s.transact("app/a/size=1", "app/a/url=x", "app/a-/size=50", "app/a-/url=x", "app/leaf=1").is(200, wire.Applied)
	install := "_schema/app/*/@tree=" + poolSchema
	s.transact(install).violates("app/a-/size is above the maximum of 10")
	s.transact(install, "app/a-/size=5", "app/c/url=x").violates("app/c/size is required")
	s.transact(install, "app/a-/size=5").is(200, wire.Applied)

	s.transact("_schema/app/@tree="+`{"maxProperties":3}`).is(200, wire.Applied)
	s.transact("app/c/size=1", "app/c/url=x").violates("app/ has more than 3 fields")
	s.transact("_schema/app/@tree", "app/c/size=1", "app/c/url=x").is(200, wire.Applied)

	s.do("POST", "/v1/acquire/live/a", `{"holder":"A","ttlMs":60000,"value":"x"}`).is(201, wire.Applied)
	s.transact("_schema/live/@tree={}").violates("live/a cannot expire with a lease, because its tree has a schema")

	var full []string
	for i := range fsm.MaxTxnOps {
		full = append(full, fmt.Sprintf("big/%d=1", i))
	}
	s.transact("_schema/big/@tree={}").is(200, wire.Applied)
	s.transact(full...).is(200, wire.Applied)
	s.transact("big/more=1").violates("big/ has more than 4000 keys or 4 MiB, the limit for a tree with a schema")
	s.transact("big/0=2", "big/1", "big/more=1").is(200, wire.Applied)
	s.transact("big/1=1").violates("big/ has more than 4000 keys or 4 MiB, the limit for a tree with a schema")
}

// If this fails, a secret shows in the plan of somebody who can't read the schema, or an administrator
// can probe values without the right to read them.
func TestTreeSchemaAndRights(t *testing.T) {
	g := newGuarded(t)
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	g.as("ops", "POST", "/v1/txn", txnOf("_schema/app/*/@tree="+poolSchema, `_schema/app/web/note={"writeOnly":true}`)).is(200, wire.Applied)
	found := decode[wire.WriteOnly](g.as("web", "POST", "/v1/write-only", `{"keys":["app/web/file","app/web/url","app/web/note"]}`))
	equal(t, "masked", []string{"app/web/file", "app/web/note"}, found.WriteOnly)
	g.as("ops", "PUT", "/v1/kv/_schema/app/free/next_token", `{"writeOnly":false}`).is(201, wire.Applied)
	g.as("ops", "PUT", "/v1/kv/other/url", "db://app:old@db").is(201, wire.Applied)
	g.as("ops", "PUT", "/v1/kv/other/url", "db://db").is(200, wire.Applied)
	g.as("ops", "PUT", "/v1/kv/other/per_token", "5").is(201, wire.Applied)
	g.as("ops", "PUT", "/v1/kv/other/db_password", "").is(201, wire.Applied)
	g.as("ops", "PUT", "/v1/kv/other/note", "").is(201, wire.Applied)
	found = decode[wire.WriteOnly](g.as("ops", "POST", "/v1/write-only",
		`{"keys":["app/free/next_token","other/url","other/per_token","other/password","other/db_password","other/note"]}`))
	equal(t, "shown", []string{"app/free/next_token"}, found.Shown)
	equal(t, "passwords", []string{"other/url", "other/password", "other/db_password"}, found.Passwords)
	for key, want := range map[string]bool{"other/next_token": false, "other/password": true, "other/url": true} {
		found = decode[wire.WriteOnly](g.as("ops", "POST", "/v1/write-only", `{"keys":["`+key+`"],"valueBase64":"MQ=="}`))
		equal(t, key+" is masked once it is 1", want, len(found.Passwords) > 0)
	}
	g.as("web", "POST", "/v1/write-only", `{"keys":["app/bill/file"]}`).fails(wire.CodeForbidden)

	const guess = `{"keys":["pins/a"],"valueBase64":"MQ=="}`
	for _, value := range []string{"1", "2", "1"} {
		g.as("ops", "POST", "/v1/txn", txnOf("pins/a="+value)).is(200, wire.Applied)
	}
	equal(t, "earlier versions", []uint64{1}, decode[wire.WriteOnly](g.as("ops", "POST", "/v1/write-only", guess)).Versions)
	for _, right := range []fsm.Right{fsm.RightRead, fsm.RightWrite} {
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bak", Grants: []fsm.Grant{{Prefix: "pins/", Rights: right}}}}})
		g.as("bak", "POST", "/v1/write-only", guess).fails(wire.CodeForbidden)
	}

	g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bak", Grants: []fsm.Grant{{Prefix: "app/web/", Rights: fsm.RightAdmin}}}}})
	g.as("bak", "PUT", "/v1/kv/_schema/app/web/@tree", "{}").fails(wire.CodeForbidden)
}

// If this fails, somebody relies on a schema that checks nothing, or learns to ignore warnings.
func TestSchemaWarnings(t *testing.T) {
	s := newSiteAtLevel2(t)
	for _, place := range []string{"@tree", "_jobs", "d/*/port", "e-*/@tree"} {
		s.do("PUT", "/v1/kv/_schema/"+place, "{}").fails(wire.CodeSchemaInvalid)
	}
	s.transact("leaves/a=1", `objects/a={"b":1}`).is(200, wire.Applied)
	for _, test := range [][3]string{
		{"a", `{"type":"integer","maximun":1}`, `"/maximun" is not a keyword, so it has no effect. Did you mean "maximum"?`},
		{"b/@tree", `{"properties":{"x":{"anyOf":[{"writeonly":true}]}}}`, `"/properties/x/anyOf/0/writeonly"`},
		{"c/@tree", `{"port":{"type":"integer"}}`, `in "properties"`},
		{"leaves", `{"properties":{"a":{}}}`, "_schema/leaves/@tree"},
		{"objects", `{"type":"object"}`, ""},
		{"f/*/@tree", `{"form":true,"nullable":true,"x-ui":{"type":"a"},"properties":{"maximun":{"default":{"tpye":1}}}}`, ""},
	} {
		warning := decode[wire.Written](s.do("PUT", "/v1/kv/_schema/"+test[0], test[1])).Warning
		inTxn := decode[wire.Committed](s.transact("_schema/" + test[0] + "=" + test[1])).Warning
		if slices.ContainsFunc([]string{warning, inTxn}, func(w string) bool { return !strings.Contains(w, test[2]) || test[2] == "" && w != "" }) {
			t.Errorf("%s: got %q and %q, want %q", test[0], warning, inTxn, test[2])
		}
	}
}
