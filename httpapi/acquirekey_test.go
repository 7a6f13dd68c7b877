package httpapi_test

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func newSiteAtLevel2(t *testing.T) *site {
	s := newSite(t)
	s.node.do(t, &fsm.Raise{Level: fsm.Level2})
	return s
}

// If this fails, a worker is not registered in its slot, or stays registered when it is dead.
func TestSlotWithKey(t *testing.T) {
	s := newSiteAtLevel2(t)
	var last wire.Granted
	for _, want := range []string{"web/0/", "web/1/"} {
		answer := s.do("POST", "/v1/acquire/web/", `{"holder":"A","ttlMs":1000,"slots":2,"key":"addr","value":"10.0.0.1"}`)
		last = decode[wire.Granted](answer.is(201, wire.Applied))
		equal(t, "slot", want, last.Resource)
	}
	s.do("POST", "/v1/acquire/web/", `{"holder":"C","ttlMs":1000,"slots":2}`).fails(wire.CodeLockHeld)
	equal(t, "value", "10.0.0.1", s.do("GET", "/v1/kv/web/1/addr", "").is(200, "").body)
	equal(t, "key of the lock", "web/1/addr", decode[wire.LockDetail](s.do("GET", "/v1/locks/web/1/", "")).Key)
	equal(t, "lock of the key", "web/1/", decode[wire.Entry](s.do("GET", "/v1/kv/web/1/addr?meta", "")).Lock)
	s.node.pass(time.Second)
	s.do("PUT", "/v1/kv/web/1/addr", "late", "Fence-Token: "+wire.FormatNumber(last.Token)).fails(wire.CodeTokenRetired)
	s.do("GET", "/v1/kv/web/1/addr", "").fails(wire.CodeKeyNotFound)
}

// If this fails, a lease is a way around a schema, or a mistake takes a lock without its key.
func TestRefusedKeyOfAcquire(t *testing.T) {
	s := newSiteAtLevel2(t)
	s.do("PUT", "/v1/kv/_schema/web", `{"type":"integer"}`).is(201, wire.Applied)
	for fields, code := range map[string]wire.Code{
		`"key":"web/port","value":"text"`:                wire.CodeSchemaViolation,
		`"key":"web/port","value":"text","waitMs":1000`:  wire.CodeSchemaViolation,
		`"key":"port","value":"text","slots":2`:          wire.CodeSchemaViolation,
		`"key":"web/port","value":"1","ifExists":true`:   wire.CodeRevisionMismatch,
		`"key":"other","value":"1"`:                      wire.CodeInvalidRequest,
		`"key":"web/port"`:                               wire.CodeInvalidRequest,
		`"value":"1"`:                                    wire.CodeInvalidRequest,
		`"key":"web/port","value":"1","fence":"write"`:   wire.CodeInvalidRequest,
		`"key":"web/port","value":"1","replace":true`:    wire.CodeInvalidRequest,
		`"key":"../port","value":"1","slots":2`:          wire.CodeInvalidRequest,
		`"key":"p","value":"1","slots":2,"ifRevision":0`: wire.CodeInvalidRequest,
		`"slots":-1`:   wire.CodeInvalidRequest,
		`"slots":1025`: wire.CodeInvalidRequest,
	} {
		t.Log(fields)
		s.do("POST", "/v1/acquire/web/", `{"holder":"A","ttlMs":1000,`+fields+`}`).fails(code)
	}
	s.do("POST", "/v1/acquire/web/", `{"holder":"A","ttlMs":1000,"key":"web/port","value":"80","waitMs":1000}`).is(201, wire.Applied)
}

// If this fails, a standby that has died is published as the leader, or curl gets a lock without its key.
func TestKeyOfWaiterNeedsSignOfLife(t *testing.T) {
	for prefer, pending := range map[string]bool{wire.PreferConfirm: true, "nothing": false} {
		s := newSiteAtLevel3(t)
		first, granted := s.acquire("leader", "A"), make(chan *answer)
		go func() {
			granted <- s.do("POST", "/v1/acquire/leader", `{"holder":"B","ttlMs":5000,"waitMs":60000,"value":"B"}`, "Idempotency-Key: b", "Prefer: "+prefer)
		}()
		s.waitFor(func() bool { return s.node.state.Waiter("leader", "b") != nil })
		s.do("POST", "/v1/release/leader", leaseOf(first)).is(200, wire.Applied)
		g := decode[wire.Granted]((<-granted).is(201, wire.Applied))
		if equal(t, "keyPending", pending, g.KeyPending); pending {
			s.do("GET", "/v1/kv/leader", "").fails(wire.CodeKeyNotFound)
			s.do("POST", "/v1/renew/leader", leaseOf(g)).is(200, wire.Applied)
		}
		key := s.do("GET", "/v1/kv/leader", "").is(200, "")
		if equal(t, "value", "B", key.body); !pending {
			key.has("ETag", wire.FormatETag(g.Revision))
		}
	}
}
