//go:build linux

package fault

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// The steps in this file make the leader of a young cluster propose operations by itself.

// dutyLimit is how long the test waits for a duty while leaders change.
const dutyLimit = 10 * time.Minute

// letLeasesExpire checks that leases end although nobody writes, and not early. It takes several, because
// the entry of a node that has restarted moves the clock, too.
func (y *young) letLeasesExpire() {
	const ttl = 2 * time.Second
	for i := range 3 {
		begin, resource := time.Now(), fmt.Sprint("idle", i)
		want := wire.Acquire{Holder: "young", TTLMs: ttl.Milliseconds()}
		y.ask("POST", wire.RouteAcquire+resource, nil, want, http.StatusCreated)
		y.await("a lease to expire", func() bool { return !y.lock(resource).Held })
		if lasted := time.Since(begin); lasted < ttl-time.Millisecond {
			y.fail("a lease of %s has expired after %s", ttl, lasted)
		}
	}
}

// hangUp checks that a waiter loses its place once its caller is gone, and that the holder keeps the lock.
func (y *young) hangUp(resource string) {
	token := y.acquire(resource, time.Hour)
	want := wire.Acquire{Holder: "waiter", TTLMs: 1_000, WaitMs: time.Hour.Milliseconds()}
	y.await("a waiter", func() bool {
		leader := y.cluster.Leader()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = leader.Do(ctx, "POST", wire.RouteAcquire+resource, nil, want)
		return y.lock(resource).Waiting > 0
	})
	y.awaitDuty("remove a waiter", func() bool { return y.lock(resource).Waiting == 0 })
	if lock := y.lock(resource); !lock.Held || lock.Token != token {
		y.fail("after a waiter has left, the lock with the token %d is %+v", token, lock)
	}
}

// letCredentialExpire checks that the leader removes a credential that has expired, and no other.
func (y *young) letCredentialExpire() {
	expired, valid := credential(wire.NewSecret(), "temporary"), credential(wire.NewSecret(), "temporary")
	expired.Expires, valid.Expires = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	y.changeAccess(wire.AccessChange{Principals: []wire.Principal{restorer("temporary")}, Credentials: []wire.Credential{expired, valid}})
	stored := func(wanted wire.Credential) bool {
		all := harness.Decode[wire.Access](y.t, y.ask("GET", wire.RouteAccess, nil, nil, http.StatusOK)).Credentials
		return slices.ContainsFunc(all, func(c wire.Credential) bool { return c.ID == wanted.ID })
	}
	y.awaitDuty("remove an expired credential", func() bool { return !stored(expired) })
	if !stored(valid) {
		y.fail("a credential was removed before it expired")
	}
}

func (y *young) awaitAudit() {
	y.awaitDuty("audit the replicas", func() bool { return y.countAudit(y.ask("GET", wire.RouteBackup, nil, nil, http.StatusOK)) })
}

// abandonRestore revokes the secret of a restore during its upload. The leader stages the parts before the
// store refuses. It must then remove them, or they would block other restores for ten minutes.
func (y *young) abandonRestore() {
	backup := y.ask("GET", wire.RouteBackup, nil, nil, http.StatusOK).Body
	restore := func(id string) harness.Answer {
		return y.ask("POST", wire.RouteRestore, harness.Header{"Request-Id": id}, string(backup), http.StatusOK, http.StatusConflict)
	}
	y.await("a restore to be abandoned within one term", func() bool {
		leader, term, secret := y.cluster.Leader(), y.term(), wire.NewSecret()
		status := y.restoreWhileRevoked(leader, secret, backup)
		if status == http.StatusOK {
			y.fail("a restore has succeeded with a revoked secret")
		}
		y.await("the parts of a restore to be removed", func() bool {
			// A node tries that only once. After an election, finish the upload instead.
			return restore("after-"+secret.ID).Status == http.StatusOK || y.term() != term && restore(secret.ID).Status == http.StatusOK
		})
		return status == http.StatusUnauthorized && y.term() == term && leader.Role() == "leader"
	})
}

// restoreWhileRevoked adds a secret, and revokes it when n asks for the body of its restore. It returns the
// status, or 0 without a response. The request has the ID of the secret.
func (y *young) restoreWhileRevoked(n *harness.Node, secret wire.Secret, backup []byte) int {
	y.changeAccess(wire.AccessChange{Principals: []wire.Principal{restorer("revoked")}, Credentials: []wire.Credential{credential(secret, "revoked")}})
	revoke := sync.OnceFunc(func() { y.changeAccess(wire.AccessChange{RemoveCredentials: []string{secret.ID}}) })
	request, err := http.NewRequestWithContext(y.t.Context(), "POST", n.URL+wire.RouteRestore, hookedReader{bytes.NewReader(backup), revoke})
	if err != nil {
		y.t.Fatal(err)
	}
	request.ContentLength = int64(len(backup))
	request.Header = http.Header{"Authorization": {"Bearer " + secret.Text}, "Request-Id": {secret.ID}, "Expect": {"100-continue"}}
	client := http.Client{Timeout: harness.Patience, Transport: &http.Transport{ExpectContinueTimeout: harness.Patience, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

// hookedReader calls before ahead of each read.
type hookedReader struct {
	from   io.Reader
	before func()
}

func (r hookedReader) Read(b []byte) (int, error) {
	r.before()
	return r.from.Read(b)
}

// awaitDuty waits until a leader has done something. Each new leader gets the full time again.
func (y *young) awaitDuty(what string, done func() bool) {
	for end := time.Now().Add(dutyLimit); !done(); {
		if time.Now().After(end) {
			y.t.Fatalf("in %s, no leader has lasted long enough to %s", dutyLimit, what)
		}
		term := y.term()
		harness.Await(y.t, "the leader to "+what, func() bool {
			y.wait(500 * time.Millisecond)
			return done() || y.term() != term
		})
	}
}

func (y *young) term() uint64 {
	return harness.Decode[wire.Status](y.t, y.ask("GET", wire.RouteStatus, nil, nil, http.StatusOK)).Term
}

func (y *young) lock(resource string) wire.Lock {
	return harness.Decode[wire.LockDetail](y.t, y.ask("GET", wire.RouteLocks+"/"+resource, nil, nil, http.StatusOK)).Lock
}

func (y *young) changeAccess(change wire.AccessChange) {
	y.ask("POST", wire.RouteAccess, harness.Header{"Request-Id": fmt.Sprint("access-", y.now())}, change, http.StatusOK)
}

func restorer(name string) wire.Principal {
	return wire.Principal{Name: name, Grants: []wire.Grant{{Rights: []string{"restore"}}}}
}
