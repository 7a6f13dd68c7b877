//go:build unix

package freeze

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// nowhere is the address of everything that frozen data points to. Nothing can listen on port 0, so a node
// that opens the data calls nobody.
const nowhere = "127.0.0.1:0"

const reportKey = wire.RolloutPrefix + "web/prod/" + wire.ConsumerInfix + "first"

// features is what the story remembers of the features of level 2.
type features struct {
	forgotten, firstKept, firstErased, treeRevision uint64 // revisions

	leaseKey, slot, report wire.Granted // held

	issuerKeys  string
	loginTokens []string // one of each issuer
	login       wire.Secret
}

// forgetKey deletes a key and lets another expire. Then the time passes for which the store remembers them.
func (s *story) forgetKey() {
	s.put("forgotten/key", "long ago", nil)
	s.forgotten = s.n.Status(s.t).Revision
	s.send("DELETE", harness.KV("forgotten/key"), nil, nil)
	s.acquire("expired/key", wire.Acquire{TTLMs: 1_000, Value: new("soon gone"), Replace: true})
	s.n.Stop()
	s.withLog(func(l *storedLog) {
		l.stamp.ClockMs += 1_000
		l.addCommand(&fsm.Command{Op: &fsm.Tick{}})
		l.stamp.ClockMs += fsm.DeletedKeptMs
		l.addCommand(&fsm.Command{Op: &fsm.Tick{}})
	})
	s.n.Start()
	s.n.AwaitReady()
}

func (s *story) setPolicies() {
	s.send("PUT", wire.RoutePolicies+"/kept/", nil, wire.PolicyChange{RetentionMs: new(int64(90 * day))})
	s.send("PUT", wire.RoutePolicies+"/team/", nil, wire.PolicyChange{MaxKeys: new(int64(1)), MaxBytes: new(int64(1 << 20))})
	s.put("team/a", "fills the quota", nil)
	s.put("kept/password", "stored by mistake", nil)
	s.firstErased = s.n.Status(s.t).Revision
	s.put("kept/password", "changed", nil)
	for i := range 6 { // more than the history keeps
		s.put("kept/a", fmt.Sprint("a", i), harness.Header{"Change-Reason": fmt.Sprint("step ", i)})
		s.put("kept/deleted", fmt.Sprint("d", i), nil)
		if i == 0 {
			s.firstKept = s.n.Status(s.t).Revision
		}
	}
	s.send("DELETE", harness.KV("kept/deleted"), nil, nil)
}

func (s *story) writeTree() {
	s.put("_schema/web/*/@tree", `{"type":"object","required":["timeout"],"additionalProperties":false,`+
		`"properties":{"timeout":{"type":"integer"},"password":{"writeOnly":true}}}`, nil)
	s.send("POST", wire.RouteTxn, nil, unchangedTxn(s.n.Status(s.t).Revision, "30"))
	s.put("web/prod/password", "hidden", nil)
}

// unchangedTxn sets the timeout of a tree, unless the tree has changed since a revision.
func unchangedTxn(since uint64, timeout string) string {
	return fmt.Sprintf(`{"resource":"web/prod/","unchanged":[{"prefix":"web/prod/","since":%d}],`+
		`"ops":[{"op":"put","key":"web/prod/timeout","value":%q}]}`, since, timeout)
}

// writeDocument stores values with their kinds, in a change of two parts. It rolls back the next change.
func (s *story) writeDocument() {
	put := func(change, name, value, kind string) {
		s.send("POST", wire.RouteTxn, harness.Header{wire.HeaderChangeID: change},
			fmt.Sprintf(`{"resource":"typed/","ops":[{"op":"put","key":"typed/%s","value":%q,"kind":%q}]}`, name, value, kind))
	}
	put("first", "port", "5432", "number")
	put("first", "zip", "10115", "string")
	put("second", "port", "none", "string")
	s.send("POST", wire.RouteRollback+"typed/", nil, wire.Rollback{})
}

func (s *story) takeLeaseKeys() {
	s.leaseKey = s.acquire("services/a", wire.Acquire{TTLMs: day, Value: new("10.0.0.1"), ContentType: "text/plain"})
	s.acquire("session", wire.Acquire{TTLMs: day, Value: new("first"), Replace: true})
	s.acquire("workers/", wire.Acquire{TTLMs: day, Slots: 2})
	s.slot = harness.Decode[wire.Granted](s.t, s.n.Send(s.t, "POST", wire.RouteAcquire+"workers/", id("slot"), slotRequest))
}

const slotRequest = `{"holder":"second","ttlMs":86400000,"slots":2,"key":"address","value":"10.0.0.2"}`

// rollOut lets the real command record a rollout. The reports of real consumers would end within seconds.
func (s *story) rollOut() {
	apply := exec.Command(s.n.Binary, "apply", "-", "web/prod/", "--format", "yaml", "--stages=", "--bake", "0s", "--min-consumers", "0", "--reason", "more time")
	apply.Env = append(os.Environ(), "FENCEKV_ADDR="+s.n.Endpoint(), "FENCEKV_AUTH_TOKEN="+s.n.Secret)
	apply.Stdin = strings.NewReader("timeout: 60\n")
	if output, err := apply.CombinedOutput(); err != nil {
		s.t.Fatalf("%v\n%s", err, output)
	}
	s.treeRevision = s.n.Status(s.t).Revision
	report := func(key, state, reason string) wire.Granted {
		text, err := json.Marshal(wire.ConsumerReport{
			Name: "nginx " + state, Prefixes: []string{"web/prod/"}, State: state, Revision: s.treeRevision, Running: s.treeRevision, Reason: reason,
		})
		check(s.t, err)
		return s.acquire(key, wire.Acquire{TTLMs: day, Value: new(string(text)), ContentType: wire.TypeJSON})
	}
	s.report = report(reportKey, wire.ConsumerRefused, "the check has failed")
	report(reportKey+"-too", wire.ConsumerHealthy, "")
}

// addIssuers adds an issuer with keys, and one whose keys proposeRest stores as if they were fetched.
func (s *story) addIssuers() {
	public, private, err := ed25519.GenerateKey(nil)
	check(s.t, err)
	der, err := x509.MarshalPKIXPublicKey(public)
	check(s.t, err)
	s.issuerKeys = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	check(s.t, err)
	for _, i := range []wire.Issuer{{Name: "ci", Keys: s.issuerKeys, MaxTTLMs: fsm.MaxLoginTTLMs}, {Name: "fetched"}} {
		i.URL, i.Audience, i.Mappings = "https://"+nowhere+"/"+i.Name, "fencekv", []wire.Mapping{{Subject: "deploy", Principal: "app"}}
		s.send("POST", wire.RouteAccess, nil, wire.AccessChange{Issuers: []wire.Issuer{i}})
		claims := jwt.Claims{Issuer: i.URL, Subject: "deploy", Audience: jwt.Audience{i.Audience}, Expiry: jwt.NewNumericDate(farFuture)}
		token, err := jwt.Signed(signer).Claims(claims).Serialize()
		check(s.t, err)
		s.loginTokens = append(s.loginTokens, token)
	}
}

// addReplica leaves the node stopped, with a replica that has moved to nowhere.
func (s *story) addReplica() {
	replica := s.c.Add("r1", s.n, "--role", "replica")
	replica.AwaitReady()
	s.n.Stop()
	s.c.Drop(replica)
	s.withLog(func(l *storedLog) {
		var member fsm.Member
		for _, entry := range l.commands {
			c, err := fsm.Decode(entry)
			check(s.t, err)
			if op, ok := c.Op.(*fsm.SetMember); ok && op.Member.Name == replica.Name {
				member = op.Member
			}
		}
		member.HTTPAddress, member.RaftAddress, member.Moves = "http://"+nowhere, nowhere, member.Moves+1
		l.addCommand(&fsm.Command{Op: &fsm.SetMember{Member: member}})
		i := slices.IndexFunc(l.servers.Servers, func(s raft.Server) bool { return s.Suffrage == raft.Nonvoter })
		address := &l.servers.Servers[i].Address // the name and the role follow in it
		*address = raft.ServerAddress(strings.Replace(string(*address), replica.Flag("--raft"), nowhere, 1))
		l.add(raft.LogConfiguration, raft.EncodeConfiguration(l.servers))
	})
}

// appendRest adds what a running node would not keep. After an erasure it drops its log, and a login of
// today ends in an hour.
func (s *story) appendRest() {
	s.login = wire.NewSecret()
	s.withLog(func(l *storedLog) {
		l.addCommand(s.request("erase", &fsm.Erase{Key: "kept/password"}))
		l.stamp.WallMs = farFuture.UnixMilli() - fsm.MaxLoginMs
		credential := fsm.Credential{ID: s.login.ID, Principal: "app", Sum: s.login.Sum, Expires: farFuture.UnixMilli()}
		l.addCommand(&fsm.Command{Op: &fsm.LogIn{
			Login: fsm.Login{Credential: credential, Issuer: "ci", Subject: "deploy"}, IssuerSum: s.state.Issuer("ci").Sum(),
		}})
		s.appendPerson(l)
	})
	s.lastEvent = s.state.Header().EventSeq + 2 // those of the erasure and of the issuer for people
}

// appendPerson adds a person with a session, and a value that names them.
func (s *story) appendPerson(l *storedLog) {
	issuer := fsm.Issuer{
		Name: "corp", URL: "https://id.invalid", Audience: "kv", SignOn: &fsm.SignOn{ReturnURLs: []string{"https://kv.invalid/ui/"}},
		Groups: []fsm.GroupMapping{{Group: "staff", Principal: "admin"}},
	}
	l.addCommand(s.request("corp", &fsm.ChangeAccess{Issuers: []fsm.Issuer{issuer}}))
	p := issuer.NewPerson("1", "Kim Müller", []string{"staff"})
	for _, id := range []string{"stays", "ends"} {
		credential := fsm.Credential{ID: id, Principal: p.ID, Expires: farFuture.UnixMilli()}
		l.addCommand(&fsm.Command{Op: &fsm.SignIn{Person: p, Credential: credential, IssuerSum: issuer.Sum()}})
	}
	l.addCommand(fsm.NewCommand(fsm.Request{ID: "by-person", Author: p.ID, Credential: "ends"}, &fsm.Put{Key: "by-person", Value: []byte("v")}))
	l.addCommand(&fsm.Command{Op: &fsm.SignOut{ID: "ends"}})
}
