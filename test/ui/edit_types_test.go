//go:build linux

package ui

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, an edit turns a kill switch into the string "false", which programs take for true.
func TestEditTypes(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	put := func(key, value, kind string) wire.TxnOp {
		return wire.TxnOp{Op: wire.OpPut, Key: "app/" + key, Value: wire.MakeValue([]byte(value)), Kind: kind}
	}
	ops := []wire.TxnOp{put("pool", "5", ""), put("payments", "true", "boolean"), put("a.io/tls", "false", "string/1")}
	n.Send(t, "POST", "/v1/txn", nil, wire.Txn{Resource: "app/", Ops: ops})
	p := open(t, n.URL+"/ui/#/keys")
	edit := func(key string) {
		t.Helper()
		p.visit("#/keys?key=app/" + key)
		p.see("Value of v1")
		p.press("Edit")
		p.see("Edit app/" + key)
	}
	save := func(want string) {
		t.Helper()
		p.save("Save", "to get "+want)
		p.see("to get " + want)
		if got := string(n.Send(t, "GET", "/v1/document/app/", nil, nil).Body); !strings.Contains(got, want) {
			t.Errorf("the document is %s, and lacks %s", got, want)
		}
	}
	chooseType := func(name string) {
		t.Helper()
		p.await(fmt.Sprintf(`((e) => (e.value = %q, e.dispatchEvent(new Event("change"))))(document.querySelector("[name=valueType]"))`, name))
	}

	// A number refuses other text, and Enter adds no line break.
	edit("pool")
	p.keys("6x\r")
	if eval[bool](p, `document.querySelector("dialog form").checkValidity()`) {
		t.Fatal("6x is accepted as a number")
	}
	p.checkLooks("edit-number")
	p.fill("[name=line]", "6 ")
	p.keys("\r")
	save(`"pool":6`)

	edit("payments")
	p.keys("false")
	p.checkLooks("edit-boolean")
	p.press("Review")
	save(`"payments":false`)

	// The type alone can change, and the name keeps its slash.
	edit("a.io/tls")
	chooseType("boolean")
	p.press("Review")
	p.see("The type changes from string to boolean")
	p.seeNo("the same")
	save(`"a.io/tls":false`)

	p.press("New key")
	p.fill("[name=key]", "app/beta")
	p.fill("textarea", "two\nlines")
	for _, name := range []string{"number", "boolean", ""} {
		chooseType(name)
	}
	p.await(`document.querySelector("textarea").value == "two\nlines"`)
	p.fill("textarea", "false\n")
	p.press("Review")
	p.see("This is a string, which programs may take for true")
	p.checkLooks("edit-type-warning")
	p.press("Back")
	chooseType("boolean")
	p.press("Review")
	save(`"beta":false`)
}

// If this fails, somebody overwrites or overlooks a change of type, because the console calls both values the same.
func TestChangeOfTypeIsShown(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	putKinds(t, n, "app/", [3]string{"port", "80", "number"})
	p := open(t, n.URL+"/ui/#/keys?key=app/port")
	shows := func(change string) {
		t.Helper()
		p.see("The type changes from "+change+".", "The text stays as it is.")
		p.seeNo("the same")
	}
	p.press("Edit")
	p.fill("[name=line]", "81")
	putKinds(t, n, "app/", [3]string{"port", "80", "string"})
	p.press("Review")
	shows("number to string")
	p.see("Their change", "The type changes from string to number.")
	p.checkLooks("edit-type-conflict")
	p.press("Discard")

	p.click("[aria-label='Changes in v2']")
	shows("number to string")
	p.click("[aria-label='Roll back to v1']")
	shows("string to number")
	p.press("Cancel")
	p.visit("#/keys?key=app/")
	p.click(".folder-changes [aria-label^='Changes in']")
	shows("number to string")
}
