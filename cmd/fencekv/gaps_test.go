package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// mentions checks that a command succeeds, and whether its output has a text.
func (c *company) mentions(line, stdin, text string, want bool) {
	c.t.Helper()
	j := c.launch(line, stdin)
	j.ends(0, "")
	if strings.Contains(j.out.String(), text) != want {
		c.t.Errorf("%s must mention %q: %t\n%s", line, text, want, &j.out)
	}
}

// If this fails, somebody deletes a line of a file, and doesn't learn that its key stays live.
func TestPlanCountsKeysThatStay(t *testing.T) {
	inCompany(t, func(c *company) {
		const stays = "has 1 key that the source lacks, such as app/extra"
		c.fencekv("put app/server up --ttl 1h", "", 0, "")
		c.fencekv("diff - app/ --exit-code", "a: old", 0, "(?s)already matches.*"+stays+".*--prune")
		c.mentions("apply - app/", "a: old", stays, true)
		c.mentions("apply - app/", "a: new", stays, true)
		c.mentions("apply - app/ -o json", "a: newer", "lacks", false)
		c.mentions("diff - app/ --exclude extra", "a: new", "lacks", false)
		c.mentions("diff - app/ --prune", "a: new", "lacks", false)
		c.mentions("diff - app/", "{a: new, extra: 2}", "lacks", false)
	})
}

// If this fails, a change passes its review, and is refused at the release.
func TestDryRunOfRollout(t *testing.T) {
	inCompany(t, func(c *company) {
		var large strings.Builder
		for i := range fsm.MaxTxnOps {
			fmt.Fprintf(&large, "k%d: 1\n", i)
		}
		for _, dry := range []string{" --dry-run", ""} {
			c.fencekv(inStages+dry, large.String(), wire.ExitUsage, "too large")
		}
		// The fleet may be another one by the time of the release.
		c.fencekv(inStages+" --dry-run --min-consumers 9", "a: new", 0, "warning: .*has 4 consumers")
		c.fencekv(inStages+" --dry-run --min-consumers 9", large.String(), wire.ExitUsage, "too large")
		c.mentions(inStages+" --prune --dry-run", "a: new", "warning", false)
		c.fencekv("get app/a", "", 0, "^old")
	})
}
