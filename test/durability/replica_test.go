//go:build linux

package durability

import (
	"net/http"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a worker of a lost site can write in the second one, with a token that was issued after
// the replica had lost touch.
func TestRecoverFromReplica(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 1)
	voter := c.Nodes[0]
	replica := c.Add("r1", voter, "--role", "replica")
	replica.AwaitReady()
	acquire := func(n *harness.Node, resource string) uint64 {
		a := n.Send(t, "POST", "/v1/acquire/"+resource, nil, wire.Acquire{Holder: "worker", TTLMs: 600_000})
		return harness.Decode[wire.Granted](t, a).Token
	}
	seen := acquire(replica, "seen")
	replica.AwaitReady() // it has applied the grant
	replica.Kill()
	voter.Kill()
	voter.Start() // its tokens jump
	voter.AwaitReady()
	unseen := acquire(voter, "unseen")
	voter.Kill()

	if said, err := harness.Command("recover", "--name", replica.Name, "--data", replica.Data(), "--yes"); err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	replica.Start() // with the same flags
	replica.AwaitReady()
	for key, token := range map[string]uint64{"seen": seen, "unseen": unseen} {
		a := replica.Send(t, "PUT", harness.KV(key), harness.Header{wire.HeaderToken: wire.FormatNumber(token)}, "late")
		if a.Status == http.StatusOK || a.Problem().Code != wire.CodeStaleOwner {
			t.Errorf("a write with the %s token gets %d %s", key, a.Status, a.Body)
		}
	}
	if next := acquire(replica, "unseen"); next <= unseen {
		t.Errorf("token %d was issued after %d", next, unseen)
	}
}
