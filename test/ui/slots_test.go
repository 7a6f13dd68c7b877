//go:build linux

package ui

import (
	"fmt"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an operator overlooks the workers that wait for a slot, or blames a dead worker for
// deleting its key.
func TestSlotsAndKeysOfLeases(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Leader()
	awaitLevel2(t, n)
	slot := func(holder string, ttlMs int64) wire.Acquire {
		return wire.Acquire{Holder: holder, TTLMs: ttlMs, WaitMs: 600_000, Slots: 2, Key: "address", Value: new(holder + ":8080")}
	}
	dead := harness.Decode[wire.Granted](t, n.Acquire(t, "web/", nil, slot("server-a", 1_000)))
	harness.Await(t, "the end of the lease", func() bool { return n.Entry(t, "web/0/address").Deleted })
	n.Put(t, "web/0/address", "late", harness.Header{wire.HeaderToken: fmt.Sprint(dead.Token)})

	p := open(t, n.URL+"/ui/#/keys?key=web/0/address")
	p.press("Roll back")
	p.see("The value will not expire with a lease")
	p.checkLooks("lease-key-rollback")
	p.press("Cancel")

	n.Acquire(t, "web/", nil, slot("server-b", 600_000))
	n.Acquire(t, "web/", nil, slot("server-c", 600_000))
	var waiter sync.WaitGroup
	waiter.Go(func() { n.Try("POST", "/v1/acquire/web/", nil, slot("server-d", 600_000)) })
	p.see("server-b:8080", "Expires with its lease in ")
	p.checkLooks("lease-key")

	p.visit("#/timeline?resource=web/0/")
	for _, order := range [][2]string{ // the list has the newest first
		{"server-a got the lock", "server-a wrote web/0/address"},
		{"The lease of server-a expired", "The store deleted web/0/address, because the lease of server-a had ended."},
	} {
		p.see(order[:]...)
		p.await(fmt.Sprintf("document.body.innerText.indexOf(%q) > document.body.innerText.indexOf(%q)", order[0], order[1]))
	}
	p.see("was refused, because its lock had ended.", "silent")
	p.checkLooks("lease-key-timeline")

	p.visit("#/locks")
	p.see("web/1/\tserver-c", "1 waiting for web/")
	p.checkLooks("slots")
	p.press("1 waiting for web/")
	p.see("1. server-d", "Locks under this prefix", "web/0/\tserver-b")
	p.checkLooks("slots-prefix")
	p.press("web/1/")
	p.see("the key web/1/address is deleted", "1 waiting for web/")
	p.seeNo("Nobody is waiting")
	p.checkLooks("slot")
	p.press("Revoke")
	p.see("The key web/1/address will be deleted.", "Others wait for web/")
	p.checkLooks("slot-revoke")
	p.press("Revoke token")
	p.see("Applied at revision", "Nobody is waiting")
	waiter.Wait()
	p.press("web/1/address")
	p.see("server-d:8080")
}
