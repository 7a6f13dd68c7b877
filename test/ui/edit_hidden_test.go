//go:build linux

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// valueIsCovered is true if the field of the value shows only dots.
const valueIsCovered = `getComputedStyle(document.querySelector("[name=value], [name=line]")).webkitTextSecurity == "disc"`

// If this fails, a password is shown or damaged on its way into the store, or can't be removed from it.
func TestHiddenKey(t *testing.T) {
	t.Parallel()
	n := startForEdits(t)
	p := open(t, n.URL+"/ui/#/keys?key=app/")
	p.press("New key")
	p.await(`document.activeElement.value == "app/"`)
	p.keys("db_password\t")
	p.await(valueIsCovered + ` && document.querySelector("[name=hide]").checked`)
	p.checkLooks("hidden-new")
	p.keys("20301\r")
	p.see("has the type string, and 1 line")
	p.seeNo("20301")
	p.save("Save", "a new password")
	expectDocument(t, n, `{"db_password":"20301"}`)

	// This one has no recorded type.
	n.Put(t, "app/api_key", "hunter1", nil)
	p.fill(".keys-search input", "api_")
	p.press("app/api_key")
	p.see("Value of v1", "No reason given")
	p.press("Edit")
	p.await(valueIsCovered + ` && !document.querySelector("dialog form").checkValidity()`)
	p.fill("textarea", "1e50\n")
	p.press("Review")
	p.save("Save", "rotation")
	expectDocument(t, n, `{"api_key":"1e50","db_password":"20301"}`)

	p.see("Value of v2")
	p.press("Delete")
	p.save("Delete", "not used")
	expectDocument(t, n, `{"db_password":"20301"}`)
	p.see("Create again", "No key matches")
	p.await(`document.activeElement.ariaLabel == "Selected key"`)
}

// If this fails, a mistake that the console points out for other keys goes unnoticed in a hidden one.
func TestHiddenKeyDetails(t *testing.T) {
	t.Parallel()
	n := startForEdits(t)
	n.Put(t, "secrets/app/json", `{"a":"hunter1"}`, harness.Header{"Content-Type": "application/json"})
	n.Put(t, "app/password", "1234", nil)
	p := open(t, n.URL+"/ui/#/keys?key=secrets/app/json")
	review := func(value string, texts ...string) {
		t.Helper()
		p.fill("textarea", value)
		p.press("Review")
		p.see(texts...)
		p.seeNo("hunter")
	}
	p.press("Edit")
	review(`{"a":"hunter2"`, "This is no JSON")
	p.checkLooks("hidden-warning")
	p.press("Back")
	review(`{"a":"hunter1"}`, "has the type json") // a right guess is not confirmed
	p.seeNo("the same")
	p.await(`!document.querySelector("dialog [type=submit]").disabled`)
	p.press("Discard")

	// The type changes without the value, even if that is replaced meanwhile.
	p.visit("#/keys?key=app/password")
	p.see("app/password")
	p.press("Edit")
	p.await(valueIsCovered + ` && document.querySelector("[name=line]").value == ""`)
	p.pickOption("[name=valueType]", "String")
	n.Put(t, "app/password", "5678", nil)
	p.press("Review")
	p.see("The type changes from number to string.", "The text stays as it is.")
	p.save("Overwrite", "no number")
	expectDocument(t, n, `{"password":"5678"}`)
	p.click("[aria-label='Changes in v3']")
	p.see("The type changes from number to string.")
	p.click("[aria-label='Roll back to v2']")
	p.see("The type changes from string to number.")
	p.seeNo("5678")
	p.press("Cancel")

	p.press("Edit")
	review("hunter3 ", "begins or ends with a space")
	p.press("Back")
	review("hun\u200bter3", "contains an invisible character")
	p.press("Back")
	review("hunter3\nhunter4\n", "2 lines")
	p.save("Save", "several lines")
	expectDocument(t, n, `{"password":"hunter3\nhunter4\n"}`)

	file := filepath.Join(t.TempDir(), "password")
	p.must(os.WriteFile(file, []byte("hunter5\n"), 0o600))
	p.press("Edit")
	p.do(chromedp.SetUploadFiles("[name=file]", []string{file}))
	p.await(`document.querySelector("textarea").value == "hunter5\n" && ` + valueIsCovered)
	p.press("Review")
	p.save("Save", "a file stays exact")
	expectDocument(t, n, `{"password":"hunter5\n"}`)

	// A schema can ask for a hidden number.
	n.Put(t, "_schema/app/pin", `{"type":"integer","writeOnly":true}`, nil)
	p.press("New key")
	p.fill("[name=key]", "app/pin")
	review("4711", "passes the store's schemas")
	p.save("Save", "a number")
	expectDocument(t, n, `{"password":"hunter5\n","pin":4711}`)

	// Once its last password is erased, the node no longer hides the key.
	n.Put(t, "db/url", "postgres://app:hunter6@db/app", nil)
	n.Put(t, "db/url", "postgres://db/app", nil)
	p.visit("#/keys?key=db/url")
	p.see("Value of v2")
	p.click("[aria-label='View v1']")
	p.see("Value of v1")
	harness.Decode[map[string]any](t, n.Send(t, "POST", wire.RouteErase+"db/url", nil, nil))
	p.see("Nothing before v2 is kept")
	if strings.Contains(p.text(), "hunter") {
		t.Error("the erased password is on the screen")
	}
}

// startForEdits starts a node that records types.
func startForEdits(t *testing.T) *harness.Node {
	t.Helper()
	n := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 4", func() bool { return n.Status(t).Level >= 4 })
	return n
}

// expectDocument checks what programs get from app/.
func expectDocument(t *testing.T, n *harness.Node, want string) {
	t.Helper()
	if got := strings.TrimSpace(string(n.Send(t, "GET", "/v1/document/app/", nil, nil).Body)); got != want {
		t.Errorf("the document is %s, want %s", got, want)
	}
}

// If this fails, somebody saves a password that the review calls hidden, and then everybody sees it.
func TestReviewSaysWhatStaysHidden(t *testing.T) {
	t.Parallel()
	n := startForEdits(t)
	n.Put(t, "app/empty/next_token", "", nil)
	p := open(t, n.URL+"/ui/#/keys?key=app/")
	const hidden, shown = "The value is hidden, because it is a password", "After the save, the console and plans show this value"
	for _, c := range []struct {
		key, value string
		covers     bool
		review     string
		isShown    bool
	}{
		{key: "app/next_token", value: "4821", review: shown, isShown: true},
		{key: "app/empty/next_token", value: "4822", review: shown, isShown: true},
		{key: "app/password", value: "/run/password", review: shown, isShown: true},
		{key: "app/motto", value: "swordfish", covers: true, review: shown, isShown: true},
		{key: "app/db_password", value: "4823", review: hidden},
		{key: "app/db", value: "postgres://app:hunter2@db/app", covers: true, review: hidden},
		{key: "app/queue", value: "amqp://app:hunter3@mq/app", review: "After the save, the console hides this value"},
	} {
		p.press("New key")
		p.fill("[name=key]", c.key)
		p.fill("textarea", c.value)
		if c.covers {
			p.await("!(" + valueIsCovered + ")")
			p.click("[name=hide]")
		}
		p.press("Review")
		p.see(c.review)
		if c.isShown {
			p.seeNo(hidden)
			p.seeNo(c.value)
		}
		if c.key == "app/motto" {
			p.checkLooks("hidden-only-here")
		}
		p.fill("[name=reason]", "a new value")
		p.click("dialog [type=submit]")
		p.closeResult("was applied")
		p.await(fmt.Sprintf(`document.querySelector(".key-detail h2").innerText == %q`, c.key))
		if c.isShown {
			p.see(c.value)
		} else {
			p.see(hidden)
		}
	}
}
