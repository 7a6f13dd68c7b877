//go:build linux

package ui

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a team learns of its quota only from a refused write.
func TestQuota(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	awaitLevel2(t, n)
	policy := map[string]int64{"maxKeys": 5, "maxBytes": 1 << 14, "retentionMs": (90 * 24 * time.Hour).Milliseconds()}
	harness.Decode[wire.Changed](t, n.Send(t, "PUT", "/v1/policies/team/", nil, policy))
	commit(t, n.Client, "team/web/", "First rollout", map[string]string{"a": "1", "b": "2", "c": "3", "d": "4"})
	p := open(t, n.URL+"/ui/#/keys?key=team/web/")
	p.hurry()
	p.see("Quota of team/", "4 of 5 keys", "80 %", "of 16 KiB", "kept for 90 days")
	p.checkLooks("quota")
	n.Put(t, "team/other", "5", nil)
	p.press("New key")
	p.keys("e")
	p.press("Review")
	p.see("The store would refuse this", "5 of 5 keys")
	p.press("Discard")
}
