//go:build linux

package ui

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// deleted is the value with which commit deletes a key.
const deleted = "(deleted)"

// commit changes keys under a prefix in one transaction, and returns its revision.
func commit(t testing.TB, c harness.Client, prefix, reason string, values map[string]string, tokens ...uint64) uint64 {
	t.Helper()
	txn := wire.Txn{Resource: prefix, Tokens: tokens}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		op := wire.TxnOp{Op: wire.OpPut, Key: prefix + name, Value: wire.MakeValue([]byte(values[name]))}
		if values[name] == deleted {
			op = wire.TxnOp{Op: wire.OpDelete, Key: op.Key}
		}
		txn.Ops = append(txn.Ops, op)
	}
	return harness.Decode[wire.Committed](t, c.Send(t, "POST", "/v1/txn", harness.Header{"Change-Reason": reason}, txn)).Revision
}

// If this fails, users can't see what a folder holds or who changed it, or can't undo a change.
func TestFolder(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	awaitLevel2(t, n)
	ci := n.Client
	ci.Secret = addPrincipal(t, n, "ci", "app/", "read", "write", "lock")
	apply := func(reason string, values map[string]string) uint64 {
		t.Helper()
		lease := harness.Decode[wire.Granted](t, ci.Acquire(t, "app/web/", nil, wire.Acquire{Holder: "runner-7:4242", TTLMs: 600_000}))
		defer ci.Release(t, "app/web/", nil, lease.LeaseID)
		return commit(t, ci, "app/web/", reason, values, lease.Token)
	}
	expect := func(key, value string) {
		t.Helper()
		if got := string(n.Get(t, key).Body); got != value {
			t.Errorf("%s is %q, want %q", key, got, value)
		}
	}
	apply("First rollout", map[string]string{
		"limits/rps": "100", "timeout": "2s", "upstream/host": "billing.internal", "favicon": "\x00\xff",
		"nginx.conf": "worker_processes 4;\nevents {}\n", "blocklist": strings.Repeat("10.0.0.1\n", 20_000),
	})
	sale := apply("More room for the sale", map[string]string{"limits/rps": "250", "limits/burst": "50", "timeout": deleted})
	p := open(t, n.URL+"/ui/#/keys?key=app/web/")
	p.signIn(n.Client.Secret)
	p.see("billing.internal", "worker_processes 4; …", "Binary", "175.8 KiB", "More room for the sale", "ci ·", "Deleted timeout")
	p.checkLooks("folder")
	p.click(fmt.Sprintf(`[aria-label="Changes in revision %d"]`, sale))
	p.await(`document.querySelector("dialog").innerText.match(/limits.burst.*50.*limits.rps.*100.*250.*timeout.*2s/s)`)
	p.closeResult()

	// A rollback acts only on what it has shown.
	rollBack := func(revision uint64, texts ...string) {
		t.Helper()
		p.click(fmt.Sprintf(`[aria-label="Roll back revision %d"]`, revision))
		p.see(texts...)
	}
	rollBack(sale, "This changes 3 keys", "It undoes this change", "takes the folder's lock")
	p.checkLooks("folder-rollback")
	apply("A hotfix", map[string]string{"upstream/host": "<img src=x>"})
	p.fill("[name=reason]", "too much")
	p.press("Roll back")
	p.closeResult("was not applied", "has changed since you saw it")
	p.see("<img src=x>")
	rollBack(sale, "This changes 4 keys", "It undoes 2 changes")
	p.save("Roll back", "too much")
	expect("app/web/timeout", "2s")
	expect("app/web/upstream/host", "billing.internal")
	if !n.Entry(t, "app/web/limits/burst").Deleted {
		t.Error("the rollback has left a key that was added")
	}
	p.see(fmt.Sprintf("rollback to revision …%04d: too much", (sale-1)%10_000))

	p.visit("#/timeline?resource=app/web/")
	p.see("ci (runner-7:4242) changed", "Reason: “More room for the sale”")
	p.await(`document.querySelector(".tl-names strong").textContent == "ci"`)
	p.checkLooks("timeline-authors")

	// A large folder comes page by page. Its rollback does not fence it.
	many := map[string]string{}
	for i := range 4000 {
		many[fmt.Sprintf("k%04d", i)] = fmt.Sprint("value-", i, ".")
	}
	load := commit(t, n.Client, "big/", "Load", many)
	p.visit("#/keys?key=big/")
	p.see("value-24.", "and 3,996 more")
	p.click(".folder-keys .keys-pages button:last-child")
	p.see("value-25.")
	p.seeNo("value-24.")
	p.fill(".folder-keys input", "k3999")
	p.see("value-3999.")
	rollBack(load, "This changes 4,000 keys")
	p.press("More keys")
	p.see("value-19.")
	p.save("Roll back", "wrong folder")
	p.see("No key matches")
	harness.Decode[wire.Written](t, n.Put(t, "big/k0000", "no token", nil))

	// The undo of several changes does not delete a whole folder.
	oldest := commit(t, n.Client, "small/", "", map[string]string{"a": "1"})
	commit(t, n.Client, "small/", "", map[string]string{"b": "1"})
	p.visit("#/keys?key=small/")
	rollBack(oldest, "This can't be rolled back", "would delete them all")
	p.press("Close")

	// Only eight earlier values are kept.
	commit(t, n.Client, "busy/", "", map[string]string{"counter": "0"})
	second := commit(t, n.Client, "busy/", "", map[string]string{"counter": "1", "other": "1"})
	for i := range 8 {
		n.Put(t, "busy/counter", fmt.Sprint(i+2), nil)
	}
	p.visit("#/keys?key=busy/")
	rollBack(second, "This can't be rolled back")
	p.await(`document.querySelector("dialog li").textContent == "counter" && !document.querySelector("dialog [type=submit]")`)
	p.checkLooks("folder-gone")
}

// If this fails, a password is on the screen of everybody who opens its folder.
func TestWriteOnly(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	commit(t, n.Client, "db/", "", map[string]string{"host": "alpha", "pin": "hunter1"})
	change := commit(t, n.Client, "db/", "", map[string]string{"host": "beta", "pin": "hunter2"})
	p := open(t, n.URL+"/ui/#/keys?key=db/pin")
	hidden := func(texts ...string) {
		t.Helper()
		p.see(texts...)
		p.await(`!document.body.outerHTML.includes("hunter")`)
	}
	const note = "it is a password or contains one"
	p.see("hunter2")
	n.Put(t, "_schema/db/@tree", `{"required":["host"],"properties":{"pin":{"type":"string","writeOnly":true}}}`, nil)
	hidden(note)
	p.click(`[aria-label="View v1"]`)
	hidden("Value of v1")
	p.click(`[aria-label="Changes in v2"]`)
	hidden("Changes from v1 to v2")
	p.click(`[aria-label="Roll back to v1"]`)
	hidden("Roll back to v1?")
	p.press("Cancel")

	p.visit("#/keys?key=db/")
	hidden("beta", "Hidden")
	p.click(fmt.Sprintf(`[aria-label="Changes in revision %d"]`, change))
	hidden("alpha", note)
	p.closeResult()
	p.click(fmt.Sprintf(`[aria-label="Roll back revision %d"]`, change))
	hidden("alpha", note)
	p.press("Cancel")
	p.click(`[aria-label="Edit db/pin"]`)
	p.await(`document.querySelector("textarea").value == "" && !document.querySelector("dialog form").checkValidity()`)
	p.fill("textarea", "hunter3")
	p.checkLooks("edit-masked")
	p.press("Review")
	hidden("Your change", note)
	p.save("Save", "rotation")
	if got := string(n.Get(t, "db/pin").Body); got != "hunter3" {
		t.Errorf("the password is %q", got)
	}

	// The schema of a tree also judges deletes, and a misspelled one gets a warning.
	p.visit("#/keys?key=db/host")
	p.press("Delete")
	p.see("The store would refuse this", "db/host is required")
	p.checkLooks("delete-refused")
	p.press("Cancel")
	p.press("New key")
	p.fill("[name=key]", "_schema/db/port")
	p.fill("textarea", `{"type":"integer","maximun":9}`)
	p.press("Review")
	p.fill("[name=reason]", "a limit")
	p.press("Save")
	p.closeResult("was applied", "maximun")
}
