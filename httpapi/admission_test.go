package httpapi_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// rollOutInStages changes app/web/rps and admits nobody. It returns the revision of the change.
func (f *fleetSite) rollOutInStages() uint64 {
	f.t.Helper()
	f.token = f.acquire("app/", "ci").Token
	record := records.Record{StoredPhase: wire.PhaseRolling, Token: f.token, Stages: &records.Stages{Stage: wire.Stage{Sizes: []string{"1"}, Number: 1}}}
	f.txn(fmt.Sprintf(`{"op":"put","key":"app/web/rps","value":"2"},{"op":"put","key":%q,"value":%q}`, rollouts.RecordKey("app/web/"), record.Encode()))
	return f.status().Revision
}

// admits checks what a consumer without a report must do with the keys that it has read at a revision.
func (f *fleetSite) admits(prefix string, revision uint64, want string) {
	f.t.Helper()
	a := decode[wire.Admission](f.do("GET", fmt.Sprint("/v1/admission?prefix=", prefix, "&revision=", revision), "").is(200, ""))
	got := fmt.Sprint("held ", len(a.Held))
	for _, k := range a.Keys {
		got += " " + k.Key + "=" + *k.Value.Value
	}
	if a.Outdated {
		got = "outdated"
	}
	equal(f.t, "admission of "+prefix, want, got)
}

// If this fails, a consumer above or below the prefix of a rollout gets its change early, or waits for
// one that doesn't concern it.
func TestAdmissionHoldsBackOwnKeys(t *testing.T) {
	f := newFleetSite(t)
	f.report("between", "healthy", "app/other/")
	change := f.rollOutInStages()
	for _, prefix := range []string{"", "app/", "app/w", "app/web/", "app/web/r", "shared/%0Aapp/web/"} {
		f.admits(prefix, change, "held 1 app/web/rps=1")
	}
	for _, prefix := range []string{"app/web/db/", "app/other/", "shared/"} {
		f.admits(prefix, change, "held 0")
	}
	for _, query := range []string{"prefix=app/", "revision=x", "revision=1&held=1,x", "revision=1&consumer=app/web/rps", "revision=1&wait=1h", "revision=1&prefix=%FF"} {
		f.do("GET", "/v1/admission?"+query, "").fails(wire.CodeInvalidRequest)
	}
}

// If this fails, a consumer whose watch lags uses a bad value, because the store has got rid of it already.
func TestAdmissionRefusesOutdatedKeys(t *testing.T) {
	for name, ops := range map[string]string{
		"a hotfix":      `{"op":"put","key":"app/web/rps","value":"3"}`,
		"an undo":       `{"op":"put","key":"app/web/rps","value":"1"},{"op":"put","key":"rollouts/app/web/@rollout","value":"{\"phase\":\"rolled-back\"}"}`,
		"a lost record": `{"op":"delete","key":"app/web/rps"},{"op":"delete","key":"rollouts/app/web/@rollout"}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleetSite(t)
			change := f.rollOutInStages()
			f.txn(`{"op":"put","key":"app/web/db/host","value":"2"}`)
			f.admits("app/web/", change, "held 1 app/web/rps=1") // or a busy prefix would never be current
			f.txn(ops)
			f.admits("app/web/", change, "outdated")
			f.admits("app/web/", f.status().Revision, "held 0")
		})
	}
}

// If this fails, a canary caches a change that others must not have yet, or never learns that it may.
func TestAdmissionNamesCanaries(t *testing.T) {
	withLayers(t, func(t *testing.T, s layerSite) {
		s.mustPutTTL(webReports+"canary", "{}")
		through := s.node.state.Revision()
		change := s.stage("app/web/", 0, 1, through, "app/web/rps=5")
		ask := func(prefix, query string) string {
			return fmt.Sprint("/v1/admission?prefix=", prefix, "&revision=", change, query)
		}
		isCanary := func(a *answer) bool { return decode[wire.Admission](a.is(200, "")).Canary }
		equal(t, "the admitted consumer", true, isCanary(s.do("GET", ask("app/web/", asCanary), "")))
		equal(t, "a waiting one", false, isCanary(s.do("GET", ask("app/web/", asOther), "")))
		equal(t, "one without a changed key", false, isCanary(s.do("GET", ask("app/web/db/", asCanary), "")))

		polled := make(chan *answer, 1)
		go func() { polled <- s.do("GET", ask("app/web/", asCanary+"&canary=true&wait=1m"), "") }()
		synctest.Wait()
		equal(t, "responses before the last stage", 0, len(polled))
		began := time.Now()
		s.stage("app/web/", change, 2, through)
		equal(t, "after the last stage", false, isCanary(<-polled))
		equal(t, "the poll has timed out", false, time.Since(began) >= time.Minute)
	})
}
