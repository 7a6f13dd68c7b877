package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const fetchType = "Content-Type: text/plain;charset=UTF-8"

// If this fails, a hotfix turns false into "false", or a rollback doesn't bring a type back.
func TestKeyKeepsItsType(t *testing.T) {
	for level, want := range map[uint64]string{
		fsm.Level3: `{"hosts":"[\"a\",\"b\"]","pay":"false","plain":7,"tag":1.10,"zip":123}`,
		fsm.Level4: `{"hosts":["a","b"],"pay":false,"plain":7,"tag":"1.10","zip":"123"}`,
	} {
		s := newSite(t)
		s.node.do(t, &fsm.Raise{Level: level})
		s.putKinds("pay=true=boolean", "tag=1.9=string", "zip=x=string", "hosts=[]=json", "plain=5").is(200, wire.Applied)
		first, back := s.document(), fmt.Sprintf(`{"to":%d}`, s.node.state.Revision())
		s.do("PUT", "/v1/kv/app/pay", "false", fetchType).is(200, wire.Applied)
		s.do("PUT", "/v1/kv/app/tag", "1.10").is(200, wire.Applied)
		s.putKinds("zip=123", `hosts=["a","b"]`, "plain=7").is(200, wire.Applied)
		equal(t, "document", want, s.document())

		s.putKinds("plain=8=string").is(200, wire.Applied)
		s.do("POST", "/v1/rollback/app/", back).is(200, wire.Applied)
		equal(t, "document after a rollback", first, s.document())
	}
}

// If this fails, a key keeps a type with which its schema has not seen the value, or would refuse it.
func TestSchemasSeeTheKeptType(t *testing.T) {
	const either = `{"anyOf":[{"type":"integer"},{"type":"string","maxLength":2}]}`
	for _, schema := range []string{"_schema/app/v=" + either, `_schema/app/@tree={"properties":{"v":` + either + `}}`} {
		s := newSite(t)
		s.node.do(t, &fsm.Raise{Level: fsm.Level4})
		s.transact(schema).is(200, wire.Applied)
		s.putKinds("v=x=string").is(200, wire.Applied)
		s.do("PUT", "/v1/kv/app/v", "12").is(200, wire.Applied)
		equal(t, "document with a text that passes", `{"v":"12"}`, s.document())
		long := s.do("PUT", "/v1/kv/app/v", "123")
		if strings.Contains(schema, "@tree") { // it only overrules a type that it doesn't allow
			long.violates("app/v is longer than 2 characters")
			long = s.putKinds("v=123=number")
		}
		long.is(200, wire.Applied)
		equal(t, "document with a text that only passes as a number", `{"v":123}`, s.document())
		s.do("PUT", "/v1/kv/app/v", "45", fetchType).is(200, wire.Applied)
		equal(t, "document after fetch", `{"v":45}`, s.document())
	}
}

// If this fails, a flag that was made with put becomes the string "false" after a write with fetch().
func TestKeyKeepsItsGuessedType(t *testing.T) {
	for _, schema := range []string{"_schema/other={}", "_schema/app/flag={}", "_schema/app/@tree={}"} {
		s := newSite(t)
		s.node.do(t, &fsm.Raise{Level: fsm.Level4})
		s.transact(schema).is(200, wire.Applied)
		s.putKinds("flag=true").is(200, wire.Applied)
		s.do("PUT", "/v1/kv/app/flag", "false", fetchType).is(200, wire.Applied)
		equal(t, "document with "+schema, `{"flag":false}`, s.document())
	}
}
