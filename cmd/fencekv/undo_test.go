package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// yamlOfKeys returns a file in which count keys have the same value.
func yamlOfKeys(name string, count int, value string) string {
	var file strings.Builder
	for i := range count {
		fmt.Fprintf(&file, "%s%d: %s\n", name, i, value)
	}
	return file.String()
}

// If this fails, rollback exits with 0 and leaves a part of the bad values.
func TestUndoIsWhole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		good := yamlOfKeys("k", 5, "good")
		p.run("apply - app/ --in-parts", good, 0, "")
		p.run("import - app/", yamlOfKeys("k", 9, "bad"), 0, "")
		p.run("rollback app/", "", 0, "9 keys rolled back")
		operator := p.withoutToken(p.store.Nodes[0].URL)
		operator.run("apply - web/ --reason tuning", "k0: bad", 0, "")
		operator.run("rollback web/ --reason regret", "", 0, "")
		p.run("decisions", "", 0, "(?s)regret.*tuning")

		// The tree with a schema is only valid whole, and lies on the border of the parts.
		operator.run(`put _schema/app/m/@tree {"minProperties":4}`, "", 0, "")
		p.run("diff - app/ --in-parts --out PLAN", yamlOfKeys("k", 3998, "bad")+yamlOfKeys("m/k", 4, "bad"), 0, "")
		p.interrupt("apply PLAN", true)
		p.run("apply PLAN", "", 0, `\n4 changes applied`)
		p.run("history app/ --limit 1", "", 0, `in 2 parts`)
		p.run("rollback app/", "", 0, "(?s)It takes 2 transactions.*4002 keys rolled back")
		p.run("rollback app/", "", wire.ExitUsage, "is a rollback itself")
		p.run("diff - app/ --prune --exit-code", good, 0, "")
	})
}

// If this fails, --in-parts passes its review and then fails halfway.
func TestReviewAddsUpParts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		operator := p.withoutToken(p.store.Nodes[0].URL)
		file := yamlOfKeys("k", 4010, "v")
		operator.run("policy set app/a/ --max-keys 4005", "", 0, "")
		p.run("apply - app/a/ --in-parts", file, wire.ExitUsage, "quota of 4005 keys")
		operator.run("put _schema/app/b/@tree {}", "", 0, "")
		p.run("apply - app/b/ --in-parts", file, wire.ExitUsage, "must fit into one transaction")
		p.run("export app/", "", wire.ExitNotFound, "")

		// This tree is never too large, but its change is.
		p.run("apply - app/b/", yamlOfKeys("old", 2010, "v"), 0, "")
		p.run("apply - app/b/ --in-parts --prune --yes --accept-file -", yamlOfKeys("new", 2000, "v"), 0, "")
		operator.run(`put _schema/app/b/@tree {"not":{"required":["old0","old999"]}}`, "", 0, "")
		p.run("rollback app/b/", "", wire.ExitServer, "would stop a rollback in parts")
		operator.run("put _schema/app/b/@tree {}", "", 0, "")
		p.run("rollback app/b/", "", 0, "4010 keys rolled back")
	})
}

// If this fails, a quota accepts a value and then refuses the rollback of its key.
func TestUndoOfKeyFitsQuota(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPipeline(t)
		p.withoutToken(p.store.Nodes[0].URL).run("policy set app/ --retention 1d --max-bytes 3KiB", "", 0, "")
		p.run("put app/a "+strings.Repeat("g", 1000), "", 0, "")
		p.run("put app/a "+strings.Repeat("b", 1000), "", 0, "")
		for range 2 {
			p.run("rollback app/a --request-id undo", "", 0, "v3")
		}
		p.run("get app/a", "", 0, "^ggg")
	})
}
