package cluster_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
)

// simErrand is a short story that runs some kinds of operation.
type simErrand struct {
	kinds []fsm.Kind
	run   func(w *simWorld, rng *rand.Rand, id string)
}

// simErrands run every operation but those that found a cluster, which each seed does anyway.
var simErrands = []simErrand{
	{[]fsm.Kind{fsm.KindSetPolicy, fsm.KindPut, fsm.KindTxn, fsm.KindCheck, fsm.KindErase, fsm.KindDelete}, (*simWorld).keepTree},
	{scenarioKinds(), (*simWorld).runScenarios},
	{[]fsm.Kind{fsm.KindChangeAccess, fsm.KindKeepKeys, fsm.KindLogIn, fsm.KindNoteUses, fsm.KindExpire}, (*simWorld).logIn},
	{[]fsm.Kind{fsm.KindSignIn, fsm.KindSignOut}, (*simWorld).signIn},
	{[]fsm.Kind{fsm.KindConfigure, fsm.KindWithdraw, fsm.KindSetPresence, fsm.KindUnstage, fsm.KindRemoveMember}, (*simWorld).actAsLeader},
	{[]fsm.Kind{fsm.KindStage, fsm.KindRestore}, (*simWorld).backUpAndRestore},
}

func scenarioKinds() []fsm.Kind {
	kinds := []fsm.Kind{fsm.KindRenewals} // a leader makes them of renewals
	for _, scenario := range everyop.Scenarios() {
		kinds = append(kinds, scenario.Kind)
	}
	return kinds
}

// runErrands runs random errands until end. It leaves restores to the restorer.
func (w *simWorld) runErrands(rng *rand.Rand, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		errand := simErrands[0] // the others have no checks of their own
		if n%2 == 1 {
			errand = pick(rng, simErrands[1:len(simErrands)-1])
		}
		errand.run(w, rng, fmt.Sprint("admin-errand-", n))
		time.Sleep(upTo(rng, 2*time.Second))
	}
}

// needEveryOperation fails unless every operation was in a log. Chance and the faults may have left some
// out. It runs those first, so the cluster must be healthy.
func (w *simWorld) needEveryOperation(rng *rand.Rand, logs *raftInvariants) {
	for round := range 3 {
		missing := logs.operations().Missing()
		for i, errand := range simErrands {
			if slices.ContainsFunc(errand.kinds, func(kind fsm.Kind) bool { return slices.Contains(missing, kind) }) {
				errand.run(w, rng, fmt.Sprint("admin-last-", round, "-", i))
			}
		}
	}
	logs.operations().Need(w.t)
}

// operations counts the operations that nodes have stored.
func (c *raftInvariants) operations() everyop.Tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := everyop.Tally{}
	for _, e := range c.entries {
		if command, err := fsm.Decode(e.Data); e.Type == raft.LogCommand && err == nil {
			all.Add(command.Op)
		}
	}
	return all
}

// applies sends op, and reports whether it is known to have taken effect.
func (w *simWorld) applies(rng *rand.Rand, id string, op fsm.Op) (fsm.Decision, bool) {
	d, ok := w.send(rng, id, func(string) fsm.Op { return op })
	return d, ok && d.Outcome != fsm.OutcomeRefused
}

// keepTree gives a new tree a retention and a quota. It then checks the quota, a rollback and an erasure.
func (w *simWorld) keepTree(rng *rand.Rand, id string) {
	prefix := "kept/" + id + "/"
	key := prefix + "key"
	policy, ok := w.applies(rng, id+"-policy", &fsm.SetPolicy{Prefix: prefix, RetentionMs: time.Hour.Milliseconds(), MaxKeys: 1})
	if !ok {
		return
	}
	// expect fails if a read shows that a promise is broken, and that no restore explains it.
	expect := func(promise string, holds func(*fsm.State, *fsm.Entry) bool) {
		if s, err := w.linearizable(rng); err == nil {
			if floor, _ := s.Floor(); floor <= policy.Revision && !holds(s, s.Entry(key)) {
				w.t.Errorf("%s at revision %d: %s", prefix, s.Revision(), promise)
			}
		}
	}
	first, ok := w.applies(rng, id+"-first", &fsm.Put{Key: key, Value: []byte("first")})
	if !ok {
		return
	}
	w.applies(rng, id+"-second", &fsm.Put{Key: prefix + "second"})
	expect("the quota allows one key", func(s *fsm.State, _ *fsm.Entry) bool { return s.Entry(prefix+"second") == nil })
	removal := pick(rng, []fsm.Op{ // to its tree, a value that expires is a delete
		&fsm.Delete{Key: key},
		&fsm.Acquire{Resource: key, Holder: "admin", LeaseID: id, TTLMs: simTTLMs, Replace: true, Put: &fsm.Put{Key: key}},
	})
	if _, ok := w.applies(rng, id+"-delete", removal); !ok {
		return
	}
	rollback := &fsm.Txn{Resource: prefix, Ops: []fsm.Op{&fsm.Check{Key: prefix + "second", If: fsm.Condition{Absent: true}}}}
	expect("the retention keeps the first value", func(s *fsm.State, _ *fsm.Entry) bool {
		changes, err := history.Rollback(s, prefix, first.Revision)
		ops, _ := history.Ops(changes)
		rollback.Ops, rollback.Unchanged = append(rollback.Ops, ops...), []fsm.Unchanged{{Prefix: prefix, Since: s.Revision(), IgnoreLeased: true}}
		return err == nil && len(ops) == 1
	})
	if _, ok := w.applies(rng, id+"-rollback", rollback); !ok || len(rollback.Ops) == 1 {
		return
	}
	expect("a rollback brings it back", func(_ *fsm.State, e *fsm.Entry) bool { return string(e.Now.Data) == "first" })
	if _, ok := w.applies(rng, id+"-erase", &fsm.Erase{Key: key}); ok {
		expect("an erasure leaves one value", func(s *fsm.State, e *fsm.Entry) bool { return s.Oldest(e) == e.Now })
	}
}

// runScenarios runs the scenario of each operation that has one.
func (w *simWorld) runScenarios(rng *rand.Rand, id string) {
	sent := 0
	send := func(step everyop.Step) *everyop.Reply {
		sent++
		var d fsm.Decision
		var decided bool
		if id := fmt.Sprint(id, "-", sent); step.Method == "" {
			d, decided = w.proposeAtLeader(w.request(id), step.Op)
		} else {
			d, decided = w.send(rng, id, func(string) fsm.Op { return step.Op })
		}
		if !decided {
			return nil
		}
		return everyop.Decided(d)
	}
	for _, scenario := range everyop.Scenarios() {
		_ = scenario.Run("errands/"+id+"/", 2*time.Second, send) // a fault or a restore may end it early
	}
}

// logIn proposes what nodes do for a workload with a token, and what ends its login.
func (w *simWorld) logIn(_ *rand.Rand, id string) {
	issuer := fsm.Issuer{Name: "ci", URL: "https://ci.test", Audience: "kv", Mappings: []fsm.Mapping{{Subject: "build", Principal: "robot"}}}
	login := fsm.Login{Credential: fsm.Credential{ID: id, Principal: "robot", Expires: time.Now().UnixMilli()}, Issuer: "ci", Subject: "build"}
	w.proposeAtLeader(fsm.Request{ID: id, Credential: fsm.SocketCredential},
		&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "robot"}}, Issuers: []fsm.Issuer{issuer}},
		&fsm.KeepKeys{Issuer: "ci", Sum: issuer.Sum(), Before: sha256.Sum256(nil), Keys: "keys"},
		&fsm.LogIn{Login: login, IssuerSum: issuer.Sum()},
		&fsm.NoteUses{Uses: []fsm.Use{{Principal: "admin", ID: "admin"}}},
		&fsm.ExpireCredentials{ByMs: login.Expires})
}

// signIn proposes what nodes do for a person. It leaves one of two sessions for the snapshots.
func (w *simWorld) signIn(_ *rand.Rand, id string) {
	issuer := fsm.Issuer{
		Name: "corp", URL: "https://id.test", Audience: "kv", SignOn: &fsm.SignOn{ReturnURLs: []string{"https://kv.test/ui/"}},
		Groups: []fsm.GroupMapping{{Group: "staff", Principal: "staff"}},
	}
	p := issuer.NewPerson("1", "Kim", []string{"staff"})
	session := func(id string) fsm.Op {
		return &fsm.SignIn{Person: p, Credential: fsm.Credential{ID: id, Principal: p.ID, Expires: time.Now().Add(time.Hour).UnixMilli()}, IssuerSum: issuer.Sum()}
	}
	w.proposeAtLeader(fsm.Request{ID: id, Credential: fsm.SocketCredential},
		&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "staff"}}, Issuers: []fsm.Issuer{issuer}},
		session(id), session(id+"-stays"), &fsm.SignOut{ID: id})
}

// actAsLeader proposes what a leader does only now and then, in a form that disturbs no other client.
func (w *simWorld) actAsLeader(rng *rand.Rand, id string) {
	if s, err := w.linearizable(rng); err == nil {
		w.proposeAtLeader(w.request(id),
			&fsm.Configure{Settings: s.Settings()}, &fsm.Withdraw{Resource: "errands/"}, &fsm.SetPresence{},
			&fsm.Unstage{Upload: id}, &fsm.RemoveMember{Name: "nobody"})
	}
}

// proposeAtLeader proposes each operation once, and returns the last decision. It stops at the first without one.
func (w *simWorld) proposeAtLeader(r fsm.Request, ops ...fsm.Op) (last fsm.Decision, decided bool) {
	node := w.net.node(w.leader())
	for _, op := range ops {
		if node == nil || !node.IsLeader() {
			return last, false
		}
		d, err := node.Propose(context.Background(), 3*time.Second, fsm.NewCommand(r, op))
		if err != nil {
			return last, false
		}
		w.mu.Lock()
		w.newest, last = max(w.newest, d.Revision), d
		w.mu.Unlock()
	}
	return last, true
}
