package fsm_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
)

// featureSteps adds the features of level 2 and later that the random author doesn't know. Each goes
// into a history with access control and one without.
func (w *logWriter) featureSteps(number int) {
	switch number {
	case 4, 5:
		w.policies()
	case 8, 9:
		w.logins()
		w.people()
		w.treeSchema()
	case 6, 10, 12, 13:
		w.lifetimes()
	case 14:
		w.do("", &fsm.AdvanceTokens{Above: w.s.Token() + 1_000})
		w.do("", &fsm.AdvanceTokens{Above: 1})
	}
}

// scenarios ends a history with the scenario of each operation. It sends each request twice.
func (w *logWriter) scenarios() {
	w.do("", &fsm.Configure{Settings: fsm.DefaultSettings()})
	for _, scenario := range everyop.Scenarios() {
		err := scenario.Run("scenarios/", time.Minute, func(step everyop.Step) *everyop.Reply {
			id := fmt.Sprint("s", len(w.steps))
			first := w.do(id, step.Op)
			w.do(id, step.Op)
			return everyop.Decided(first)
		})
		if err != nil {
			w.t.Error(err)
		}
	}
}

// sweeps ends a history with work that takes several entries, and a snapshot in between.
func (w *logWriter) sweeps() {
	w.do("", &fsm.Configure{Settings: fsm.Settings{RequestRetentionMs: 5_000, MaxRequests: 6, MaxValue: 4, MaxSize: 1 << 30}})
	w.do("kept", &fsm.SetPolicy{Prefix: "many/", RetentionMs: 5_000})
	txn := &fsm.Txn{Resource: "many/"}
	for i := range fsm.Stride(fsm.TaskReschedule) + 1 {
		txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprint("many/", i)})
	}
	w.do("first", txn)
	w.do("second", txn)
	w.do("longer", &fsm.SetPolicy{Prefix: "many/", RetentionMs: 9_000})
	w.do("", &fsm.Audit{}) // which has too many keys as well
	w.snapshot()
	w.do("", &fsm.Tick{})
}

// types writes values with kinds, and others in their place.
func (w *logWriter) types() {
	for i := range 12 {
		c, id := w.choices(), fmt.Sprint("typed", i)
		for n, op := range drawKinds(w.author, w.s, id, &c) {
			w.do(fmt.Sprint(id, "-", n), op)
		}
	}
}

// flood ends a history with a fast writer, which gives up its records and is then refused.
func (w *logWriter) flood() {
	w.do("", &fsm.Configure{Settings: fsm.Settings{RequestRetentionMs: 600_000, MaxRequests: 262, MaxValue: 4, MaxSize: 1 << 30}})
	put := func(id string, base uint64) {
		w.send(fsm.NewCommand(fsm.Request{ID: id, HasBase: true, Base: base, Author: "root", Credential: "of-root"}, &fsm.Put{Key: "flood"}))
	}
	before := w.s.Revision()
	for i := range uint64(400) {
		w.author.clock += 100
		put(briefID(i), w.s.Revision())
	}
	put(briefID(17), before)
	put(briefID(300), before)
	w.snapshot()
	for i := range 300 { // only whole records fill the store soon
		w.send(byRoot(fmt.Sprint("own", i), &fsm.Delete{Key: "missing"}))
	}
}

// hashes ends a history with records that go within their windows, and with resends of their requests.
func (w *logWriter) hashes() {
	w.do("", &fsm.Configure{Settings: fsm.DefaultSettings()})
	w.do("quiet", &fsm.Put{Key: "quiet"})
	w.do("", &fsm.Configure{Settings: fsm.Settings{RequestRetentionMs: 5_000, MaxRequests: 16, MaxValue: 4, MaxSize: 20_000}})
	for i := range 60 {
		w.author.clock += int64(600 - 10*i)
		w.do(fmt.Sprint("busy", i), &fsm.Delete{Key: "missing"})
		w.do(fmt.Sprint("busy", i/2), &fsm.Delete{Key: "missing"})
	}
	w.do("quiet", &fsm.Put{Key: "quiet"})
	w.do("quiet", &fsm.Seal{Scope: "quiet"})
	w.snapshot()
	w.restore("hashes", w.backup(), 0)
	w.do("quiet", &fsm.Put{Key: "quiet"})
}

// raise lifts the level, first with a member whose build is too old. A key with a TTL loses its lock.
func (w *logWriter) raise() {
	w.do("", &fsm.SetMember{Member: fsm.Member{Name: "old", ServerID: "old-0", Format: fsm.Level1}})
	w.do("", &fsm.Raise{Level: fsm.KnownLevel()})
	for _, m := range slices.Collect(w.s.Members()) {
		w.do("", &fsm.RemoveMember{Name: m.Name})
	}
	w.do("", &fsm.Raise{Level: fsm.Level2})
	w.do("converted", putWithTTL("live/old", "up", "converted"))
	w.do("", &fsm.Raise{Level: fsm.KnownLevel()})
	w.do("converts", &fsm.Renew{Resource: "live/old", LeaseID: "converted"})
}

// keepingOp returns a random operation about what the store keeps of the random author's keys.
func (w *logWriter) keepingOp(c *choices) fsm.Op {
	prefix := pick(c, "app/", "app/db/")
	switch c.of(4) {
	case 0:
		return &fsm.Erase{Key: pick(c, keys...)}
	case 1:
		since := w.s.Revision() - min(w.s.Revision(), uint64(c.of(8)))
		return &fsm.Txn{Resource: "app/", Unchanged: []fsm.Unchanged{{Prefix: prefix, Since: since}}}
	}
	return &fsm.SetPolicy{
		Prefix: prefix, RetentionMs: pick(c, int64(0), 2_000, 2*fsm.DeletedKeptMs),
		MaxBytes: pick(c, int64(0), 0, fsm.KeepSetting, 1_500), MaxKeys: pick(c, int64(0), 0, fsm.KeepSetting, 2),
	}
}

// policies fills a prefix up to its quota, and keeps its values until their time is over.
func (w *logWriter) policies() {
	w.do("policy", &fsm.SetPolicy{Prefix: "kept/", RetentionMs: 5_000, MaxBytes: 8_000, MaxKeys: 2})
	w.do("forever", &fsm.SetPolicy{Prefix: "kept/1/", RetentionMs: fsm.MaxRetentionMs})
	for i := range 45 {
		w.author.clock += 200
		w.do(fmt.Sprint("p", i), &fsm.Put{Key: fmt.Sprint("kept/", i%3, "/key"), Value: fmt.Append(nil, i)})
	}
	w.do("delete", &fsm.Delete{Key: "kept/1/key"})
	w.do("erase", &fsm.Erase{Key: "kept/0/key"})
	w.do("erase", &fsm.Erase{Key: "kept/0/key"})
	w.do("unknown", &fsm.Erase{Key: "kept/never"})
	w.snapshot()
}

// logins adds logins and uses, and ends some by a new mapping and by expiry.
func (w *logWriter) logins() {
	issuer := fsm.Issuer{
		Name: "ci", URL: "https://ci.example", Audience: "fencekv",
		Mappings: []fsm.Mapping{{Subject: "build", Principal: "ann"}, {Subject: "deploy", Principal: "bob"}},
	}
	change := func(id string) {
		w.send(fsm.NewCommand(fsm.Request{ID: id, Credential: fsm.SocketCredential}, &fsm.ChangeAccess{Principals: everybody, Issuers: []fsm.Issuer{issuer}}))
	}
	change("issuer")
	for _, keys := range []string{"first keys", "keys of a slow node"} {
		w.send(&fsm.Command{Op: &fsm.KeepKeys{Issuer: "ci", Sum: issuer.Sum(), Before: sha256.Sum256(nil), Keys: keys}})
	}
	for i, m := range slices.Concat(issuer.Mappings, issuer.Mappings, []fsm.Mapping{{Subject: "unmapped", Principal: "ann"}}) {
		c := fsm.Credential{ID: fmt.Sprint("login", i), Principal: m.Principal, Expires: w.wallMs() + 1_000 + int64(i)*fsm.MaxLoginMs}
		w.send(&fsm.Command{Op: &fsm.LogIn{Login: fsm.Login{Credential: c, Issuer: "ci", Subject: m.Subject}, IssuerSum: issuer.Sum()}})
	}
	for i := range 2 {
		w.send(&fsm.Command{Op: &fsm.NoteUses{Uses: []fsm.Use{
			{Principal: "ann", ID: "of-ann"}, {Principal: "ann", ID: "unknown"}, {Principal: "cy", ID: "5e71a1", Issued: 9, Expires: w.wallMs() + 60_000},
		}}})
		w.send(fsm.NewCommand(fsm.Request{ID: fmt.Sprint("l", i), Author: "ann", Credential: "login0"}, &fsm.Put{Key: "by/login"}))
		w.author.clock += 2_000
	}
	w.snapshot()
	w.send(&fsm.Command{Op: &fsm.ExpireCredentials{ByMs: w.wallMs()}})
	issuer.Mappings = issuer.Mappings[:1]
	issuer.MaxTTLMs = 2 * fsm.MaxLoginMs
	change("fewer")
	for i := range int64(2) {
		c := fsm.Credential{ID: fmt.Sprint("long", i), Principal: "ann", Expires: w.wallMs() + dayMs}
		w.send(&fsm.Command{Op: &fsm.LogIn{Login: fsm.Login{Credential: c, Issuer: "ci", Subject: "build"}, IssuerSum: issuer.Sum(), TTLMs: issuer.MaxTTLMs + i}})
	}
	w.snapshot()
}

// people signs in with changing groups, and leaves sessions for the random steps.
func (w *logWriter) people() {
	w.send(fsm.NewCommand(fsm.Request{ID: "corp", Credential: fsm.SocketCredential}, &fsm.ChangeAccess{Issuers: []fsm.Issuer{company}}))
	for i, groups := range [][]string{{"ops"}, nil, {"dev"}, {"db", "ops"}} {
		session := fmt.Sprint("session", i)
		w.send(&fsm.Command{Op: signIn(&company, session, "lee", w.wallMs()+dayMs, groups...)})
		w.send(fsm.NewCommand(fsm.Request{ID: session, Author: idOf("lee"), Credential: session}, &fsm.Put{Key: "by/person"}))
	}
	w.send(&fsm.Command{Op: &fsm.SignOut{ID: "session2"}})
	w.snapshot()
}

// treeSchema writes to a tree with a schema, once after a check that is out of date.
func (w *logWriter) treeSchema() {
	w.do("schema", &fsm.Put{Key: "_schema/web/*/@tree", Value: []byte("{}")})
	late := &fsm.Put{Key: "web/prod/late"}
	seen := w.s.TreeSum(w.s.TreesToCheck(late))
	w.do("fill", &fsm.Txn{Resource: "web/prod/", Ops: []fsm.Op{&fsm.Put{Key: "web/prod/a"}, &fsm.Put{Key: "web/prod/b"}}})
	w.send(fsm.NewCommand(fsm.Request{ID: "late", Author: "root", Credential: "of-root", TreeSum: seen}, late))
	w.do("delete", &fsm.Delete{Key: "web/prod/a"})
	w.do("lease", &fsm.Acquire{Resource: "web/prod/c", Holder: "A", LeaseID: "in-tree", TTLMs: 1_000, Put: &fsm.Put{Key: "web/prod/c"}})
}

// lifetimes mixes keys with a TTL with ordinary values, locks around them and standbys, under a policy.
func (w *logWriter) lifetimes() {
	w.do("policy", &fsm.SetPolicy{Prefix: "app/db/", RetentionMs: 5_000, MaxKeys: 2})
	for i := range 50 {
		c, id := w.choices(), fmt.Sprint("ttl", i)
		w.author.clock += pick(&c, int64(0), 100, 700, 2_000)
		draw := pick(&c, drawTTL, drawTTL, drawLifetime, drawLifetime, drawWrites, drawRollback, drawStandby, drawSlots)
		for n, op := range draw(w.author, w.s, id, &c) {
			w.do(fmt.Sprint(id, "-", n), op)
		}
	}
	w.author.clock += fsm.TokenLifeMs
	w.do("expires", putWithTTL("live/a", "a", "expires"))
	w.author.clock += 2_000
	w.do("", &fsm.Tick{})
	w.author.clock += fsm.ExpiredKeptMs
	w.do("stays", putWithTTL("live/b", "b", "stays"))
	w.snapshot()
}
