package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// putKinds writes "key=value" or "key=value=kind" under app/ in one transaction.
func (s *site) putKinds(puts ...string) *answer {
	txn := wire.Txn{Resource: "app/"}
	for _, put := range puts {
		parts := strings.Split(put+"=", "=")
		txn.Ops = append(txn.Ops, wire.TxnOp{Op: wire.OpPut, Key: "app/" + parts[0], Value: wire.Value{Value: &parts[1]}, Kind: parts[2]})
	}
	text, _ := json.Marshal(txn)
	return s.do("POST", "/v1/txn", string(text))
}

func (s *site) document() string {
	s.t.Helper()
	return strings.TrimSpace(s.do("GET", "/v1/document/app/", "").is(200, "").body)
}

// If this fails, a program gets another type, name or number than its file had.
func TestDocumentKeepsKinds(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.do("GET", "/v1/document/app/", "").fails(wire.CodeKeyNotFound)
	s.putKinds("a=1=integer").fails(wire.CodeInvalidRequest)
	s.putKinds("tag=1.10=string", "id=123456789012345678901234567890=number", "mask=0x1f=number", "on=True=boolean",
		"day=2030-01-02=date", "guess=8", "labels/k8s.io/os=linux=string/1", "pool={}", "pool/size=1", "db=pg", "db/host=h").is(200, wire.Applied)
	s.mustPutTTL("app/server", "up")
	const want = `{"day":"2030-01-02","db":"pg","db/host":"h","guess":8,"id":123456789012345678901234567890,` +
		`"labels":{"k8s.io/os":%s},"mask":31,"on":true,"pool":{"size":1},"tag":%s}`
	equal(t, "document", fmt.Sprintf(want, `"linux"`, `"1.10"`), s.document())

	before := s.node.state.Revision()
	s.putKinds("labels/k8s.io/os=7", "tag=1.10").is(200, wire.Applied)
	equal(t, "document after writes without a kind", fmt.Sprintf(want, "7", "1.10"), s.document())
	s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"to":%d}`, before)).is(200, wire.Applied)
	equal(t, "document after a rollback", fmt.Sprintf(want, `"linux"`, `"1.10"`), s.document())
}

// If this fails, a program gets a value that its schema has not seen, or has seen as another one.
func TestSchemaChecksTheDocument(t *testing.T) {
	s := newSiteAtLevel3(t)
	s.transact(`_schema/app/@tree={"properties":{"tag":{"type":"string"},"size":{"type":"integer"},"list":{"type":"array"},
		"labels":{"additionalProperties":{"type":"string"}},"limits":{"properties":{"rps":{"maximum":100,"type":"integer"}}}}}`,
		`_schema/app/port={"type":"string"}`).is(200, wire.Applied)
	s.do("PUT", "/v1/kv/app/tag", "1.10").is(201, wire.Applied)
	s.do("PUT", "/v1/kv/app/port", "80").is(201, wire.Applied)
	s.putKinds("size=3=string", "list=[1]", "labels/k8s.io/os=1", "limits={}").is(200, wire.Applied)
	for _, kind := range []string{"", "string", "number/1"} {
		s.putKinds("limits/rps=5000=" + kind).violates("app/limits/rps is above the maximum of 100")
	}
	s.putKinds(`limits={"x":1}`, "limits/rps=5000").violates("app/limits/rps can't be checked, because app/limits has a value of its own")
	s.putKinds("limits/rps=50=number/1").is(200, wire.Applied)
	equal(t, "document", `{"labels":{"k8s.io/os":"1"},"limits":{"rps":50},"list":[1],"port":"80","size":3,"tag":"1.10"}`, s.document())
}

// If this fails, a file that says more about its values passes or fails a schema where its bare keys would not.
func TestKindsKeepTheRulesOfSchemas(t *testing.T) {
	const services = `{"additionalProperties":{"type":"object","properties":{"port":{"maximum":100}}}}`
	for _, c := range []struct{ schema, puts, want string }{
		{services, "web/port=5000=number/1", "app/web/port is above the maximum of 100"},
		{services, "web/port=5000=string", "app/web/port is above the maximum of 100"},
		{services, "web/port=80=number/1 web/host=h=string/1", `{"web":{"host":"h","port":80}}`},
		{services, "k8s.io/web/port=80=number/2", `{"k8s.io/web":{"port":80}}`},
		{`{"properties":{"app":{"type":"string"}},"additionalProperties":{"type":"string"}}`, "app=web app/tier=x", `{"app":"web","app/tier":"x"}`},
	} {
		s := newSiteAtLevel3(t)
		s.transact("_schema/app/@tree="+c.schema).is(200, wire.Applied)
		if answer := s.putKinds(strings.Fields(c.puts)...); answer.status == 200 {
			equal(t, c.puts, c.want, s.document())
		} else {
			answer.violates(c.want)
		}
	}
}

// If this fails, the undo of --record-kinds leaves the names, or finds something to do each time.
func TestRollbackOfNames(t *testing.T) {
	s := newSiteAtLevel3(t)
	back := fmt.Sprintf(`{"to":%d}`, s.commit("k8s.io/os=linux"))
	s.putKinds("k8s.io/os=linux=string/1").is(200, wire.Applied)
	s.do("POST", "/v1/rollback/app/", back).is(200, wire.Applied)
	equal(t, "document", `{"k8s.io":{"os":"linux"}}`, s.document())
	equal(t, "keys left", 0, len(decode[wire.RollbackPlan](s.do("POST", "/v1/rollback/app/?dry-run", back)).Keys))
}

// If this fails, a program that polls misses a change, or wakes up for each server that registers.
func TestLongPollOfDocument(t *testing.T) {
	s := newSiteAtLevel3(t)
	etag := `"0"`
	for _, step := range []struct{ change, want string }{{"a=1 b=2", `{"a":1,"b":2}`}, {"a=3", `{"a":3,"b":2}`}, {"-b", `{"a":3}`}} {
		polled := make(chan *answer)
		go func() { polled <- s.do("GET", "/v1/document/app/?wait=1m", "", "If-None-Match: "+etag) }()
		s.awaitWatchers(1)
		s.mustPutTTL("app/server", step.change)
		s.commit(step.change)
		got := (<-polled).is(200, "")
		equal(t, "document", step.want+"\n", got.body)
		etag = got.header.Get("ETag")
		s.awaitWatchers(0)
	}
	s.mustPutTTL("app/server", "again")
	s.do("GET", "/v1/document/app/", "", "If-None-Match: "+etag).is(304, "")
	s.do("GET", "/v1/document/app/?wait=1s", "").fails(wire.CodeInvalidRequest)
}

// If this fails, one request can make a node build a response of any size.
func TestDocumentHasLimit(t *testing.T) {
	s := newSiteAtLevel3(t)
	for i := range wire.MaxDocumentBytes / int(fsm.DefaultSettings().MaxValue) {
		s.do("PUT", fmt.Sprint("/v1/kv/app/", i), strings.Repeat("x", int(fsm.DefaultSettings().MaxValue))).is(201, wire.Applied)
	}
	equal(t, "limit", "document_bytes", s.do("GET", "/v1/document/app/", "").fails(wire.CodeLimitExceeded).Limit)
}

// If this fails, a plan shows another kind than the store records, or names keys to somebody who can't read them.
func TestDryRunHasKindsOfSchemas(t *testing.T) {
	g := newGuarded(t)
	g.node.do(t, &fsm.Raise{Level: fsm.Level2})
	g.node.do(t, &fsm.Raise{Level: fsm.Level3})
	g.as("ops", "POST", "/v1/txn", txnOf("app/web/old=1", "app/bill/old=1")).is(200, wire.Applied)
	g.as("ops", "PUT", "/v1/kv/_schema/app/@tree", `{"additionalProperties":{"type":"object","additionalProperties":{"type":"string"}}}`).is(201, wire.Applied)
	const txn = `{"resource":"app/web/","ops":[{"op":"put","key":"app/web/new","value":"2"},{"op":"put","key":"app/web/text","value":"x","kind":"string"}]}`
	want := map[string]string{"app/web/new": "string?", "app/web/old": "string?"}
	equal(t, "kinds", want, decode[wire.Refusals](g.as("web", "POST", "/v1/txn?dry-run", txn)).Kinds)
	want["app/bill/old"] = "string?"
	equal(t, "kinds with all rights", want, decode[wire.Refusals](g.as("ops", "POST", "/v1/txn?dry-run", txn)).Kinds)
}
