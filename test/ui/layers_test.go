//go:build linux

package ui

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// putKinds stores values under a prefix. Each row has a name, a value and a kind.
func putKinds(t *testing.T, n *harness.Node, prefix string, rows ...[3]string) {
	t.Helper()
	harness.Await(t, "cluster level 4", func() bool { return n.Status(t).Level >= 4 })
	txn := wire.Txn{Resource: prefix}
	for _, row := range rows {
		txn.Ops = append(txn.Ops, wire.TxnOp{Op: wire.OpPut, Key: prefix + row[0], Value: wire.MakeValue([]byte(row[1])), Kind: row[2]})
	}
	harness.Decode[wire.Committed](t, n.Send(t, "POST", "/v1/txn", nil, txn))
}

// rowsOfLayers is the text of the table, with a line for each row and a bar between cells.
const rowsOfLayers = `[...document.querySelectorAll(".layers-table tbody tr")].map((row) =>
	[...row.cells].map((cell) => cell.innerText.replace(/\s+/g, " ").trim()).join(" | ").trim()).join("\n")`

// seeRows waits until the table has exactly these rows.
func (p *tab) seeRows(rows ...string) {
	p.t.Helper()
	want, _ := json.Marshal(strings.Join(rows, "\n"))
	p.await(fmt.Sprintf("%s == %s", rowsOfLayers, want))
}

// If this fails, users can't tell which value a service gets, or in which layer to change it.
func TestMergedValues(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	putKinds(t, n, "cfg/defaults/", [3]string{"debug", "false", "boolean"}, [3]string{"limits/rps", "100", "number"},
		[3]string{"log/level", "info", "string"}, [3]string{"password", "hunter1", "string"})
	putKinds(t, n, "cfg/prod/web/", [3]string{"limits/rps", "2500", "number"}, [3]string{"password", "hunter2", "string"},
		[3]string{"upstream", "billing.internal", "string"})
	n.Put(t, "_schema/cfg/prod/web/password", `{"writeOnly":true}`, nil)
	secret := wire.NewSecret()
	changeAccess(t, n, wire.AccessChange{
		Principals: []wire.Principal{{Name: "web-team", Grants: []wire.Grant{
			{Prefix: "cfg/defaults/", Rights: []string{"read"}}, {Prefix: "cfg/prod/web/", Rights: []string{"read"}},
		}}},
		Credentials: []wire.Credential{credentialOf("web-team", secret)},
	})

	p := open(t, n.URL+"/ui/#/keys?key=cfg/prod/web/")
	p.signIn(secret.Text)
	merge := func(layers string, texts ...string) {
		t.Helper()
		p.fill("[name=prefix]", layers)
		p.click("form [type=submit]")
		p.see(texts...)
	}
	p.press("Merged values")
	merge("cfg/defaults/\ncfg/prod/web/")
	p.seeRows("debug | false boolean | cfg/defaults/ |",
		"limits/rps | 2500 number | cfg/prod/web/ | cfg/defaults/ 100 number",
		"log/level | info string | cfg/defaults/ |",
		"password | Hidden string | cfg/prod/web/ | cfg/defaults/ Hidden string",
		"upstream | billing.internal string | cfg/prod/web/ |")
	p.await(`!document.body.outerHTML.includes("hunter")`)
	p.checkLooks("merged")

	// The filter looks at names. A text of one prefix must not hide the other layer.
	p.fill(".filter", "defaults")
	p.see("No key matches")
	p.fill(".filter", "RPS")
	p.seeRows("limits/rps | 2500 number | cfg/prod/web/ | cfg/defaults/ 100 number")
	commit(t, n.Client, "cfg/prod/web/", "", map[string]string{"limits/rps": deleted})
	p.seeRows("limits/rps | 100 number | cfg/defaults/ |")

	// Names and values stay text. UTF-16 would sort these two names the other way around.
	commit(t, n.Client, "cfg/defaults/", "", map[string]string{"x/<b>": "<img src=x>\u202e", "x/\uff21": "a", "x/\U0001f600": "b"})
	commit(t, n.Client, "cfg/prod/web/", "", map[string]string{"x/\U0001f600": "c"})
	p.fill(".filter", "x/")
	p.seeRows("x/<b> | <img src=x>‹U+202E› string | cfg/defaults/ |", "x/\uff21 | a string | cfg/defaults/ |",
		"x/\U0001f600 | c string | cfg/prod/web/ | cfg/defaults/ b string")

	merge("cfg/prod/web\n cfg/defaults/\ncfg/prod/web/typo", "cfg/prod/web/typo/ has no keys")
	p.await(rowsOfLayers + `.includes("b string | cfg/defaults/ | cfg/prod/web/ c string")`)
	merge("cfg/defaults/\ncfg/prod/api/", "You may not read a layer", "without cfg/prod/api/")
	p.seeRows()
	merge(strings.Repeat("cfg/defaults/\n", 11), "Too many layers")
	p.visit("#/merged?prefix=cfg/defaults/debug")
	p.see("must end in a slash")
}

// If this fails, production can differ from staging, and the console doesn't show it.
func TestCompare(t *testing.T) {
	t.Parallel()
	n := harness.StartProtected(t, 1).Nodes[0]
	putKinds(t, n, "cfg/defaults/", [3]string{"timeout", "2s", "string"})
	putKinds(t, n, "cfg/staging/web/", [3]string{"debug", "false", "boolean"}, [3]string{"limits/rps", "100", "number"},
		[3]string{"new-cart", "true", "boolean"}, [3]string{"port", "8080", "number"})
	putKinds(t, n, "cfg/prod/web/", [3]string{"debug", "false", "string"}, [3]string{"limits/rps", "2500", "number"},
		[3]string{"port", "8080", "number"}, [3]string{"timeout", "2s", "string"})
	address := "10.0.0.1"
	harness.Decode[wire.Granted](t, n.Acquire(t, "cfg/prod/web/servers/a", nil, wire.Acquire{Holder: "a", TTLMs: 600_000, Value: &address}))

	p := open(t, n.URL+"/ui/#/keys?key=cfg/staging/web/")
	p.signIn(addPrincipal(t, n, "on-call", "cfg/", "read"))
	p.press("Compare")
	p.fill("[name=right]", "cfg/prod/web/")
	p.click("form [type=submit]")
	differences := []string{
		"debug | false boolean cfg/staging/web/ | false string cfg/prod/web/ | Type",
		"limits/rps | 100 number cfg/staging/web/ | 2500 number cfg/prod/web/ | Value Lines",
		"new-cart | true boolean cfg/staging/web/ | No such key | Only left",
		"timeout | No such key | 2s string cfg/prod/web/ | Only right",
	}
	p.seeRows(differences...)
	p.checkLooks("compare")
	p.visit("#/compare?left=cfg/defaults/&left=cfg/staging/web/&right=cfg/defaults/&right=cfg/prod/web/")
	p.seeRows(differences[:3]...)
	p.visit("#/compare?left=cfg/staging/web/&right=other/")
	p.see("You may not read a layer")

	// A difference may be far into a value. That of a secret is named, but not shown.
	commit(t, n.Client, "cfg/a/", "", map[string]string{"page": "<html>\n<h1>old</h1>\n", "password": "hunter1"})
	commit(t, n.Client, "cfg/b/", "", map[string]string{"page": "<html>\n<h1>new</h1>\n", "password": "hunter2"})
	n.Put(t, "_schema/cfg/b/password", `{"writeOnly":true}`, nil)
	p.visit("#/compare?left=cfg/a/&right=cfg/b/")
	p.await(rowsOfLayers + `.endsWith("password | Hidden string cfg/a/ | Hidden string cfg/b/ | Value")`)
	p.press("Lines")
	p.see("<h1>old</h1>", "<h1>new</h1>")
	p.await(`!document.body.outerHTML.includes("hunter")`)
	p.press("Close")

	// Large trees are compared to their ends, and come page by page.
	many := map[string]string{}
	for i := range 4000 {
		many[fmt.Sprintf("k%04d", i)] = fmt.Sprint("value-", i, ".")
	}
	commit(t, n.Client, "cfg/big1/", "", many)
	commit(t, n.Client, "cfg/big2/", "", many)
	p.visit("#/compare?left=cfg/big1/&right=cfg/big2/")
	p.see("Both sides have the same keys, values and types")
	commit(t, n.Client, "cfg/big2/", "", map[string]string{"k3999": "last"})
	p.pollNow() // the page pauses for twenty times as long as its last read took
	p.seeRows("k3999 | value-3999. string cfg/big1/ | last string cfg/big2/ | Value Lines")
	p.visit("#/merged?prefix=cfg/big1/&prefix=cfg/big2/")
	p.see("value-49.")
	p.seeNo("value-50.")
	p.press("Next")
	p.see("value-50.", "value-99.")
	p.seeNo("value-49.")
}

// If this fails, the console shows another type than programs get for a key that has none stored.
func TestCompareTypes(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	texts := []string{
		"true", "True", "0", "-1.5e3", "010", "+1", "1.", "1\n", "", "null", "1e999",
		"9223372036854775807", "9223372036854775808", "-9223372036854775808",
	}
	var plain, quoted [][3]string
	for i, text := range texts {
		name := fmt.Sprintf("k%02d", i)
		plain, quoted = append(plain, [3]string{name, text, ""}), append(quoted, [3]string{name, text, "string"})
	}
	putKinds(t, n, "plain/", plain...)
	putKinds(t, n, "quoted/", quoted...)
	values := harness.Decode[map[string]any](t, n.Send(t, "GET", "/v1/document/plain/", nil, nil))
	var want []string
	for _, row := range plain {
		switch values[row[0]].(type) {
		case bool:
			want = append(want, row[0]+" boolean")
		case float64:
			want = append(want, row[0]+" number")
		}
	}
	p := open(t, n.URL+"/ui/#/compare?left=plain/&right=quoted/")
	p.see("at revision")
	got := eval[[]string](p, `[...document.querySelectorAll("tbody tr")].map((row) => row.dataset.key + " " + row.querySelector(".badge").textContent)`)
	if !slices.Equal(got, want) {
		t.Errorf("the keys that are no strings: got %q, want %q", got, want)
	}
}
