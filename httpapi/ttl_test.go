package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func newSiteAtLevel3(t *testing.T) *site {
	s := newSite(t)
	s.node.do(t, &fsm.Raise{Level: fsm.Level3})
	return s
}

// putTTL writes a key with a TTL of five seconds.
func (s *site) putTTL(key, value string) *answer {
	s.t.Helper()
	return s.do("POST", "/v1/acquire/"+key, fmt.Sprintf(`{"holder":%q,"ttlMs":5000,"replace":true,"value":%q}`, wire.TTLHolder, value))
}

func (s *site) mustPutTTL(key, value string) wire.Granted {
	s.t.Helper()
	return decode[wire.Granted](s.putTTL(key, value).is(201, wire.Applied))
}

func tokenOf(g wire.Granted) string { return "Fence-Token: " + wire.FormatNumber(g.Token) }

func leaseOf(g wire.Granted) string { return fmt.Sprintf(`{"leaseId":%q}`, g.LeaseID) }

// If this fails, a program that was written for 0.3.0 can't use what its put with a TTL returns.
func TestTokenOfKeyWithTTL(t *testing.T) {
	for name, newSite := range map[string]func(*testing.T) *site{"level 2": newSiteAtLevel2, "level 3": newSiteAtLevel3} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			old, g := s.mustPutTTL("app/k", "a"), s.mustPutTTL("app/k", "b")
			s.do("PUT", "/v1/kv/app/k", "late", tokenOf(old)).fails(wire.CodeStaleOwner)
			s.do("PUT", "/v1/kv/app/k", "c", tokenOf(g), "If-Match: "+wire.FormatETag(g.Revision)).is(200, wire.Applied)
			s.do("DELETE", "/v1/kv/app/k", "", tokenOf(g), "Fence-Sequence: 1").is(200, wire.Applied)
			s.do("PUT", "/v1/kv/app/k", "d", tokenOf(g), "Fence-Sequence: 2").is(201, wire.Applied)
			s.node.pass(4 * time.Second)
			s.do("POST", "/v1/renew/app/k", leaseOf(g)).is(200, wire.Applied)
			s.node.pass(4 * time.Second)
			meta := decode[wire.Entry](s.do("GET", "/v1/kv/app/k?meta", ""))
			equal(t, "lease", []any{true, "app/k", int64(1000)}, []any{meta.Leased, meta.Lock, meta.RemainingMs})
			s.node.pass(time.Second)
			s.do("PUT", "/v1/kv/app/k", "late", tokenOf(g)).fails(wire.CodeTokenRetired)
			s.do("POST", "/v1/renew/app/k", leaseOf(g)).fails(wire.CodeNotHolder)

			s.do("POST", "/v1/release/app/k", leaseOf(s.mustPutTTL("app/k", "e"))).is(200, wire.Applied)
			s.mustPutTTL("app/r", "e")
			s.do("POST", "/v1/revoke/app/r", "").is(200, wire.Applied)
			equal(t, "keys", "", s.tree())
		})
	}
}

// If this fails, a key with a TTL is special where people expect an ordinary key.
func TestKeyWithTTLIsAKey(t *testing.T) {
	s := newSiteAtLevel3(t)
	for _, key := range []string{"app/deleted", "app/expired", "app/kept"} {
		s.mustPutTTL(key, "short")
	}
	s.do("DELETE", "/v1/kv/app/deleted", "").is(200, wire.Applied)
	s.do("PUT", "/v1/kv/app/kept", "long").is(200, wire.Applied)
	s.node.pass(5 * time.Second)
	s.do("PUT", "/v1/kv/app/expired", "again").is(201, wire.Applied)
	equal(t, "keys", "expired=again kept=long", s.tree())
}

// If this fails, a change of configuration takes servers off their list, or a key changes under a lock.
func TestKeyWithTTLUnderLock(t *testing.T) {
	s := newSiteAtLevel3(t)
	first := s.mustPutTTL("app/live", "up")
	s.mustPutTTL("app/dead", "up")
	lock := s.acquire("app/", "operator")
	s.node.pass(4 * time.Second)
	again := s.mustPutTTL("app/live", "up")
	equal(t, "a refresh", []any{first.Revision, first.LeaseID}, []any{again.Revision, again.LeaseID})
	s.putTTL("app/live", "other").fails(wire.CodeLockHeld)
	s.putTTL("app/new", "up").fails(wire.CodeLockHeld)
	s.do("DELETE", "/v1/kv/app/live", "", tokenOf(again)).fails(wire.CodeStaleOwner)
	s.node.pass(2 * time.Second)
	equal(t, "keys under the lock", "dead=up live=up", s.tree())
	s.do("POST", "/v1/release/app/", leaseOf(lock)).is(200, wire.Applied)
	s.node.pass(time.Second)
	equal(t, "keys after it", "live=up", s.tree())
}

// If this fails, servers that come and go make a rollback write the bad value again, or a plan stale.
func TestKeysWithTTLAreNoPartOfTheirTree(t *testing.T) {
	s := newSiteAtLevel3(t)
	good := s.commit("a=good flag=off")
	bad := s.commit("a=bad")
	for i := range 30 {
		s.mustPutTTL("app/server", fmt.Sprint(i))
	}
	unchanged := `{"resource":"app/","ops":[],"unchanged":[{"prefix":"app/","since":%d,"ignoreLeased":%t}]}`
	s.do("POST", "/v1/txn", fmt.Sprintf(unchanged, bad, false)).fails(wire.CodeRevisionMismatch)
	s.do("POST", "/v1/txn", fmt.Sprintf(unchanged, bad, true)).is(200, wire.Applied)
	s.do("POST", "/v1/rollback/app/", `{}`).is(200, wire.Applied)
	equal(t, "keys", "a=good flag=off server=29", s.tree())

	for i := range 30 {
		s.mustPutTTL("app/flag", fmt.Sprint(i))
	}
	s.node.pass(5 * time.Second)
	s.node.pass(fsm.ExpiredKeptMs * time.Millisecond)
	page, _ := s.changes()
	equal(t, "number of changes, and whether they are all", []any{4, true}, []any{len(page.Changes), page.Complete})
	equal(t, "newest change", wire.ActionDelete, page.Changes[0].Keys[0].Action)
	s.do("POST", "/v1/rollback/app/", fmt.Sprintf(`{"to":%d}`, good)).is(200, wire.Applied)
	equal(t, "keys", "a=good flag=off", s.tree())
}

// If this fails, servers can't register beside a schema, or a TTL is a way around one.
func TestKeyWithTTLInTreeWithSchema(t *testing.T) {
	s := newSiteAtLevel3(t)
	const refused = " cannot expire with a lease, because its tree has a schema"
	s.mustPutTTL("app/a/note", "x")
	install := []string{"_schema/app/*/@tree=" + poolSchema, "app/a/size=1", "app/a/url=x"}
	s.transact(install...).violates("app/a/note" + refused)
	s.node.pass(5 * time.Second)
	s.mustPutTTL("app/a/servers/1", "up")
	s.transact(install...).is(200, wire.Applied)
	s.mustPutTTL("app/a/servers/2", "up")
	s.mustPutTTL("app/b/servers/1", "up")
	s.do("PUT", "/v1/kv/app/a/size", "2").is(200, wire.Applied)
	s.putTTL("app/a/note", "x").violates("app/a/note" + refused)
	s.do("PUT", "/v1/kv/app/a/servers/1", "lasting").violates("app/a/servers/1 is not allowed by the schema")

	s.transact(`_schema/open/@tree={"minProperties":2}`, "open/a=1", "open/b=1").is(200, wire.Applied)
	s.putTTL("open/a", "2").violates("open/a" + refused)
}
