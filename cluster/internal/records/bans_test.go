package records

import (
	"errors"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a node runs although an earlier release has banned it, or that release would run a node that
// this one has banned.
func TestStoredBans(t *testing.T) {
	for _, c := range []struct {
		ban         Ban
		key, stored string
		says        string
	}{
		{Ban{Cause: Recovering}, "fencekv/recovering", "\x00\x00\x00\x00\x00\x00\x00\x01", "run fencekv recover again"},
		{Ban{Cause: Forked, ClusterID: "c1", Index: 7}, "fencekv/fork", `{"ClusterID":"c1","Index":7}`, "at entry 7"},
		{Ban{Cause: Replaced, ClusterID: "c1", Address: "h:1"}, "fencekv/replaced", `{"ClusterID":"c1","Address":"h:1"}`, "runs as this node, at h:1"},
	} {
		t.Run(c.key, func(t *testing.T) {
			stable := nodetest.OpenStores(t, t.TempDir()).Stable
			if err := CheckBans(stable, "c1"); err != nil {
				t.Fatalf("a new node is banned: %v", err)
			}
			var err error
			if c.ban.Cause == Recovering {
				err = WhileBanned(stable, func() error { return c.ban })
			} else {
				err = c.ban.Impose(stable)
			}
			if stored, _ := stable.Get([]byte(c.key)); !errors.Is(err, c.ban) || string(stored) != c.stored {
				t.Errorf("stored %q, %v, want %q", stored, err, c.stored)
			}
			err = CheckBans(stable, "c1")
			if err != c.ban || !strings.Contains(err.Error(), c.says) || errors.Is(err, ErrCopied) != (c.ban.Cause == Replaced) {
				t.Errorf("the next start gets %#v: %[1]v", err)
			}
			if err := CheckBans(stable, "recovered"); (err != nil) != (c.ban.Cause == Recovering) {
				t.Errorf("in another cluster: %v", err)
			}
		})
	}
}
