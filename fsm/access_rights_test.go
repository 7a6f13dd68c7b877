package fsm_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// randomPrincipals returns a state with random principals that have one credential each, and more
// that are in no order.
func randomPrincipals(t testing.TB, r *rand.Rand, prefixes []string) *fsm.State {
	h := fsm.New().Header()
	h.AccessControl = true
	b := fsm.NewBuilder(h)
	for _, name := range []string{"a", "b", "anonymous"} {
		p := &fsm.Principal{Name: name, Disabled: r.IntN(6) == 0, Since: int64(r.IntN(3))}
		for range r.IntN(4) {
			g := fsm.Grant{Prefix: prefixes[r.IntN(len(prefixes))], Rights: fsm.Right(r.IntN(16))}
			if g.Prefix == folderOf(g.Prefix) && r.IntN(2) == 0 {
				g.Rights |= fsm.RightRollout
			}
			p.Grants = append(p.Grants, g)
		}
		if r.IntN(2) == 0 {
			p.Subjects = []string{"spiffe://x", "spiffe://" + name}
		}
		b.AddPrincipal(p)
		c := &fsm.Credential{ID: "of-" + name, Principal: name, Expires: int64(r.IntN(3))}
		if r.IntN(8) == 0 {
			c.Join = "n4"
		}
		b.AddCredential(c)
	}
	s, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestAllows: a caller could otherwise read or change what is not theirs. It compares every decision
// with a second implementation, and each query for a prefix with all keys that start so.
func TestAllows(t *testing.T) {
	prefixes := []string{"", "app/", "app/x", "app2/", "app/bill/", "apple", "app", "rollouts/app/"}
	keys := []string{"", "app", "app/", "app/x", "app/xy", "app/x/", "app/bill/", "app/bill/x", "app2/x", "apple", "_schema/app", "_schema/app/x", "_schema/app/", "_schema/", "_schema", "_other/app", "x"}
	for _, tree := range []string{"", "app/", "app/bill/", "_schema/app/"} {
		for _, name := range []string{"", "x", "1", "bill/1", "@consumers/a", "x@consumers/1", "@consumers/@rollout", "@rollout", "@pipelines/1", "@pipelines/"} {
			keys = append(keys, "rollouts/"+tree+name)
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(all ...string) string { return all[r.IntN(len(all))] }
	yes, cases := 0, 0
	for range 4_000 {
		s := randomPrincipals(t, r, prefixes)
		for range 30 {
			who := fsm.Who{Principal: pick("a", "b", "anonymous", "c", ""), Credential: pick("of-a", "of-b", "spiffe://a", "spiffe://b", "", ""), Issued: max(0, int64(r.IntN(5)-2)), At: int64(r.IntN(3))}
			right, key := fsm.Right(1)<<r.IntN(4), pick(keys...)
			got, want := s.Allows(who, right, key), allows(s, who, right, key)
			if got != want {
				t.Fatalf("%+v may %s %q: %v, want %v (%+v)", who, right, key, got, want, s.Principal(who.Principal))
			}
			cases++
			if got {
				yes++
			}
			start := pick(keys...)
			if s.CheckAccess(who, fsm.PrefixNeed(fsm.RightRead, start)) != "" {
				continue
			}
			for _, key := range append(keys, start+"!", start+"/new", start) {
				if key != "" && strings.HasPrefix(key, start) && !allows(s, who, fsm.RightRead, key) {
					t.Fatalf("%+v may list %q, and may not read %q (%+v)", who, start, key, s.Principal(who.Principal))
				}
			}
		}
	}
	if cases < 100_000 || yes < cases/50 {
		t.Errorf("%d of %d cases were allowed: the test tries too little", yes, cases)
	}
}

// BenchmarkAllows measures a decision in a store with many principals.
func BenchmarkAllows(b *testing.B) {
	builder := fsm.NewBuilder(fsm.Header{AccessControl: true})
	for i := range 1_000 {
		name := fmt.Sprintf("service-%d", i)
		builder.AddPrincipal(&fsm.Principal{Name: name, Grants: []fsm.Grant{
			{Prefix: "metrics/", Rights: fsm.RightRead}, {Prefix: "app/" + name + "/", Rights: fsm.RightRead | fsm.RightWrite},
		}})
		builder.AddCredential(&fsm.Credential{ID: "credential-" + name, Principal: name, Sum: sha256.Sum256([]byte(name))})
	}
	s, err := builder.State()
	if err != nil {
		b.Fatal(err)
	}
	who := fsm.Who{Principal: "service-500", Credential: "credential-service-500"}
	b.ReportAllocs()
	for b.Loop() {
		if !s.Allows(who, fsm.RightWrite, "app/service-500/key") {
			b.Fatal("refused")
		}
	}
}

// guarded returns a world with access control, whose principals are everybody.
func guarded(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	b := fsm.NewBuilder(fsm.Header{AccessControl: true, Settings: fsm.DefaultSettings()})
	addPrincipals(b)
	var err error
	if w.s, err = b.State(); err != nil {
		t.Fatal(err)
	}
	w.as = "root"
	return w
}

// by returns the decision on op when this principal sends it.
func (w *world) by(name, id string, op fsm.Op) fsm.Decision {
	w.t.Helper()
	defer func(was string) { w.as = was }(w.as)
	w.as = name
	return w.do(id, op)
}

func (w *world) changeAccess(id string, op fsm.ChangeAccess) {
	w.t.Helper()
	w.is(w.by("root", id, &op), fsm.OutcomeApplied, fsm.AccessChanged)
}

// TestRevokedAtOnce: somebody whose credential was revoked could otherwise still write, with a request
// that a node accepted just before.
func TestRevokedAtOnce(t *testing.T) {
	certificate := fsm.Request{Author: "ann", Issued: 100}
	secret := fsm.Request{Author: "ann", Credential: "of-ann"}
	ann := everybody[1]
	disabled, since := ann, ann
	disabled.Disabled, since.Since = true, 101
	ungranted := fsm.Principal{Name: "ann"}
	const now = 1_700_000_000_000
	for name, c := range map[string]struct {
		request fsm.Request
		change  fsm.ChangeAccess
		want    fsm.Code
	}{
		"credential removed":  {secret, fsm.ChangeAccess{RemoveCredentials: []string{"of-ann"}}, fsm.Unauthenticated},
		"credential expired":  {secret, fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: "of-ann", Principal: "ann", Expires: now}}}, fsm.Unauthenticated},
		"principal disabled":  {secret, fsm.ChangeAccess{Principals: []fsm.Principal{disabled}}, fsm.Unauthenticated},
		"principal removed":   {secret, fsm.ChangeAccess{RemovePrincipals: []string{"ann"}}, fsm.Unauthenticated},
		"right taken away":    {secret, fsm.ChangeAccess{Principals: []fsm.Principal{ungranted}}, fsm.Forbidden},
		"certificate too old": {certificate, fsm.ChangeAccess{Principals: []fsm.Principal{since}}, fsm.Unauthenticated},
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			put := func(id string) fsm.Decision {
				r := c.request
				r.ID = id
				return w.send(fsm.NewCommand(r, &fsm.Put{Key: "app/y"}))
			}
			w.is(put("1"), fsm.OutcomeApplied, fsm.Written)
			w.changeAccess("2", c.change)
			w.is(put("3"), fsm.OutcomeRefused, c.want)
			if again := put("1"); again.Code != c.want || again.Applied == nil {
				t.Errorf("a resend of the write that took effect got %+v, want to know that it did", again)
			}
		})
	}
}

// If this fails, the lock of a disabled principal stays held, because nobody releases it, and the
// principal's delegates can continue its work.
func TestDisabledHolder(t *testing.T) {
	w := guarded(t)
	acquire := func(name, holder, resource string, waitMs int64) fsm.Decision {
		return w.by(name, "a-"+name, &fsm.Acquire{
			Resource: resource, Holder: holder, LeaseID: "l-" + name, TTLMs: 5_000, WaitMs: waitMs, Delegates: []string{"bob"},
		})
	}
	alone := acquire("ann", "A", "app/other", 0)
	held := acquire("ann", "A", "app/y", 0)
	w.is(held, fsm.OutcomeApplied, fsm.Granted)
	w.is(w.by("bob", "1", &fsm.Put{Key: "app/y", Token: held.Token}), fsm.OutcomeApplied, fsm.Written)
	w.is(w.by("cy", "2", &fsm.Renew{Resource: "app/y", LeaseID: "l-ann"}), fsm.OutcomeRefused, fsm.TokenNotYours)
	w.is(acquire("cy", "C", "app/y", 5_000), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(acquire("bob", "B", "app/y", 5_000), fsm.OutcomeWaiting, fsm.Waiting)

	disabled := []fsm.Principal{everybody[1], everybody[3]}
	disabled[0].Disabled, disabled[1].Disabled = true, true
	w.changeAccess("3", fsm.ChangeAccess{Principals: disabled})
	if f := w.s.Fence("app/y"); f.Lock == nil || f.Lock.Holder != "B" || w.s.Counts().Waiters != 0 {
		t.Errorf("after the holder and the first waiter were disabled: %+v and %d waiters, want the lock with B", f.Lock, w.s.Counts().Waiters)
	}
	w.is(w.by("bob", "4", &fsm.Put{Key: "app/other", Token: alone.Token}), fsm.OutcomeRefused, fsm.TokenRetired)
	w.changeAccess("5", fsm.ChangeAccess{Principals: everybody[1:2]})
	w.is(w.by("bob", "6", &fsm.Put{Key: "app/other", Token: alone.Token}), fsm.OutcomeApplied, fsm.Written)
}

// TestSwitch: before access control is on, a stranger must not be able to prepare a way in. And only
// the owner of the machine may switch it off.
func TestSwitch(t *testing.T) {
	w := newWorld(t)
	socket := fsm.Request{Credential: fsm.SocketCredential, Author: "uid 0 at n1"}
	send := func(id string, r fsm.Request, op fsm.Op) fsm.Decision {
		r.ID = id
		return w.send(fsm.NewCommand(r, op))
	}
	on := &fsm.ChangeAccess{Control: fsm.SwitchOn, Principals: everybody, Credentials: []fsm.Credential{{ID: "of-root", Principal: "root"}}}
	off := &fsm.ChangeAccess{Control: fsm.SwitchOff}
	w.is(w.do("1", on), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(send("2", socket, on), fsm.OutcomeApplied, fsm.AccessChanged)
	w.is(w.do("3", &fsm.Put{Key: "k"}), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.is(send("4", socket, &fsm.Put{Key: "k"}), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(w.by("root", "5", off), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(send("6", socket, off), fsm.OutcomeApplied, fsm.AccessChanged)
	w.is(w.do("7", &fsm.Put{Key: "k"}), fsm.OutcomeApplied, fsm.Written)

	w.as = ""
	for i := range 2 * fsm.MaxEvents {
		w.do(fmt.Sprint("r", i), &fsm.Delete{Key: "nothing"})
	}
	var glass []string
	for e := range w.s.Events(0) {
		if e.Decision.Code == fsm.BreakGlass {
			glass = append(glass, e.Decision.Author)
		}
	}
	if len(glass) != 2 {
		t.Errorf("after %d refusals the log has %q of 2 uses of the admin socket", 2*fsm.MaxEvents, glass)
	}
}

// TestEveryOpNeedsARight: a new operation without an entry in Needs would be open to everybody, or
// one of the cluster itself would wait for a credential.
func TestEveryOpNeedsARight(t *testing.T) {
	for _, op := range everyOp {
		kind, f := op.Kind(), factsOf(op)
		_, d := guarded(t).s.Apply(fsm.Position{Index: 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: "r", Author: "ann"}, op))
		if refused := d.Code == fsm.Unauthenticated; refused != (f.refusesStrangers || !f.byCluster) {
			t.Errorf("%s without a credential: %s", kind, d.Code)
		}
		if (len(fsm.Needs(op)) == 0) != f.byCluster {
			t.Errorf("%s needs %v", kind, fsm.Needs(op))
		}
	}
}

// TestRestoreAccess: a restore must not bring revoked credentials back. A new cluster that replaces a
// lost one can take over its principals, and its own administrator stays.
func TestRestoreAccess(t *testing.T) {
	lost := guarded(t).s
	w := guarded(t)
	w.changeAccess("1", fsm.ChangeAccess{RemoveCredentials: []string{"of-ann"}, RemovePrincipals: []string{"bob", "cy"}})
	w.is(w.restore("plain", lost, 0), fsm.OutcomeApplied, fsm.Restored)
	w.is(w.by("ann", "2", &fsm.Put{Key: "k"}), fsm.OutcomeRefused, fsm.Unauthenticated)

	w.is(w.do("", &fsm.Stage{Upload: "all", Data: []byte("x")}), fsm.OutcomeApplied, fsm.Staged)
	whole := &fsm.Restore{Upload: "all", Parts: 1, Image: lost, Access: true}
	d := w.do("all", whole)
	w.is(d, fsm.OutcomeApplied, fsm.Restored)
	if d.Restored.Principals != 2 || d.Restored.Credentials != 2 {
		t.Errorf("%d principals and %d credentials came back, want those of bob and cy", d.Restored.Principals, d.Restored.Credentials)
	}
	w.is(w.by("bob", "3", &fsm.Put{Key: "app/y"}), fsm.OutcomeApplied, fsm.Written)
	w.is(w.by("ann", "4", &fsm.Put{Key: "k"}), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.is(w.by("root", "5", &fsm.Put{Key: "k"}), fsm.OutcomeApplied, fsm.Written)
}

// TestJoinSecret: a secret that adds one node must not add a second, or replace a member.
func TestJoinSecret(t *testing.T) {
	w := guarded(t)
	w.changeAccess("1", fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: "join", Join: "n4"}, {ID: "other", Join: "n4"}}})
	join := func(name, server, secret string) fsm.Decision {
		return w.do("", &fsm.SetMember{Member: fsm.Member{Name: name, ServerID: server, RaftAddress: secret}, JoinSecret: secret})
	}
	w.is(w.send(fsm.NewCommand(fsm.Request{ID: "2", Credential: "join"}, &fsm.Put{Key: "k"})), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.is(join("n5", "n5-1", "join"), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(join("n4", "n4-1", "join"), fsm.OutcomeApplied, fsm.Recorded)
	w.is(join("n4", "n4-1", "join"), fsm.OutcomeApplied, fsm.Recorded) // sent again
	w.is(join("n4", "n4-1", "other"), fsm.OutcomeApplied, fsm.Recorded)
	if m := w.s.Member("n4"); m.RaftAddress != "join" {
		t.Errorf("a second join has changed the record: %+v", m)
	}
	w.is(join("n4", "n4-2", "other"), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(join("n6", "n6-1", "join"), fsm.OutcomeRefused, fsm.Unauthenticated)

	// Once n4 has run, only a removal can have made it ask again. Its record may be left over.
	w.do("", &fsm.SetMember{Member: fsm.Member{Name: "n4", ServerID: "n4-1", Format: 1}})
	w.is(join("n4", "n4-1", "join"), fsm.OutcomeRefused, fsm.Unauthenticated)
	w.is(join("n4", "n4-2", "other"), fsm.OutcomeApplied, fsm.Recorded)
	if m := w.s.Member("n4"); m.ServerID != "n4-2" {
		t.Errorf("a new node has the name of a removed one, but the record is %+v", m)
	}
}

// TestInvalidAccess: what Validate lets through would be in the log for ever.
func TestInvalidAccess(t *testing.T) {
	principal := func(name string, g fsm.Grant) fsm.ChangeAccess {
		return fsm.ChangeAccess{Principals: []fsm.Principal{{Name: name, Grants: []fsm.Grant{g}}}}
	}
	for name, op := range map[string]fsm.ChangeAccess{
		"capital letter":          principal("Ann", fsm.Grant{Rights: fsm.RightRead}),
		"empty name":              principal("", fsm.Grant{Rights: fsm.RightRead}),
		"members of a tree":       principal("a", fsm.Grant{Prefix: "app/", Rights: fsm.RightMembers}),
		"anonymous writer":        principal("anonymous", fsm.Grant{Rights: fsm.RightWrite}),
		"unknown right":           principal("a", fsm.Grant{Rights: 1 << 15}),
		"no right":                principal("a", fsm.Grant{}),
		"special prefix":          principal("a", fsm.Grant{Prefix: "_schema/", Rights: fsm.RightRead}),
		"prefix with two dots":    principal("a", fsm.Grant{Prefix: "a/../b", Rights: fsm.RightRead}),
		"secret called socket":    {Credentials: []fsm.Credential{{ID: fsm.SocketCredential, Principal: "a"}}},
		"secret of anonymous":     {Credentials: []fsm.Credential{{ID: "c", Principal: "anonymous"}}},
		"join secret to write":    {Credentials: []fsm.Credential{{ID: "c", Principal: "a", Join: "n4"}}},
		"the socket as a subject": {Principals: []fsm.Principal{{Name: "a", Subjects: []string{fsm.SocketCredential}}}},
		"more than an entry may":  {Principals: slices.Repeat([]fsm.Principal{{Name: "a", Subjects: []string{strings.Repeat("s", 4_000)}}}, 2_000)},
	} {
		if err := fsm.Validate(fsm.NewCommand(fsm.Request{ID: "r"}, &op)); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// TestRequestOfOthers: whoever sees a request ID could otherwise get the lease ID of its lock, or seal
// the request.
func TestRequestOfOthers(t *testing.T) {
	w := guarded(t)
	acquire := &fsm.Acquire{Resource: "app/y", Holder: "A", LeaseID: "secret", TTLMs: 5_000}
	w.is(w.by("ann", "1", acquire), fsm.OutcomeApplied, fsm.Granted)
	if stolen := w.by("bob", "1", acquire); stolen.Code != fsm.RequestMismatch || stolen.LeaseID != "" {
		t.Errorf("another principal that sends the acquire again gets %+v", stolen)
	}
	w.is(w.by("bob", "1", &fsm.Seal{Scope: "app/y"}), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(w.by("ann", "3", &fsm.Acquire{Resource: "app/y", Holder: "B", LeaseID: "next", TTLMs: 5_000, WaitMs: 5_000}), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(w.by("bob", "3", &fsm.Seal{Scope: "app/y"}), fsm.OutcomeRefused, fsm.Forbidden)
	w.is(w.by("bob", "2", &fsm.Release{Resource: "app/y", LeaseID: "secret"}), fsm.OutcomeRefused, fsm.TokenNotYours)
	w.is(w.by("ann", "1", acquire), fsm.OutcomeReplayed, fsm.Granted)
}

// If this fails, one busy principal pushes out the request records of all others. Their resent requests
// could then take effect twice.
func TestRateLeavesRecords(t *testing.T) {
	for _, members := range []int64{1, 3, 7} {
		settings := fsm.DefaultSettings()
		b := fsm.NewBuilder(fsm.Header{Settings: settings})
		for i := range members {
			b.AddMember(&fsm.Member{Name: fmt.Sprint("n", i)})
		}
		b.AddPrincipal(&fsm.Principal{Name: "busy", Limits: fsm.PrincipalLimits{Rate: 7}})
		s, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		rate := fsm.AccessOf(s).LimitsOf("other").Rate
		if records := rate * members * settings.RequestRetentionMs / 1000; records > settings.MaxRequests || records < settings.MaxRequests*9/10 {
			t.Errorf("with %d members, one principal can leave %d records, want just below %d", members, records, settings.MaxRequests)
		}
		if got := fsm.AccessOf(s).LimitsOf("busy").Rate; got != 7 {
			t.Errorf("rate %d, want its own", got)
		}
	}
}
