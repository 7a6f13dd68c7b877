package cluster_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, an expired credential works again once a clock is set back, or a leader with a wrong clock
// locks everybody out for good.
func TestExpiredCredentials(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		other, _ := w.followers(leader)
		net.setClocks(2*time.Minute, other) // no majority agrees, so the leader stays
		net.setClocks(365*24*time.Hour, leader)
		change := &fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "ann"}}}
		for id, expires := range map[string]time.Duration{"old": -6 * time.Minute, "new": -time.Minute, "valid": 24 * time.Hour} {
			change.Credentials = append(change.Credentials, fsm.Credential{ID: id, Principal: "ann", Expires: time.Now().Add(expires).UnixMilli()})
		}
		_, err := net.node(leader).Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: "r", Credential: fsm.SocketCredential}, change))
		if err != nil {
			return false
		}
		check := func(want ...string) {
			t.Helper()
			state, _ := net.node(leader).Stale()
			for _, id := range []string{"old", "new", "valid"} {
				if known := state.Credential(id) != nil; known != slices.Contains(want, id) {
					t.Errorf("the store knows %s: %t", id, known)
				}
			}
		}
		time.Sleep(70 * time.Second)
		if w.awaitLeader("") != leader {
			return false
		}
		check("old", "new", "valid") // the clock of the leader is wrong
		net.mu.Lock()
		net.nodes[leader].ahead = 0
		net.mu.Unlock()
		time.Sleep(70 * time.Second)
		check("new", "valid") // whoever leads
		return true
	})
}

// If this fails, logins stay in the store for ever.
func TestExpiredLogins(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		node := net.node(w.awaitLeader(""))
		issuer := fsm.Issuer{Name: "ci", URL: "ci", Audience: "kv", Mappings: []fsm.Mapping{{Subject: "main", Principal: "ann"}}}
		credential := fsm.Credential{ID: "old", Principal: "ann", Expires: time.Now().Add(-6 * time.Minute).UnixMilli()}
		for _, op := range []fsm.Op{
			&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "ann"}}, Issuers: []fsm.Issuer{issuer}},
			&fsm.LogIn{Login: fsm.Login{Credential: credential, Issuer: "ci", Subject: "main"}, IssuerSum: issuer.Sum()},
		} {
			d, err := node.Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: "r", Credential: fsm.SocketCredential}, op))
			if err != nil {
				return false
			}
			if d.Outcome != fsm.OutcomeApplied {
				t.Errorf("%s: %s", d.Op, d.Code)
			}
		}
		time.Sleep(140 * time.Second)
		if count := node.Access().LoginCount(); count != 0 {
			t.Errorf("%d logins are left", count)
		}
		return true
	})
}
