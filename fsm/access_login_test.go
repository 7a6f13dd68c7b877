package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

const wallStart = 1_700_000_000_000 // of a world

var (
	workload = fsm.Principal{Name: "job", Grants: []fsm.Grant{{Prefix: "job/", Rights: fsm.RightWrite}}}
	ci       = fsm.Issuer{
		Name: "ci", URL: "https://ci.test", Audience: "kv",
		Mappings: []fsm.Mapping{{Subject: "busy", Principal: "job"}, {Subject: "main", Principal: "job"}},
	}
)

func withIssuer(t *testing.T) *world {
	w := guarded(t)
	w.is(w.by("", "", &fsm.Raise{Level: fsm.Level2}), fsm.OutcomeApplied, fsm.Recorded)
	w.changeAccess("register", fsm.ChangeAccess{Principals: []fsm.Principal{workload}, Issuers: []fsm.Issuer{ci}})
	return w
}

func (w *world) logIn(id, subject string, expiresMs int64) fsm.Decision {
	w.t.Helper()
	c := fsm.Credential{ID: id, Principal: "job", Expires: wallStart + expiresMs}
	return w.by("", "", &fsm.LogIn{Login: fsm.Login{Credential: c, Issuer: "ci", Subject: subject}, IssuerSum: ci.Sum()})
}

func (w *world) mayWrite(credential string) bool {
	w.t.Helper()
	r := fsm.Request{ID: fmt.Sprint("put", w.at.Index), Author: "job", Credential: credential}
	return w.send(fsm.NewCommand(r, &fsm.Put{Key: "job/k"})).Outcome == fsm.OutcomeApplied
}

// If this fails, a workload keeps or gets access after an administrator has taken it away.
func TestLoginEndsWithItsReason(t *testing.T) {
	edited := func(edit func(*fsm.Issuer)) fsm.ChangeAccess {
		next := ci
		edit(&next)
		return fsm.ChangeAccess{Issuers: []fsm.Issuer{next}}
	}
	disabled := workload
	disabled.Disabled = true
	for name, c := range map[string]struct {
		change        fsm.ChangeAccess
		stays, logsIn bool // the old login; a new one that was checked before the change
	}{
		"other change":     {fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "other"}}}, true, true},
		"other keys":       {edited(func(i *fsm.Issuer) { i.Keys = "new" }), true, false},
		"revoked by ID":    {fsm.ChangeAccess{RemoveCredentials: []string{"first"}}, false, true},
		"issuer removed":   {change: fsm.ChangeAccess{RemoveIssuers: []string{"ci"}}},
		"other audience":   {change: edited(func(i *fsm.Issuer) { i.Audience = "x" })},
		"unmapped":         {change: edited(func(i *fsm.Issuer) { i.Mappings = i.Mappings[:1] })},
		"mapped elsewhere": {change: edited(func(i *fsm.Issuer) { i.Mappings = []fsm.Mapping{{Subject: "main", Principal: "root"}} })},
		"disabled":         {change: fsm.ChangeAccess{Principals: []fsm.Principal{disabled}}},
		"name used again":  {change: fsm.ChangeAccess{RemovePrincipals: []string{"job"}, Principals: []fsm.Principal{workload}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := withIssuer(t)
			w.is(w.logIn("first", "main", 60_000), fsm.OutcomeApplied, fsm.Recorded)
			before := w.s
			w.changeAccess("change", c.change)
			got := []bool{w.s.Login("first") != nil, w.mayWrite("first"), w.logIn("second", "main", 60_000).Outcome == fsm.OutcomeApplied}
			if diff := cmp.Diff([]bool{c.stays, c.stays, c.logsIn}, got); diff != "" {
				t.Errorf("stored, writes, logs in again (-want +got):\n%s", diff)
			}
			if before.Login("first") == nil || before.Login("second") != nil || !cmp.Equal(before.Issuer("ci"), &ci) {
				t.Error("an earlier state has changed")
			}
		})
	}
}

// If this fails, a new grant lets the workloads of a revoked principal in again.
func TestRevokeDropsMappings(t *testing.T) {
	w := withIssuer(t)
	w.changeAccess("revoke", fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "job", Disabled: true}}})
	w.changeAccess("grant", fsm.ChangeAccess{Principals: []fsm.Principal{workload}})
	w.is(w.logIn("first", "main", 60_000), fsm.OutcomeRefused, fsm.Unauthenticated)
}

// If this fails, a login lasts too long, or logins get in the way of administrators and of each other.
func TestLoginsComeAndGo(t *testing.T) {
	w := withIssuer(t)
	revision, event := w.s.Revision(), w.s.NewestEvent()
	w.logIn("long", "main", 2*fsm.MaxLoginMs)
	w.logIn("short", "main", 1_000)
	w.by("", "", &fsm.ExpireCredentials{ByMs: wallStart + 1_000})
	if w.s.Revision() != revision || w.s.NewestEvent() != event || w.s.Login("short") != nil {
		t.Errorf("logins took a revision or left an event, or %v is not dropped", w.s.Login("short"))
	}
	for n := range int64(2 * fsm.MaxSubjectLogins) {
		w.is(w.logIn(fmt.Sprint("busy", n), "busy", 60_000+n), fsm.OutcomeApplied, fsm.Recorded)
	}
	got := []any{w.s.LoginCount(), w.mayWrite("long"), w.mayWrite("busy0"), w.mayWrite(fmt.Sprint("busy", 2*fsm.MaxSubjectLogins-1))}
	if diff := cmp.Diff([]any{fsm.MaxSubjectLogins + 1, true, false, true}, got); diff != "" {
		t.Errorf("logins, another subject, the oldest, the newest (-want +got):\n%s", diff)
	}
	if w.sleep(fsm.MaxLoginMs); w.mayWrite("long") {
		t.Error("a login lasts more than an hour")
	}
}

// If this fails, workloads can't log in after a restart or a restore, or a slow node brings old keys back.
func TestIssuersAreKept(t *testing.T) {
	w := withIssuer(t)
	for _, keys := range []string{"new", "late"} {
		w.by("", "", &fsm.KeepKeys{Issuer: "ci", Sum: ci.Sum(), Before: sha256.Sum256(nil), Keys: keys})
	}
	w.changeAccess("again", fsm.ChangeAccess{Issuers: []fsm.Issuer{ci}})
	w.logIn("first", "main", 60_000)
	want := ci
	want.Fetched = "new"
	read := reread(t, w.s)
	if diff := cmp.Diff([]any{&want, slices.Collect(w.s.Logins())}, []any{read.Issuer("ci"), slices.Collect(read.Logins())}); diff != "" {
		t.Errorf("snapshot (-want +got):\n%s", diff)
	}

	var file bytes.Buffer
	if _, err := snapshot.WriteBackup(&file, w.s); err != nil {
		t.Fatal(err)
	}
	backup, _, err := snapshot.Read(&file, snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	fresh := guarded(t)
	fresh.by("", "", &fsm.Raise{Level: fsm.Level2})
	restored := func(access bool) *fsm.Issuer {
		s, _ := fresh.s.Restored(backup, 0, access, fsm.Enforcement{})
		return s.Issuer("ci")
	}
	if diff := cmp.Diff([]*fsm.Issuer{nil, &want}, []*fsm.Issuer{restored(false), restored(true)}); diff != "" {
		t.Errorf("restore without and with access (-want +got):\n%s", diff)
	}
	fresh.changeAccess("own", fsm.ChangeAccess{Principals: []fsm.Principal{workload}})
	if mappings := restored(true).Mappings; mappings != nil {
		t.Errorf("%v of a backup lead to a principal of the running store", mappings)
	}
}

// If this fails, a node with an older build has to stop at an entry that it can't read.
func TestLoginsNeedLevel2(t *testing.T) {
	for _, op := range []fsm.Op{
		&fsm.LogIn{}, &fsm.KeepKeys{}, &fsm.ChangeAccess{Issuers: []fsm.Issuer{ci}}, &fsm.ChangeAccess{RemoveIssuers: []string{"ci"}},
	} {
		if level := fsm.LevelOf(op); level != fsm.Level2 {
			t.Errorf("%+v has level %d", op, level)
		}
	}
}

// If this fails, programs that compare two values of the released type don't compile any more.
func TestAccessIsComparable(t *testing.T) {
	if !reflect.TypeFor[fsm.Access]().Comparable() {
		t.Error("fsm.Access is not comparable")
	}
}

// A node ends a wait when its credential expires, and the caller comes back with a new one. If this fails,
// it loses its place in between, or a credential that has long expired gets a lock.
func TestWaiterHasTimeToLogInAgain(t *testing.T) {
	const expiresMs = 5_000
	for lateMs, keepsPlace := range map[int64]bool{0: true, fsm.AbsenceMs - 1: true, fsm.AbsenceMs: false} {
		w := withIssuer(t)
		w.changeAccess("locker", fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "job", Grants: []fsm.Grant{{Prefix: "job/", Rights: fsm.RightLock}}}}})
		w.logIn("short", "main", expiresMs)
		w.logIn("long", "main", 600_000)
		send := func(id, credential string, op fsm.Op) fsm.Decision {
			return w.send(fsm.NewCommand(fsm.Request{ID: id, Author: "job", Credential: credential}, op))
		}
		acquire := func(holder, credential string) fsm.Decision {
			return send(holder, credential, &fsm.Acquire{Resource: "job/x", Holder: holder, LeaseID: holder, TTLMs: 60_000, WaitMs: 60_000})
		}
		acquire("holder", "long")
		acquire("first", "short")
		acquire("second", "long")
		w.sleep(expiresMs + lateMs)
		w.changeAccess("unrelated", fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "other"}}})
		send("release", "long", &fsm.Release{Resource: "job/x", LeaseID: "holder"})
		w.is(acquire("first", "short"), fsm.OutcomeRefused, fsm.Unauthenticated)
		if d := acquire("first", "long"); (d.Code == fsm.Granted) != keepsPlace {
			t.Errorf("its turn comes %d ms after the expiry, and it gets %s", lateMs, d.Code)
		}
	}
}

// If this fails, a node that is behind gives out more time than the administrator allows, or older
// builds get entries that they can't apply.
func TestLoginTTL(t *testing.T) {
	w, long, bundled := withIssuer(t), ci, ci
	long.MaxTTLMs, bundled.CA = 2*fsm.MaxLoginMs, strings.Repeat("c", fsm.MaxIssuerKeyBytes+1)
	logIn := func(id string, ttlMs int64) *fsm.LogIn {
		c := fsm.Credential{ID: id, Principal: "job", Expires: wallStart + dayMs}
		return &fsm.LogIn{Login: fsm.Login{Credential: c, Issuer: "ci", Subject: "main"}, IssuerSum: ci.Sum(), TTLMs: ttlMs}
	}
	for n, op := range []fsm.Op{logIn("a", 1), &fsm.ChangeAccess{Issuers: []fsm.Issuer{long}}, &fsm.ChangeAccess{Issuers: []fsm.Issuer{bundled}}} {
		if level := fsm.LevelOf(op); level != fsm.Level3 {
			t.Errorf("operation %d needs level %d", n, level)
		}
	}
	w.by("", "", &fsm.Raise{Level: fsm.Level3})
	w.changeAccess("allow", fsm.ChangeAccess{Issuers: []fsm.Issuer{long}})
	w.by("", "", logIn("usual", 0))
	w.by("", "", logIn("above", long.MaxTTLMs+1))
	nowMs := w.by("", "", logIn("long", long.MaxTTLMs)).WallMs
	w.changeAccess("forbid", fsm.ChangeAccess{Issuers: []fsm.Issuer{ci}})
	w.by("", "", logIn("late", 1))
	got := map[string]int64{}
	for l := range w.s.Logins() {
		got[l.ID] = l.Expires - nowMs
	}
	if diff := cmp.Diff(map[string]int64{"usual": fsm.MaxLoginMs, "long": long.MaxTTLMs}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// If this fails, a short job ends the login of a program that can't log in again.
func TestShortLoginLeavesLongOnes(t *testing.T) {
	w, long := withIssuer(t), ci
	long.MaxTTLMs = dayMs
	for n := range fsm.MaxSubjectLogins {
		w.logIn(fmt.Sprint("long", n), "main", 600_000)
	}
	w.is(w.logIn("level2", "main", 500_000), fsm.OutcomeApplied, fsm.Recorded)
	w.by("", "", &fsm.Raise{Level: fsm.Level3})
	w.changeAccess("allow", fsm.ChangeAccess{Issuers: []fsm.Issuer{long}})
	w.is(w.logIn("short", "main", 60_000), fsm.OutcomeRefused, fsm.LimitExceeded)
	w.is(w.logIn("later", "main", 550_000), fsm.OutcomeApplied, fsm.Recorded)
}
