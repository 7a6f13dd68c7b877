//go:build linux

package ui

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, the console undoes only the last part of a change, or a quota refuses its rollback.
func TestUndoInConsole(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	awaitLevel2(t, n)
	good := strings.Repeat("good ", 200)
	commit(t, n.Client, "app/", "First", map[string]string{"a": good, "b": good})
	var last uint64
	for _, key := range []string{"app/a", "app/b"} {
		txn := wire.Txn{Resource: "app/", Ops: []wire.TxnOp{{Op: wire.OpPut, Key: key, Value: wire.MakeValue([]byte("bad"))}}}
		last = harness.Decode[wire.Committed](t, n.Send(t, "POST", "/v1/txn", harness.Header{wire.HeaderChangeID: "bad"}, txn)).Revision
	}
	n.Send(t, "PUT", "/v1/policies/app/", nil, map[string]int{"retentionMs": 3_600_000, "maxBytes": 3500})
	p := open(t, n.URL+"/ui/#/keys?key=app/")
	p.signIn(n.Client.Secret)
	confirm := func(value string) {
		t.Helper()
		p.fill("[name=reason]", "wrong")
		p.press("Roll back")
		p.see("The rollback was applied")
		p.closeResult()
		if got := string(n.Get(t, "app/a").Body); got != value {
			t.Errorf("app/a is %q, want %q", got, value)
		}
	}
	p.see("2 parts")
	p.click(fmt.Sprintf(`[aria-label="Roll back revision %d"]`, last))
	p.see("This changes 2 keys", "It undoes this change")
	confirm(good)

	p.await(`location.hash = "#/keys?key=app/a"`)
	p.click(`[aria-label="Roll back to v2"]`)
	p.see("Roll back to v2?")
	confirm("bad")
}
