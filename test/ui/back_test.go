//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, somebody who looks at the keys of a long list must page to each one from the start.
func TestBackKeepsThePage(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	values := map[string]string{"a": "other"}
	for i := range 60 {
		values[fmt.Sprintf("k%02d", i)] = "v"
	}
	commit(t, n.Client, "app/", "", values)
	p := open(t, n.URL+"/ui/#/keys")
	for _, list := range []struct{ route, card, first string }{
		{"#/keys?key=app/", ".folder-keys", "app/k25"},
		{"#/merged?prefix=app/", ".layers-table", "k50"},
	} {
		beginsWith := func(key string) {
			t.Helper()
			p.await(fmt.Sprintf(`document.querySelector("%s :is(li, tbody tr)").dataset.key.endsWith(%q)`, list.card, key))
		}
		p.visit(list.route)
		beginsWith("a")
		p.fill(list.card+" input", "k")
		beginsWith("k00")
		p.click(list.card + " .keys-pages button:last-child")
		beginsWith(list.first)
		p.click(list.card + " a")
		p.see("Value of v1")
		eval[bool](p, `(history.back(), true)`)
		beginsWith(list.first)
		p.await(fmt.Sprintf(`document.querySelector("%s input").value == "k"`, list.card))
	}
}
