package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
)

func withPeople(t *testing.T) *world {
	w := guarded(t)
	w.by("", "", &fsm.Raise{Level: fsm.Level5})
	w.changeAccess("register", fsm.ChangeAccess{Issuers: []fsm.Issuer{company}})
	return w
}

func idOf(subject string) string { return company.NewPerson(subject, "", nil).ID }

// signIn begins a session such as "lee/1", whose subject comes before the slash.
func (w *world) signIn(session string, groups ...string) fsm.Decision {
	subject, _, _ := strings.Cut(session, "/")
	return w.by("", "", signIn(&company, session, subject, wallStart+dayMs, groups...))
}

func (w *world) inSession(session, id string, op fsm.Op) fsm.Decision {
	subject, _, _ := strings.Cut(session, "/")
	return w.send(fsm.NewCommand(fsm.Request{ID: id, Author: idOf(subject), Credential: session}, op))
}

// Few random histories have the newest level, access control and a person. These all have the first two.
func TestPeopleAgreeWithModel(t *testing.T) {
	random, written := rand.NewChaCha8([32]byte{5}), 0
	for range 10 {
		s := make(script, 120*stepBytes)
		_, _ = random.Read(s) // never fails
		s[0], s[1], s[stepBytes-1] = 0, 1, fsm.Level5-1
		agrees := agreeing(everyop.Tally{})
		run(t, s, func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
			agrees(h, e, before, after, d)
			if p := before.Person(e.c.Request.Author); p != nil && len(p.Groups) > 1 && d.Outcome == fsm.OutcomeApplied {
				written++
			}
		})
	}
	if written < 20 {
		t.Errorf("only %d requests of people with several groups were applied", written)
	}
}

// If this fails, somebody keeps a right after its reason is gone, or loses one that has another reason.
func TestPersonLosesRights(t *testing.T) {
	edited := func(edit func(*fsm.Issuer)) fsm.Op {
		next := company
		edit(&next)
		return &fsm.ChangeAccess{Issuers: []fsm.Issuer{next}}
	}
	disabled := everybody[1]
	disabled.Disabled = true
	both, one, none := []fsm.Code{fsm.Written, fsm.Written}, []fsm.Code{fsm.Written, fsm.Forbidden}, []fsm.Code{fsm.Unauthenticated, fsm.Unauthenticated}
	for name, c := range map[string]struct {
		op   fsm.Op
		want []fsm.Code
	}{
		"other keys":       {edited(func(i *fsm.Issuer) { i.Keys = "new" }), both},
		"another person":   {&fsm.ChangeAccess{RemovePrincipals: []string{idOf("kim")}}, both},
		"unmapped":         {edited(func(i *fsm.Issuer) { i.Groups = i.Groups[:3] }), one},
		"role disabled":    {&fsm.ChangeAccess{Principals: []fsm.Principal{disabled}}, one},
		"grant taken":      {&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "ann"}}}, one},
		"name used again":  {&fsm.ChangeAccess{RemovePrincipals: []string{"ann"}, Principals: everybody}, one},
		"left a group":     {signIn(&company, "lee/2", "lee", wallStart+dayMs, "dev"), one},
		"left all groups":  {signIn(&company, "lee/2", "lee", wallStart+dayMs), none},
		"all unmapped":     {edited(func(i *fsm.Issuer) { i.Groups = nil }), none},
		"other audience":   {edited(func(i *fsm.Issuer) { i.Audience = "x" }), none},
		"other claim":      {edited(func(i *fsm.Issuer) { i.SignOn = &fsm.SignOn{ReturnURLs: []string{"u"}, GroupsClaim: "teams"} }), none},
		"no sign-on":       {edited(func(i *fsm.Issuer) { i.SignOn, i.Groups = nil, nil }), none},
		"issuer removed":   {&fsm.ChangeAccess{RemoveIssuers: []string{"corp"}}, none},
		"sessions revoked": {&fsm.ChangeAccess{RemovePrincipals: []string{idOf("lee")}}, none},
		"session revoked":  {&fsm.ChangeAccess{RemoveCredentials: []string{"lee/1"}}, none},
		"signed out":       {&fsm.SignOut{ID: "lee/1"}, none},
	} {
		t.Run(name, func(t *testing.T) {
			w := withPeople(t)
			w.signIn("kim/1")
			w.signIn("lee/1", "dev", "ops")
			w.is(w.inSession("lee/1", "first", &fsm.Put{Key: "other"}), fsm.OutcomeApplied, fsm.Written)
			before := w.s
			w.do("change", c.op)
			got := []fsm.Code{w.inSession("lee/1", "a", &fsm.Put{Key: "app/y"}).Code, w.inSession("lee/1", "b", &fsm.Put{Key: "other"}).Code}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if kept := w.s.Person(idOf("lee")) != nil; kept == slices.Equal(c.want, none) {
				t.Errorf("the person is kept: %t", kept)
			}
			if w.s.AccessRevision() == before.AccessRevision() {
				t.Error("nodes would not check open watches again")
			}
			if op, ok := c.op.(*fsm.ChangeAccess); ok && !cmp.Equal(fsm.AccessOf(before).After(op).Principal(idOf("lee")), w.s.Principal(idOf("lee"))) {
				t.Error("After differs from the change")
			}
			if !before.Allows(fsm.Who{Principal: idOf("lee"), Credential: "lee/1"}, fsm.RightWrite, "other") {
				t.Error("an earlier state has changed")
			}
		})
	}
}

// If this fails, a person with a mapped subject keeps their last group, or gets a session without the claim.
func TestSignInWithoutClaim(t *testing.T) {
	w := withPeople(t)
	w.by("", "", &fsm.Raise{Level: fsm.Level6})
	op := withoutClaim(signIn(&company, "kim/2", "kim", wallStart+dayMs))
	if level := fsm.LevelOf(op); level != fsm.Level6 {
		t.Errorf("it has level %d", level)
	}
	w.is(w.by("", "", op), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.signIn("kim/1", "ops")
	w.is(w.inSession("kim/1", "a", &fsm.Put{Key: "other"}), fsm.OutcomeApplied, fsm.Written)
	before := w.s
	w.is(w.by("", "", op), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.is(w.inSession("kim/1", "b", &fsm.Put{Key: "other"}), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(w.inSession("kim/2", "c", &fsm.Put{Key: "other"}), fsm.OutcomeRefused, fsm.Unauthenticated)
	if w.s.AccessRevision() == before.AccessRevision() {
		t.Error("nodes would not check open watches again")
	}
	if len(before.Person(idOf("kim")).Groups) == 0 {
		t.Error("an earlier state has changed")
	}
}

// If this fails, two people in one role can use each other's locks or use up each other's limits, or a new
// session loses what the last one held.
func TestPeopleShareOnlyGrants(t *testing.T) {
	w := withPeople(t)
	w.signIn("lee/1", "dev")
	w.signIn("max/1", "dev")
	lock := func(session, resource string) fsm.Decision {
		return w.inSession(session, "lock", &fsm.Acquire{Resource: resource, Holder: "h", LeaseID: resource, TTLMs: dayMs})
	}
	put := &fsm.Put{Key: "app/a", Token: lock("lee/1", "app/a").Token}
	w.is(lock("max/1", "app/a"), fsm.OutcomeRefused, fsm.RequestMismatch)
	w.is(w.inSession("max/1", "put", put), fsm.OutcomeRefused, fsm.TokenNotYours)
	w.is(w.by("bob", "put", put), fsm.OutcomeRefused, fsm.TokenNotYours)
	w.is(w.send(fsm.NewCommand(fsm.Request{ID: "put", Author: idOf("lee"), Credential: "max/1"}, put)), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.is(lock("lee/1", "app/b"), fsm.OutcomeRefused, fsm.LimitExceeded)
	w.is(lock("max/1", "app/b"), fsm.OutcomeApplied, fsm.Granted)
	w.sleep(fsm.MaxLoginMs - 1)
	w.is(w.inSession("lee/1", "put", put), fsm.OutcomeApplied, fsm.Written)
	w.sleep(1)
	w.is(w.inSession("lee/1", "put", put), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.by("", "", &fsm.ExpireCredentials{ByMs: wallStart + w.clock})
	w.changeAccess("unrelated", fsm.ChangeAccess{})
	w.signIn("lee/2", "ops")
	w.is(w.inSession("lee/2", "put", put), fsm.OutcomeReplayed, fsm.Written)
	w.is(w.inSession("lee/2", "renew", &fsm.Renew{Resource: "app/a", LeaseID: "app/a"}), fsm.OutcomeApplied, fsm.Renewed)
}

// If this fails, a person can't run a rollout although their roles together allow it.
func TestRolesAddUpForRollouts(t *testing.T) {
	w := withPeople(t)
	w.changeAccess("rollout", fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "ann", Grants: []fsm.Grant{{Prefix: "app/", Rights: fsm.RightRollout}}}}})
	w.signIn("lee/1", "ops")
	w.signIn("max/1", "ops", "dev")
	w.is(w.inSession("lee/1", "put", &fsm.Put{Key: "rollouts/app/@rollout"}), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(w.inSession("max/1", "put", &fsm.Put{Key: "rollouts/app/@rollout"}), fsm.OutcomeApplied, fsm.Written)
}

// If this fails, the table of people grows for ever, or one person pushes out another.
func TestLimitsOfPeople(t *testing.T) {
	w := withPeople(t)
	for n := range fsm.MaxPeople {
		w.is(w.signIn(fmt.Sprint(n, "/first"), "dev"), fsm.OutcomeApplied, fsm.Recorded)
	}
	w.is(w.signIn("late/1", "dev"), fsm.OutcomeRefused, fsm.LimitExceeded)
	for n := range fsm.MaxSessions {
		w.sleep(1)
		w.is(w.signIn(fmt.Sprint("0/", n), "dev"), fsm.OutcomeApplied, fsm.Recorded)
	}
	if w.s.Login("0/first") != nil || w.s.LoginCount() != fsm.MaxPeople+fsm.MaxSessions-1 {
		t.Errorf("%d logins, and the oldest is %v", w.s.LoginCount(), w.s.Login("0/first"))
	}
}

// If this fails, a restart signs people out, a backup loses who wrote what, or a restore revives a session.
func TestPeopleAreKept(t *testing.T) {
	w := withPeople(t)
	w.signIn("lee/1", "db", "ops")
	w.inSession("lee/1", "plain", &fsm.Put{Key: "app/y"})
	w.inSession("lee/1", "typed", &fsm.Put{Key: "app/y", Value: []byte("1"), ValueKind: "number"})
	w.inSession("lee/1", "event", &fsm.Require{Resource: "app/z"})
	read := reread(t, w.s)
	if diff := cmp.Diff(contentsOf(w.s), contentsOf(read)) + cmp.Diff(slices.Collect(w.s.Events(0)), slices.Collect(read.Events(0))); diff != "" {
		t.Errorf("snapshot (-want +got):\n%s", diff)
	}
	backup, fresh := backupOf(t, w.s), newWorld(t)
	fresh.do("", &fsm.Raise{Level: fsm.Level5})
	restored, _ := fresh.s.Restored(backup, 0, true, fsm.Enforcement{})
	v := restored.Entry("app/y").Now
	if diff := cmp.Diff([]any{&company, 0, "bob", idOf("lee"), "lee Doe"}, []any{restored.Issuer("corp"), backup.PersonCount(), v.Author, v.Person.ID(), v.Person.Name()}); diff != "" {
		t.Errorf("restore in a new cluster (-want +got):\n%s", diff)
	}
	w.restore("own", backup, 0)
	w.is(w.inSession("lee/1", "after", &fsm.Put{Key: "app/y"}), fsm.OutcomeApplied, fsm.Written)
}

// If this fails, an older build gets an entry that it can't read, or a person logs in without their name.
func TestSignOnIsApart(t *testing.T) {
	auditor := fsm.Principal{Name: "a", Grants: []fsm.Grant{{Rights: fsm.RightAudit | fsm.RightRollout}}}
	for _, op := range []*fsm.ChangeAccess{{Issuers: []fsm.Issuer{ci, company}}, {Principals: []fsm.Principal{auditor}}} {
		if level := fsm.LevelOf(op); level != fsm.Level5 {
			t.Errorf("%+v has level %d", op, level)
		}
	}
	w := withPeople(t)
	l := fsm.Login{Credential: fsm.Credential{ID: "l", Principal: "cy", Expires: 1}, Issuer: "corp", Subject: "kim"}
	w.is(w.by("", "", &fsm.LogIn{Login: l, IssuerSum: company.Sum()}), fsm.OutcomeRefused, fsm.Unauthenticated)
}

// BenchmarkPerson compares the write of a person with that of a service: a node's checks, the log entry and
// its rules, without the network and the disk. The person is one of 100, and has 50 groups with 400 grants. The
// service has one grant. They take turns, and the median counts, so that a busy machine favors neither.
func BenchmarkPerson(b *testing.B) {
	const turn = 50
	batch, callers := benchCallers(b, 100)
	rules, value := batch.Head().Access, make([]byte, 256)
	var decoder fsm.Decoder
	var at fsm.Position
	var times [2][]time.Duration
	for b.Loop() {
		for i, who := range callers {
			began := time.Now()
			for range turn {
				at.Index++
				key := fmt.Sprint("team49/app7/db/", at.Index%1_000)
				if rules.Credential(who.Credential) == nil || !rules.Allows(who, fsm.RightWrite, key) || rules.LimitsOf(who.Principal).Rate == 0 {
					b.Fatal("refused")
				}
				r := fsm.Request{ID: fmt.Sprint(at.Index), Author: who.Principal, Credential: who.Credential}
				c, err := decoder.Decode(fsm.Encode(fsm.NewCommand(r, &fsm.Put{Key: key, Value: value})))
				if err != nil || batch.Apply(at, c).Outcome != fsm.OutcomeApplied {
					b.Fatal("not applied", err)
				}
			}
			times[i] = append(times[i], time.Since(began)/turn)
		}
	}
	median := func(all []time.Duration) float64 { return float64(slices.Sorted(slices.Values(all))[len(all)/2]) }
	b.ReportMetric(median(times[0]), "ns/service")
	b.ReportMetric(median(times[1]), "ns/person")
	b.ReportMetric(median(times[1])/median(times[0]), "person/service")
}

// BenchmarkReviewPeople measures a change of access while the most people are signed in, each with 50 groups.
func BenchmarkReviewPeople(b *testing.B) {
	batch, _ := benchCallers(b, fsm.MaxPeople)
	for b.Loop() {
		if d := batch.Apply(fsm.Position{}, byRoot("", &fsm.ChangeAccess{})); d.Outcome != fsm.OutcomeApplied {
			b.Fatal(d.Code)
		}
	}
}

// benchCallers returns a store with the service and the person of BenchmarkPerson.
func benchCallers(b *testing.B, people int) (*fsm.Batch, []fsm.Who) {
	builder := fsm.NewBuilder(fsm.Header{Level: fsm.Level5, AccessControl: true, Settings: fsm.DefaultSettings()})
	addPrincipals(builder)
	issuer := company
	issuer.Groups = nil
	var groups []string
	for n := range 50 {
		role := &fsm.Principal{Name: fmt.Sprintf("team%02d", n)}
		for app := range 8 {
			role.Grants = append(role.Grants, fsm.Grant{Prefix: fmt.Sprint(role.Name, "/app", app, "/"), Rights: fsm.RightWrite})
		}
		builder.AddPrincipal(role)
		groups = append(groups, role.Name)
		issuer.Groups = append(issuer.Groups, fsm.GroupMapping{Group: role.Name, Principal: role.Name})
	}
	builder.AddIssuer(&issuer)
	s, err := builder.State()
	if err != nil {
		b.Fatal(err)
	}
	batch := s.Begin()
	for n := range people {
		batch.Apply(fsm.Position{}, &fsm.Command{Op: signIn(&issuer, fmt.Sprint("session", n), fmt.Sprint(n), dayMs, groups...)})
	}
	return batch, []fsm.Who{{Principal: "root", Credential: "of-root"}, {Principal: idOf("7"), Credential: "session7"}}
}
