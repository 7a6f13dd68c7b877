package httpapi_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	shop     = wire.RouteTerraform + "shop"
	shopKeys = "terraform/shop/.state/"

	shopByAnyID = shop + "?require-id=false"
)

func lockDocument(id string) string {
	return fmt.Sprintf(`{"ID":%q,"Operation":"OperationTypeApply","Info":"<&>","Who":"%[1]s@laptop","Created":"2026-01-02T03:04:05Z"}`, id)
}

// terraformState returns a state with so many bytes that can't be compressed.
func terraformState(serial, randomBytes int) string {
	noise := make([]byte, randomBytes)
	rand.Read(noise)
	return fmt.Sprintf(`{"serial":%d,"noise":"%s"}`, serial, base64Of(noise))
}

func (s *site) keysUnder(prefix string) (keys []string) {
	for e := range s.node.state.Entries(prefix, "") {
		if !e.Now.Deleted {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// If this fails, two runs can hold a state at once, or one run's UNLOCK frees the lock of another.
func TestTerraformLock(t *testing.T) {
	s := newSite(t)
	s.do("UNLOCK", shop, lockDocument("a")).is(200, wire.Replayed)
	s.do("LOCK", shop, lockDocument("a")).is(200, wire.Applied)
	s.do("LOCK", shop+"/prod", lockDocument("c")).is(200, wire.Applied)
	s.node.pass(400 * 24 * time.Hour)
	revision := s.node.state.Revision()
	s.do("LOCK", shop, lockDocument("a")).is(200, wire.Replayed)
	equal(t, "holder", lockDocument("a"), s.do("LOCK", shop, lockDocument("b")).is(423, wire.Refused).body)
	s.do("UNLOCK", shop, lockDocument("b")).is(200, wire.Replayed)
	s.do("UNLOCK", shop, `{"ID":"mistyped"}`).fails(wire.CodeLockChanged)
	s.do("DELETE", shop, "").has("Retry-After", "60").fails(wire.CodeLockHeld)
	equal(t, "revision", revision, s.node.state.Revision())

	s.do("UNLOCK", shop, lockDocument("a")).is(200, wire.Applied)
	s.do("POST", shop+"?ID=a", "{}").fails(wire.CodeTokenRetired)
	s.node.pass(48 * time.Hour)
	s.do("LOCK", shop, lockDocument("a")).fails(wire.CodeNotHolder)
	s.do("LOCK", shop, lockDocument("b")).is(200, wire.Applied)

	s.acquire("terraform/other/", "a script")
	if held := s.do("LOCK", wire.RouteTerraform+"other", lockDocument("a")).is(423, wire.Refused); !strings.Contains(held.body, `"Who":"a script"`) {
		t.Errorf("the document does not name the holder: %s", held.body)
	}
}

// If this fails, the lock of a dead run stays although the operator has set an end.
func TestTerraformLockTTL(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.TerraformLockTTL = 72 * time.Hour })
	s.do("LOCK", shop, lockDocument("a")).is(200, wire.Applied)
	s.node.pass(71 * time.Hour)
	s.do("LOCK", shop, lockDocument("b")).is(423, wire.Refused)
	s.node.pass(2 * time.Hour)
	s.do("POST", shop+"?ID=a", `{"serial":1}`).is(200, wire.Applied) // it is only slow
	s.do("LOCK", shop, lockDocument("b")).is(200, wire.Applied)
	s.do("POST", shop+"?ID=a", `{"serial":2}`).fails(wire.CodeStaleOwner)
}

// If this fails, old versions are missing or fill the store, or a late resend undoes newer writes.
func TestTerraformVersions(t *testing.T) {
	s := newSite(t)
	s.do("GET", shop, "").fails(wire.CodeKeyNotFound)
	s.do("LOCK", shop, lockDocument("a"))
	states := []string{terraformState(0, 300<<10)}
	for serial := 1; serial < 12; serial++ {
		states = append(states, terraformState(serial, 10))
	}
	for _, state := range states {
		s.do("POST", shop+"?ID=a", state).is(200, wire.Applied)
		equal(t, "state", state, s.do("GET", shop, "").body)
	}
	s.node.pass(time.Hour)
	revision := s.node.state.Revision()
	for i, state := range states {
		again := decode[wire.TerraformChanged](s.do("POST", shop+"?ID=a", state).is(200, wire.Replayed))
		equal(t, "version of a resend", uint64(i+1), again.Version)
	}
	equal(t, "revision", revision, s.node.state.Revision())
	equal(t, "versions", 10, len(decode[wire.TerraformHistory](s.do("GET", shop+"?history", "")).Versions))
	equal(t, "parts", 10, len(s.keysUnder(shopKeys+"parts/")))
	equal(t, "version 3", states[2], s.do("GET", shop+"?version=3", "").body)
	s.do("GET", shop+"?version=2", "").fails(wire.CodeCompacted)

	s.do("POST", shop+"?rollback=3", "").fails(wire.CodeLockHeld)
	s.do("UNLOCK", shop, lockDocument("a"))
	s.do("POST", shop+"?rollback=3", "", "Idempotency-Key: once").is(200, wire.Applied)
	s.do("POST", shop+"?rollback=3", "", "Idempotency-Key: once").is(200, wire.Replayed)
	raised := strings.Replace(states[2], `"serial":2`, `"serial":12`, 1)
	equal(t, "after the rollback", raised, s.do("GET", shop, "").has(wire.HeaderVersion, "13").body)

	s.do("DELETE", shop, "").is(200, wire.Applied)
	s.do("DELETE", shop, "").is(200, wire.Replayed)
	s.do("POST", shop+"?ID=a", "{}").fails(wire.CodeNotHolder)
	s.do("GET", shop, "").fails(wire.CodeKeyNotFound)
	equal(t, "keys", nil, s.keysUnder(""))
}

// If this fails, states take many times the memory that the docs tell operators to plan for.
func TestTerraformCompression(t *testing.T) {
	s := newSite(t)
	state := `{"resources":[` + strings.Repeat(`{"type":"server"},`, 50_000) + `{}]}`
	s.do("LOCK", shop, lockDocument("a"))
	s.do("POST", shop+"?ID=a", state).is(200, wire.Applied)
	stored := 0
	for e := range s.node.state.Entries("", "") {
		stored += len(e.Now.Data)
	}
	if stored > len(state)/10 {
		t.Errorf("a state of %d bytes takes %d in the store", len(state), stored)
	}
}

// If this fails, a broken request can replace a good state.
func TestTerraformBadInput(t *testing.T) {
	s := newSite(t)
	s.do("POST", shop+"?ID=a", "{}").fails(wire.CodeNotHolder)
	for _, document := range []string{"", "{}", "[]", `{"ID":"a b"}`, `{"ID":"a","Created":"today"}`} {
		s.do("LOCK", shop, document).fails(wire.CodeInvalidRequest)
	}
	s.do("LOCK", shop+"/.state", lockDocument("a")).fails(wire.CodeInvalidRequest)
	s.do("LOCK", shop, lockDocument("a"))
	for _, state := range []string{"", "null", "[]", `{"serial":1`} {
		s.do("POST", shop+"?ID=a", state).fails(wire.CodeInvalidRequest)
	}
	s.do("POST", shop+"?ID=a", "{}", "Content-MD5: "+base64Of(make([]byte, 16))).fails(wire.CodeInvalidRequest)
	s.do("POST", shop+"?ID=a&rollback=1", "").fails(wire.CodeInvalidRequest)
	s.do("POST", shop+"?ID=a", strings.Repeat(" ", 64<<20+1)).fails(wire.CodeTooLarge)
	s.do("POST", shop, "{}").fails(wire.CodeTokenRequired)
	s.do("GET", shop, "").fails(wire.CodeKeyNotFound)
}

// If this fails, the tools take a damaged state for an empty one, and create everything again.
func TestTerraformDamage(t *testing.T) {
	for _, prefix := range []string{"index", "parts/"} {
		s := newSite(t)
		token := decode[wire.TerraformChanged](s.do("LOCK", shop, lockDocument("a"))).Token
		s.do("POST", shop+"?ID=a", "{}")
		s.node.do(t, &fsm.Put{Key: s.keysUnder(shopKeys + prefix)[0], Value: []byte("{}"), Token: token})
		s.do("GET", shop, "").fails(wire.CodeInternal)
		s.do("UNLOCK", shopByAnyID, "")
		s.do("DELETE", shop, "").is(200, wire.Applied)
	}
}

// If this fails, a state that does not fit costs the one before, or leaves the store full.
func TestTerraformInFullStore(t *testing.T) {
	s := newSite(t)
	settings := fsm.DefaultSettings()
	settings.MaxSize = 1100 << 10
	s.node.do(t, &fsm.Configure{Settings: settings})
	s.do("LOCK", shop, lockDocument("a"))
	s.do("POST", shop+"?ID=a", "{}").is(200, wire.Applied)
	s.do("POST", shop+"?ID=a", terraformState(2, 1200<<10)).fails(wire.CodeLimitExceeded)
	equal(t, "state", "{}", s.do("GET", shop, "").body)
	equal(t, "parts", 1, len(s.keysUnder(shopKeys+"parts/")))
	s.do("UNLOCK", shop, lockDocument("a"))

	s.do("PUT", "/v1/kv/filler", strings.Repeat("x", 20_000))
	settings.MaxSize = 20_000
	s.node.do(t, &fsm.Configure{Settings: settings})
	s.do("LOCK", shop, `{"ID":"b","Info":"`+strings.Repeat("x", 1000)+`"}`).fails(wire.CodeLimitExceeded)
	s.do("DELETE", shop, "").is(200, wire.Applied) // so the failed LOCK has left no lock
}

// If this fails, anybody who can see a lock can use or break it, or the tools can't sign in.
func TestTerraformAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		grants := []fsm.Grant{{Prefix: "terraform/shop/", Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: grants}, {Name: "web", Grants: grants}}})
		basic := func(name string) string {
			return "Authorization: Basic " + base64Of([]byte(name+":"+g.secrets[name].Text))
		}
		g.do("GET", shop, "", basic("nobody")).fails(wire.CodeUnauthenticated)
		for _, path := range []string{wire.RouteWhoami, "/v1/kv/" + shopKeys + "index", "/v1/kv/v1/terraform/x", wire.RouteBackup} {
			g.do("GET", path, "", basic("ops")).fails(wire.CodeInvalidRequest)
		}
		for id, forceUnlock := range map[string]string{"tofu": `{"ID":"tofu"}`, "terraform": ""} {
			g.do("LOCK", shop, lockDocument(id), basic("bill")).is(200, wire.Applied)
			g.do("LOCK", shop, lockDocument(id), basic("web")).is(423, wire.Refused)
			g.do("POST", shop+"?ID="+id, "{}", basic("bill")).is(200, wire.Applied)
			g.do("POST", shop+"?ID="+id, "{}", basic("web")).fails(wire.CodeTokenNotYours)
			g.do("UNLOCK", shop, lockDocument(id), basic("web")).fails(wire.CodeForbidden)
			g.do("UNLOCK", shopByAnyID, forceUnlock, basic("bill")).fails(wire.CodeForbidden) // another run of the same principal
			g.do("UNLOCK", shopByAnyID, forceUnlock, basic("ops")).is(200, wire.Applied)
			g.do("POST", shop+"?ID="+id, `{"serial":2}`, basic("bill")).fails(wire.CodeStaleOwner)
			g.do("UNLOCK", shop, lockDocument(id), basic("bill")).is(200, wire.Replayed)
		}
		g.tls = certificate("", time.Now(), time.Now().Add(time.Hour), "fencekv://principal/web")
		g.do("LOCK", shop, lockDocument("c")).is(200, wire.Applied)
		g.do("UNLOCK", shop, lockDocument("c")).is(200, wire.Applied)
	})
}

// startUpload announces the largest state, and sends so many bytes of it.
func (m memory) startUpload(t *testing.T, bytes int) net.Conn {
	conn, err := m.dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go io.Copy(io.Discard, conn)
	fmt.Fprintf(conn, "POST %s?ID=a HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", shop, 64<<20)
	conn.Write(make([]byte, bytes))
	synctest.Wait()
	return conn
}

// If this fails, a few large states stop all writes at a node. Or a laptop that falls asleep during
// an upload keeps other runs from saving their states until they give up.
func TestTerraformSlowUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, func(c *httpapi.Config) { c.MaxBodies = 16 << 20 })
		network := s.serve()
		steady := network.startUpload(t, 3<<20)
		for range 3 {
			network.startUpload(t, 3<<20)
		}
		s.do("PUT", "/v1/kv/k", strings.Repeat("x", 200<<10)).is(201, wire.Applied)
		s.do("LOCK", shop, lockDocument("a")).is(200, wire.Applied)
		s.do("POST", shop+"?ID=a", terraformState(1, 100<<10)).fails(wire.CodeOverloaded)
		trickle := func(seconds int) (err error) {
			for range seconds {
				time.Sleep(time.Second)
				_, err = steady.Write([]byte{0})
			}
			return err
		}
		equal(t, "error of an upload that continues", nil, trickle(40))
		s.do("POST", shop+"?ID=a", terraformState(1, 100<<10)).is(200, wire.Applied)
		if trickle(300) == nil {
			t.Error("an upload can take for ever")
		}
	})
}

// If this fails, force-unlock reports success although the state stays locked.
func TestTerraformUnderWiderLock(t *testing.T) {
	s := newSite(t)
	s.acquire("terraform/", "a script")
	for _, forceUnlock := range []string{`{"ID":"none"}`, ""} {
		s.do("UNLOCK", shopByAnyID, forceUnlock).fails(wire.CodeLockChanged)
	}
	s.do("UNLOCK", shop, lockDocument("late")).is(200, wire.Replayed)
}

// If this fails, a store with a low --max-value works at first, and later refuses every run.
func TestTerraformWithShortValues(t *testing.T) {
	s := newSite(t)
	settings := fsm.DefaultSettings()
	settings.MaxValue = 8 << 10
	s.node.do(t, &fsm.Configure{Settings: settings})
	for i := range 100 {
		s.do("LOCK", shop, lockDocument(fmt.Sprintf("%036d", i))).is(200, wire.Applied)
		s.do("UNLOCK", shopByAnyID, "")
	}
	s.do("LOCK", shop, lockDocument("long"))
	for serial := range 200 {
		s.do("POST", shop+"?ID=long", terraformState(serial, 0)).is(200, wire.Applied)
	}
	s.do("POST", shop+"?ID=long", terraformState(200, 8<<20)).fails(wire.CodeInvalidRequest) // too many parts
}

// If this fails, a late run can use the token of another after the keys were copied to a new store.
func TestTerraformCopiedKeys(t *testing.T) {
	old, s := newSite(t), newSite(t)
	old.do("LOCK", shop, lockDocument("late"))
	const locks = "/v1/kv/" + shopKeys + "locks"
	s.do("PUT", locks, old.do("GET", locks, "").body).is(201, wire.Applied)
	s.do("LOCK", shop, lockDocument("new")).is(200, wire.Applied)
	s.do("POST", shop+"?ID=late", "{}").fails(wire.CodeNotHolder)
}

// If this fails, somebody who may write one state can make short requests use up a node.
func TestTerraformForgedKeys(t *testing.T) {
	s := newSite(t)
	token := decode[wire.TerraformChanged](s.do("LOCK", shop, lockDocument("a"))).Token
	forge := func(key, value string) {
		s.node.do(t, &fsm.Put{Key: shopKeys + key, Value: []byte(value), Token: token})
	}
	state := terraformState(1, 100<<10)
	s.do("POST", shop+"?ID=a", state)
	forge("index", strings.Replace(s.do("GET", "/v1/kv/"+shopKeys+"index", "").body, fmt.Sprint(`"size":`, len(state)), `"size":1`, 1))
	s.do("GET", shop, "").fails(wire.CodeInternal) // the size decides how many may read at once

	list := "[" + strings.Repeat("{},", 80_000) + "{}]"
	forge("index", `{"versions":`+list+"}")
	forge("locks", `{"runs":`+list+"}")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.do("GET", shop, "").fails(wire.CodeInternal)
	s.do("LOCK", shop, lockDocument("b")).is(423, wire.Refused)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 8<<20 {
		t.Errorf("two requests allocated %d bytes", used)
	}
}
