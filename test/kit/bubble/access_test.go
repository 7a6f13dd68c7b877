package bubble_test

import (
	"bytes"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a revoked credential works again once the leader has died.
func TestRevocationOutlivesLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin := wire.NewSecret()
		c := bubble.Start(t, 3, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		revoked := wire.NewSecret()
		change := func(change wire.AccessChange) {
			t.Helper()
			if a := c.Nodes[0].Send(t, "POST", wire.RouteAccess, bearer(admin), change); a.Status != http.StatusOK {
				t.Fatal(a)
			}
		}
		change(wire.AccessChange{
			Credentials: []wire.Credential{{ID: revoked.ID, Principal: "admin", Sum: revoked.Sum[:]}},
		})
		leader := c.Leader()
		if a := leader.Put(t, "k", "v", bearer(revoked)); a.Status/100 != 2 {
			t.Fatal(a)
		}
		change(wire.AccessChange{RemoveCredentials: []string{revoked.ID}})
		leader.Kill()
		for _, n := range append(c.Others(leader), leader) {
			if n == leader {
				n.Start()
			}
			n.AwaitReady()
			if a := n.Put(t, "k", "v", bearer(revoked)); a.Problem().Code != wire.CodeUnauthenticated {
				t.Errorf("to a revoked credential, %s says %s", n.Name, a)
			}
			if a := n.Put(t, "k", "v", bearer(admin)); a.Status/100 != 2 {
				t.Errorf("to the administrator, %s says %s", n.Name, a)
			}
		}
		for _, n := range c.Others(leader) {
			var want, got *fsm.State
			harness.Await(t, "two nodes to be at the same index", func() bool {
				want, got = stateOf(t, leader, admin), stateOf(t, n, admin)
				return want.Index() == got.Index()
			})
			if want.Sum() != got.Sum() {
				t.Errorf("at index %d, %s has the sum %x and %s has %x", want.Index(), leader.Name, want.Sum(), n.Name, got.Sum())
			}
		}
	})
}

// stateOf returns the state of a node. Each node makes backups from its own state.
func stateOf(t *testing.T, n *bubble.Node, admin wire.Secret) *fsm.State {
	t.Helper()
	state, _, err := snapshot.Read(bytes.NewReader(n.Send(t, "GET", wire.RouteBackup, bearer(admin), nil).Body), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return state
}

func bearer(s wire.Secret) harness.Header { return harness.Header{"Authorization": "Bearer " + s.Text} }
