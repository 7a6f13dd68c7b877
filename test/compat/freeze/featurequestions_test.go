//go:build unix

package freeze

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

func (r *recorder) removeReplica() {
	keepOnlyRoles := func() {
		members := r.last().Fields["members"].([]any)
		for _, m := range members {
			maps.DeleteFunc(m.(map[string]any), func(name string, _ any) bool {
				return !slices.Contains([]string{"name", "serverId", "voter", "replica"}, name)
			})
		}
		r.last().Fields = map[string]any{"members": members}
	}
	r.get(wire.RouteCluster)
	keepOnlyRoles()
	r.ask("", "DELETE", wire.RouteMembers+"/r1", nil, "")
	keepOnlyRoles()
}

func (r *recorder) readFeatures() {
	r.get(wire.RoutePolicies)
	for _, prefix := range []string{"kept/", "forgotten/", "web/prod/", "typed/"} {
		r.get(wire.RouteHistory + "?prefix=" + prefix)
	}
	r.get(wire.RouteDocument + "typed/")
	r.get(fmt.Sprint(wire.RouteDiff, "?prefix=kept/&values=true&from=", r.firstKept, "&to=", r.treeRevision))
	r.value(fmt.Sprint(harness.KV("kept/a"), "?revision=", r.firstKept-1))
	r.ask(wire.CodeCompacted, "GET", fmt.Sprint(harness.KV("kept/password"), "?revision=", r.firstErased), nil, "")
	r.ask(wire.CodeCompacted, "GET", fmt.Sprint(wire.RouteDiff, "?prefix=forgotten/&from=", r.forgotten), nil, "")
	r.get(wire.RouteRequests + "kept/password?id=erase")
	r.get(wire.RouteRollouts)
	r.get(wire.RouteRollouts + "/web/prod/")
}

// readRestoredFeatures asks for what a backup keeps. The keys of leases end with the restore.
func (r *recorder) readRestoredFeatures() {
	r.get(wire.RoutePolicies)
	drop(r.last().Fields, []string{"maxLockBytes"}) // it depends on the size of the new store
	r.get(wire.RouteDocument + "typed/")
	r.value(harness.KV("kept/a") + "?version=1")
	r.value(harness.KV("kept/deleted") + "?version=1")
	r.get(wire.RouteRollouts + "/web/prod/")
	r.ask(wire.CodeKeyNotFound, "GET", harness.KV("services/a"), nil, "")
	r.write(wire.CodeLimitExceeded, "team/b", "too many", nil)
	r.write(wire.CodeSchemaViolation, "web/test/timout", "1", nil)
}

func (r *recorder) useFeatures() {
	r.write(wire.CodeLimitExceeded, "team/b", "too many", nil)
	r.write(wire.CodeSchemaViolation, "web/test/timout", "1", nil)
	r.ask("", "POST", wire.RouteTxn, nil, fmt.Sprintf(`{"resource":"web/prod/","unchanged":[{"prefix":"web/prod/","since":%d}],"ops":[]}`, r.treeRevision))

	r.ask("", "POST", wire.RouteAcquire+"workers/", id("slot"), slotRequest)
	r.ask(wire.CodeLockHeld, "POST", wire.RouteAcquire+"workers/", nil, slotRequest)
	r.ask("", "POST", wire.RouteAcquire+"session", nil, `{"holder":"next","ttlMs":60000,"value":"second","replace":true}`)
	r.newToken()
	drop(r.last().Fields, []string{"leaseId"})
	r.value(harness.KV("session"))

	r.write("", "services/a", "10.0.0.9", fenced(r.leaseKey, "moved"))
	for _, held := range []struct {
		key  string
		lock wire.Granted
	}{{"services/a", r.leaseKey}, {"workers/1/address", r.slot}, {reportKey, r.report}} {
		r.value(harness.KV(held.key))
		lease := `{"leaseId":"` + held.lock.LeaseID + `"}`
		r.ask("", "POST", wire.RouteRenew+held.lock.Resource, nil, lease)
		r.ask("", "POST", wire.RouteRelease+held.lock.Resource, nil, lease)
		r.ask(wire.CodeKeyNotFound, "GET", harness.KV(held.key), nil, "")
		r.last().Fields = map[string]any{"code": wire.CodeKeyNotFound} // the rest is about the deletion just now
	}
	r.get(wire.RouteRollouts + "/web/prod/")
}

// logIn uses the stored login, and the keys of both issuers.
func (r *recorder) logIn() {
	defer func(admin string) { r.secret = admin }(r.secret)
	r.secret = r.login.Text
	r.get(wire.RouteWhoami)
	r.write("", "app/by-login", "1", nil)
	for _, r.secret = range r.loginTokens {
		r.ask("", "POST", wire.RouteLogin, nil, "")
		drop(r.last().Fields, []string{"id", "secret", "expires"})
	}
}
