//go:build unix

package freeze

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/everyop"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const (
	day       = 86_400_000
	stateURL  = wire.RouteTerraform + "shop/prod"
	stateLock = "5c1f4e0a-7b1d-4c58-9d0e-2f6a3b8c9d10"
)

// farFuture is when all credentials expire, so that the data gives the same responses on any date.
var farFuture = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// story fills a store with data of every kind, and remembers what is needed to ask for it.
type story struct {
	t *testing.T
	c *harness.Cluster
	n *harness.Node

	app, revoked wire.Secret // of the principal app

	beforeRestore, stale, released, revokedLock wire.Granted // their tokens are not valid
	lapsed                                      wire.Granted // its token still is
	job, tree, queued                           wire.Granted // held

	features

	admin     fsm.Request // without an ID
	state     *fsm.State  // after proposeRest
	lastEvent uint64      // of the evidence log; a start may add more
}

func (s *story) tell() {
	s.addAccess()
	s.changeMembers()
	s.restore()   // early, because it ends all locks
	s.forgetKey() // the same, because a day passes
	s.writeKeys()
	s.takeLocks()
	s.saveTerraformState()
	s.setPolicies()
	s.writeTree()
	s.writeDocument()
	s.takeLeaseKeys()
	s.rollOut()
	s.sendScenarios()
	s.addIssuers()
	s.addReplica()
	s.proposeRest()
	s.appendRest()
}

func (s *story) addAccess() {
	s.app, s.revoked = wire.NewSecret(), wire.NewSecret()
	credential := func(secret wire.Secret) wire.Credential {
		return wire.Credential{ID: secret.ID, Principal: "app", Sum: secret.Sum[:], Expires: farFuture}
	}
	s.send("POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals: []wire.Principal{
			{
				Name: "app", Subjects: []string{"spiffe://example.org/app"},
				Grants: []wire.Grant{{Prefix: "app/", Rights: []string{"read", "write"}}, {Prefix: "tree/", Rights: []string{"write", "lock"}}},
				Limits: wire.PrincipalLimits{Locks: 11, Waiters: 12, InFlight: 13, Watches: 14, Rate: 1500},
			},
			{Name: "former", Disabled: true, Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Grants: []wire.Grant{{Rights: []string{"backup"}}}},
			{Name: "consumer", Grants: []wire.Grant{{Prefix: "web/prod/", Rights: []string{"read", "rollout"}}}},
		},
		Credentials: []wire.Credential{credential(s.app), credential(s.revoked)},
	})
	s.send("POST", wire.RouteAccess, nil, wire.AccessChange{RemoveCredentials: []string{s.revoked.ID}})
}

func (s *story) changeMembers() {
	guest := s.c.Add("n2", s.n)
	s.n.AwaitVoter(s.t, "n2")
	guest.AwaitReady()
	s.n.Remove(s.t, "n2")
	s.c.Drop(guest)
}

func (s *story) restore() {
	s.put("restored", "from the backup", nil)
	s.beforeRestore = s.acquire("old", wire.Acquire{TTLMs: day})
	backup := s.send("GET", wire.RouteBackup, nil, nil).Body
	s.put("restored", "undone by the restore", nil)
	s.send("POST", wire.RouteRestore, nil, string(backup))
}

func (s *story) writeKeys() {
	for i := range 6 { // more than the history keeps
		s.put("app/db", fmt.Sprint("host=db", i), harness.Header{"Change-Reason": fmt.Sprint("move ", i), "Content-Type": "text/plain"})
	}
	s.put("app/binary", "\x00\xff\x80", nil)
	s.put("app/empty", "", nil)
	s.put("app/größe 1", "süß", nil)
	s.put("app/large", strings.Repeat("0123456789", 10_000), nil)
	s.put("_schema/checked", `{"type":"integer"}`, nil)
	s.put("checked/rps", "100", nil)
	s.put("gone", "soon", nil)
	s.send("DELETE", harness.KV("gone"), id("delete"), nil)
	s.send("POST", wire.RouteTxn, id("txn"), transaction)
	s.refused(wire.CodeRevisionMismatch, "app/db", harness.Header{"Idempotency-Key": "conflict", "If-None-Match": "*"})
	s.send("POST", wire.RouteSeal+"app/db?id=sealed", harness.Header{"Request-Base": wire.FormatNumber(s.n.Status(s.t).Revision)}, nil)
}

const transaction = `{"resource":"app/","ops":[{"op":"check","key":"app/db","ifExists":true},` +
	`{"op":"put","key":"app/a","value":"1"},{"op":"put","key":"app/b","value":"2"},{"op":"delete","key":"restored","ifExists":true}]}`

func (s *story) takeLocks() {
	s.stale = s.acquire("job", wire.Acquire{TTLMs: day})
	s.put("job", "first", fenced(s.stale, "first"))
	s.send("POST", wire.RouteRelease+"job", nil, wire.Release{LeaseID: s.stale.LeaseID})
	s.job = s.acquire("job", wire.Acquire{TTLMs: day})
	s.put("job", "second", fenced(s.job, "second"))
	s.refused(wire.CodeStaleOwner, "job", fenced(s.stale, "late"))
	s.send("POST", wire.RouteRenew+"job", nil, wire.Renew{LeaseID: s.job.LeaseID})
	s.send("PUT", wire.RoutePoints+"job/bucket", fenced(s.job, "report"), nil)

	s.tree = s.acquire("tree/", wire.Acquire{TTLMs: day, Fence: "write", Delegates: []string{"app"}})
	s.send("POST", wire.RouteTouch+"tree/", fenced(s.tree, "touch"), nil)
	s.put("tree/leaf", "1", numbered(s.tree, 1))

	s.queued = s.acquire("queued", wire.Acquire{TTLMs: day})
	s.released = s.acquire("released", wire.Acquire{TTLMs: day})
	s.send("POST", wire.RouteRelease+"released", nil, wire.Release{LeaseID: s.released.LeaseID})
	s.revokedLock = s.acquire("revoked", wire.Acquire{TTLMs: day})
	s.send("POST", wire.RouteRevoke+"revoked", harness.Header{"Change-Reason": "hangs"}, nil)
	s.send("POST", wire.RouteRequire+"guarded/", nil, nil)

	s.lapsed = s.acquire("lapsed", wire.Acquire{TTLMs: 1_000})
	harness.Await(s.t, "a lease to expire", func() bool {
		return !harness.Decode[wire.LockDetail](s.t, s.send("GET", wire.RouteLocks+"/lapsed", nil, nil)).Held
	})
}

func (s *story) saveTerraformState() {
	s.send(wire.MethodLock, stateURL, nil, `{"ID":"`+stateLock+`","Operation":"OperationTypeApply","Who":"ann@laptop"}`)
	for serial := 1; serial <= 2; serial++ {
		s.send("POST", stateURL+"?ID="+stateLock, nil, terraformState(serial))
	}
}

func terraformState(serial int) string {
	return fmt.Sprintf(`{"version":4,"serial":%d,"lineage":"one","resources":[]}`, serial)
}

// sendScenarios runs the scenarios that have a route. So the log shows that the route leads to its operation.
func (s *story) sendScenarios() {
	s.runScenarios(true, func(step everyop.Step) *everyop.Reply {
		a := s.n.Send(s.t, step.Method, step.Path, step.Header, step.Body)
		return everyop.Answered(a.Status, a.Body)
	})
}

// runScenarios runs the scenarios with a route, or those without. Their locks last as long as all others.
func (s *story) runScenarios(withRoute bool, send func(everyop.Step) *everyop.Reply) {
	for _, scenario := range everyop.Scenarios() {
		if scenario.HasRoute() == withRoute {
			check(s.t, scenario.Run("scenarios/", day*time.Millisecond, send))
		}
	}
}

// proposeRest adds the operations that clients can't cause at will. The node runs in this process.
func (s *story) proposeRest() {
	node, err := cluster.Start(cluster.Config{Name: s.n.Name, Dir: s.n.Data(), HTTPAddress: s.n.Endpoint(), RaftBind: s.n.Flag("--raft")})
	check(s.t, err)
	harness.Await(s.t, "the node to be ready", func() bool { return node.Ready(s.t.Context()) == nil })
	state, err := node.Read(s.t.Context())
	check(s.t, err)
	for c := range state.Credentials() {
		if c.Principal != "app" && c.Join == "" {
			s.admin.Author, s.admin.Credential = c.Principal, c.ID
		}
	}
	sent := 0
	s.runScenarios(false, func(step everyop.Step) *everyop.Reply {
		sent++
		d, err := node.Propose(s.t.Context(), harness.Patience, s.request(fmt.Sprint("scenario-", sent), step.Op))
		check(s.t, err)
		return everyop.Decided(d)
	})
	wait := func(id string) *fsm.Command {
		return s.request(id, &fsm.Acquire{Resource: "queued", Holder: id, LeaseID: "lease-" + id, Node: "n1", TTLMs: day, WaitMs: day})
	}
	for _, c := range []*fsm.Command{
		wait("impatient"),
		s.request("impatient", &fsm.Withdraw{Resource: "queued"}),
		wait("patient"),
		{Op: &fsm.SetPresence{Waits: []fsm.Wait{{Resource: "queued", RequestID: "patient"}}}},
		s.request("expired", &fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: "expired", Principal: "app", Sum: sha256.Sum256(nil), Expires: 1}}}),
		{Op: &fsm.ExpireCredentials{ByMs: 2}},
		{Op: &fsm.KeepKeys{Issuer: "fetched", Sum: state.Issuer("fetched").Sum(), Before: sha256.Sum256(nil), Keys: s.issuerKeys}},
		{Op: &fsm.NoteUses{Uses: []fsm.Use{
			{Principal: "app", ID: s.app.ID},
			{Principal: "app", ID: "5e71a1", Issued: time.Now().UnixMilli(), Expires: farFuture.AddDate(1, 0, 0).UnixMilli()},
		}}},
		{Op: &fsm.Stage{Upload: "dropped", Data: []byte("a part")}},
		{Op: &fsm.Unstage{Upload: "dropped"}},
		{Op: &fsm.Stage{Upload: "pending", Data: []byte("a part")}},
	} {
		if d, err := node.Propose(s.t.Context(), harness.Patience, c); err != nil || d.Outcome == fsm.OutcomeRefused {
			s.t.Fatalf("%s: %s %v", c.Op.Kind(), d.Code, err)
		}
	}
	state, err = node.Read(s.t.Context())
	check(s.t, err)
	s.state = state
	check(s.t, node.Close(s.t.Context()))
}

// request returns a command of the administrator.
func (s *story) request(id string, op fsm.Op) *fsm.Command {
	r := s.admin
	r.ID = id
	return fsm.NewCommand(r, op)
}

// send sends a request that must succeed.
func (s *story) send(method, path string, header harness.Header, body any) harness.Answer {
	s.t.Helper()
	a := s.n.Send(s.t, method, path, header, body)
	if a.Status >= http.StatusMultipleChoices {
		s.t.Fatalf("%s %s: %s", method, path, a)
	}
	return a
}

func (s *story) put(key, value string, header harness.Header) {
	s.t.Helper()
	s.send("PUT", harness.KV(key), header, value)
}

func (s *story) refused(code wire.Code, key string, header harness.Header) {
	s.t.Helper()
	if a := s.n.Put(s.t, key, "refused", header); a.Problem().Code != code {
		s.t.Fatalf("put %s: want %s, got %s", key, code, a)
	}
}

func (s *story) acquire(resource string, want wire.Acquire) wire.Granted {
	s.t.Helper()
	want.Holder = "worker"
	return harness.Decode[wire.Granted](s.t, s.n.Acquire(s.t, resource, nil, want))
}

func id(request string) harness.Header { return harness.Header{"Idempotency-Key": request} }

func fenced(lock wire.Granted, request string) harness.Header {
	return harness.Header{"Fence-Token": wire.FormatNumber(lock.Token), "Idempotency-Key": request}
}

func numbered(lock wire.Granted, sequence uint64) harness.Header {
	return harness.Header{"Fence-Token": wire.FormatNumber(lock.Token), wire.HeaderSequence: wire.FormatNumber(sequence)}
}
