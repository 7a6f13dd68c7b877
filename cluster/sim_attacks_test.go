package cluster_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const simRevocationLimit = 10 * time.Second

// simSite is a cluster with access control and the HTTP API on each node. It is for attacks whose
// answers depend on time.
type simSite struct {
	*simWorld
	rng  *rand.Rand
	apis map[string]*httpapi.Handler // by node
	ops  wire.Secret
}

// runAttack runs attack on a new site, which has the key k.
func runAttack(t *testing.T, attack func(s *simSite)) {
	t.Helper()
	runStory(t, func(w *simWorld, net *simNet) bool {
		w.newest = w.agree("at the beginning")[0].Revision()
		w.protect()
		s := &simSite{simWorld: w, rng: rand.New(rand.NewPCG(1, 1)), apis: map[string]*httpapi.Handler{}}
		for _, name := range net.names {
			s.apis[name] = newAPI(httpapi.Config{Node: net.node(name), RevocationLimit: simRevocationLimit})
			defer s.apis[name].Drain()
		}
		s.ops = s.addCaller("ops", 1_000_000, 0)
		s.expect("n1", s.ops, "PUT /v1/kv/k", "201")
		w.agree("before the attack")
		attack(s)
		return true
	})
}

// addCaller adds a principal with all rights, and returns its secret.
func (s *simSite) addCaller(name string, rate, expires int64) wire.Secret {
	secret := wire.NewSecret()
	s.changeAccess(s.rng, "admin-add-"+name, &fsm.ChangeAccess{
		Principals:  []fsm.Principal{{Name: name, Grants: []fsm.Grant{{Rights: fsm.AllRights}}, Limits: fsm.PrincipalLimits{Rate: rate}}},
		Credentials: []fsm.Credential{{ID: secret.ID, Principal: name, Sum: secret.Sum, Expires: expires}},
	})
	s.agree("with the principal " + name)
	return secret
}

// answer sends a request, which is a method and a path. It returns the status, and for a refusal also the
// code, the outcome and the limit.
func (s *simSite) answer(node string, secret wire.Secret, request string) string {
	method, path, _ := strings.Cut(request, " ")
	answer := ask(s.t.Context(), s.apis[node], secret, method, path)
	var p wire.Problem
	if answer.Code >= 400 {
		_ = json.Unmarshal(answer.Body.Bytes(), &p) // if it fails, the code is missing
	}
	return strings.TrimSpace(fmt.Sprintln(answer.Code, p.Code, p.Outcome, p.Limit))
}

func (s *simSite) expect(node string, secret wire.Secret, request, want string) {
	s.t.Helper()
	if got := s.answer(node, secret, request); got != want {
		s.t.Errorf("%s at %s: %s, want %s", request, node, got, want)
	}
}

// flood sends a request many times at once. want says how often each answer must come. Meanwhile,
// ops must be able to write.
func (s *simSite) flood(node string, secret wire.Secret, request string, want map[string]int) {
	s.t.Helper()
	var mu sync.Mutex
	var all sync.WaitGroup
	got := map[string]int{}
	for _, times := range want {
		for range times {
			all.Go(func() {
				answer := s.answer(node, secret, request)
				mu.Lock()
				defer mu.Unlock()
				got[answer]++
			})
		}
	}
	time.Sleep(time.Millisecond) // all have arrived
	s.expect(node, s.ops, "PUT /v1/kv/k", "200")
	all.Wait()
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("%s at %s (-want +got):\n%s", request, node, diff)
	}
}

const unauthenticated = "401 unauthenticated not_applied"

// If this fails, whoever can set the clocks back can use a secret that has expired.
func TestClockSetBack(t *testing.T) {
	runAttack(t, func(s *simSite) {
		bill := s.addCaller("bill", 0, time.Now().Add(time.Hour).UnixMilli())
		try := func(ahead time.Duration, request, want string) {
			s.t.Helper()
			s.net.mu.Lock()
			for _, node := range s.net.nodes {
				node.ahead = ahead
			}
			s.net.mu.Unlock()
			for node := range s.apis {
				s.expect(node, bill, request, want)
			}
		}
		try(0, "PUT /v1/kv/k", "200")
		try(24*time.Hour, "PUT /v1/kv/k", unauthenticated)
		time.Sleep(70 * time.Second) // the leader removes the credential
		try(0, "PUT /v1/kv/k", unauthenticated)
		try(0, "GET /v1/kv/k?consistency=stale", unauthenticated)
	})
}

// If this fails, somebody who was revoked can read for as long as they can keep a node from the others.
func TestRevokedWhileCutOff(t *testing.T) {
	const read = "GET /v1/kv/k?consistency=stale"
	runAttack(t, func(s *simSite) {
		for _, role := range []string{"follower", "leader"} {
			bill, node := s.addCaller(role, 0, 0), s.awaitLeader("")
			limit := time.Now().Add(simRevocationLimit)
			if role == "follower" {
				node, _ = s.followers(node)
			}
			s.net.Silence(node)
			revoke := fsm.NewCommand(s.request("admin-revoke-"+role), &fsm.ChangeAccess{RemoveCredentials: []string{bill.ID}})
			if d, err := s.net.node(s.awaitLeader(node)).Propose(s.t.Context(), time.Minute, revoke); err != nil || d.Code != fsm.AccessChanged {
				s.t.Fatalf("revoke: %+v, %v", d, err)
			}
			time.Sleep(time.Until(limit) - time.Second)
			s.expect(node, bill, read, "200")
			time.Sleep(time.Second + 50*time.Millisecond) // a heartbeat may have been on its way
			if role == "leader" {
				time.Sleep(time.Second) // it counts from when it has stepped down
			}
			s.expect(node, bill, read, "503 no_leader not_applied")
			s.net.Heal()
			s.agree("after the cut")
			s.expect(node, bill, read, unauthenticated)
		}
	})
}

// If this fails, one caller can keep one of the nodes busy, with wrong secrets or with writes.
func TestFloodsOnAllNodes(t *testing.T) {
	runAttack(t, func(s *simSite) {
		bill := s.addCaller("bill", 20, 0)
		for node := range s.apis {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // failures are counted for each second
			s.flood(node, wire.NewSecret(), "GET /v1/kv/k", map[string]int{unauthenticated: 10, "429 too_many_requests not_applied": 990})
			// Two writes may be ahead of the rate, one is due now, and twenty within a second.
			s.flood(node, bill, "PUT /v1/kv/k", map[string]int{"200": 23, "429 too_many_requests not_applied rate": 27})
		}
	})
}

// If this fails, callers that never finish their requests can use up the connections of one of the nodes.
func TestUnfinishedOnAllNodes(t *testing.T) {
	runAttack(t, func(s *simSite) {
		head := "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " + s.ops.Text + "\r\n"
		var all sync.WaitGroup
		for node, api := range s.apis {
			port, server := s.net.Listen(node, 80), httpapi.NewHTTPServer("", api)
			go server.Serve(port)
			defer server.Close()
			for request, want := range map[string]string{
				"":                                       `"" after 5s`,
				head:                                     `"" after 5s`,
				head + "Content-Length: 10\r\n\r\nshort": `"HTTP/1.1 400 Bad Request" after 30s`,
			} {
				all.Go(func() {
					here, err := s.net.Dial(context.Background(), node)(context.Background(), "tcp", port.Addr().String())
					if err != nil {
						s.t.Error(err)
						return
					}
					defer here.Close()
					begun := time.Now()
					_, _ = io.WriteString(here, request) // if it fails, the answer is wrong
					text, _ := io.ReadAll(here)
					line, _, _ := bytes.Cut(text, []byte("\r\n"))
					if got := fmt.Sprintf("%q after %s", line, time.Since(begun).Truncate(time.Second)); got != want {
						s.t.Errorf("%q at %s: %s, want %s", request, node, got, want)
					}
				})
			}
		}
		all.Wait()
	})
}

// If this fails, an administrator can hide what they did behind a lot of refused writes.
func TestRefusalsLeaveEvidence(t *testing.T) {
	runAttack(t, func(s *simSite) {
		backup := s.image(s.agree("before the backup")[0])
		if _, err := s.net.node("n1").Restore(s.t.Context(), bytes.NewReader(backup), cluster.RestoreOrder{Request: s.request("admin-restore")}); err != nil {
			s.t.Fatal(err)
		}
		s.newest = s.agree("after the restore")[0].Revision()
		s.send(s.rng, "admin-lock", func(string) fsm.Op {
			return &fsm.Acquire{Resource: "app/x", Holder: "A", LeaseID: "lease", TTLMs: 60_000}
		})
		s.expect("n1", s.ops, "POST /v1/revoke/app/x", "200")
		s.expect("n1", s.ops, "POST /v1/require/app/x", "200")
		joiner := cluster.Joiner{Name: "n4", ServerID: "n4-1", RaftAddress: "nowhere"}
		if _, err := s.net.node(s.awaitLeader("")).Join(s.t.Context(), joiner, fsm.Who{Principal: "ops", Credential: s.ops.ID}); err != nil {
			s.t.Fatal(err)
		}
		list := func(node string) (all []wire.Decision) {
			for _, code := range []fsm.Code{fsm.BreakGlass, fsm.AccessChanged, fsm.Restored, fsm.Revoked, fsm.Required, fsm.Recorded} {
				answer := ask(s.t.Context(), s.apis[node], s.ops, "GET", "/v1/decisions?code="+string(code))
				var page wire.Decisions
				if err := json.Unmarshal(answer.Body.Bytes(), &page); err != nil || len(page.Decisions) == 0 {
					s.t.Errorf("%s lists no event %s: %s", node, code, answer.Body)
				}
				all = append(all, page.Decisions...)
			}
			return all
		}
		before := list("n1")
		const atOnce = 200
		for i := range 2 * fsm.MaxEvents / atOnce {
			s.flood(s.net.names[i%3], s.ops, "PUT /v1/kv/app/x", map[string]int{"428 token_required not_applied": atOnce})
		}
		for node := range s.apis {
			if diff := cmp.Diff(before, list(node)); diff != "" {
				s.t.Errorf("the events at %s (-before +after):\n%s", node, diff)
			}
		}
	})
}
