//go:build linux

package ui

import "testing"

// If this fails, an edit leaves a dead server in the list, or a temporary flag in the configuration, for ever.
func TestEditKeyWithTTL(t *testing.T) {
	t.Parallel()
	n := startForEdits(t)
	register(t, n.Client, "app/api_key", "hunter1")
	register(t, n.Client, "app/server", "10.0.0.7")
	p := open(t, n.URL+"/ui/#/keys?key=app/")
	for key, value := range map[string]string{"app/api_key": "1e50", "app/server": "10.0.0.8"} {
		before := n.Entry(t, key)
		p.click(`[aria-label="Edit ` + key + `"]`)
		p.fill("textarea", value)
		p.press("Review")
		p.see("The key will still expire")
		p.seeNo("to number")
		p.save("Save", "a correction")
		if got := string(n.Get(t, key).Body); got != value {
			t.Errorf("%s is %q, want %q", key, got, value)
		}
		e := n.Entry(t, key)
		if e.RemainingMs < before.RemainingMs/2 || e.RemainingMs > before.RemainingMs {
			t.Errorf("%s had %d ms left, and now has %d", key, before.RemainingMs, e.RemainingMs)
		}
		if e.Reason != "a correction" {
			t.Errorf("%s has the reason %q", key, e.Reason)
		}
	}

	p.click(`[aria-label="Edit app/server"]`)
	p.click("[name=permanent]")
	p.checkLooks("edit-ttl")
	p.press("Review")
	p.see("The key will be permanent")
	p.save("Save", "it stays")
	expectDocument(t, n, `{"server":"10.0.0.8"}`)

	p.visit("#/keys?key=app/api_key")
	p.press("Delete")
	p.save("Delete", "not used")
	if !n.Entry(t, "app/api_key").Deleted {
		t.Error("app/api_key was not deleted")
	}
}
