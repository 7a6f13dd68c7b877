package main

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// forgeRecord returns a record that asks the leader to take back the last change of app/ at once, in the name of admin.
func (s *shop) forgeRecord() records.Record {
	s.merge(goodMerge, "").ends(0, "rolled out")
	done := s.rollout()
	r := records.Begin("ci", done.Token, 1, "")
	r.PlanTree(2, done.Previous)
	r.Stored(done.Revision)
	r.Entrust(records.Settings{TimeoutMs: 1, MinConsumers: 100})
	r.Author = "admin"
	return r
}

// grantForger returns the flags of a principal that may write the record, and has further grants.
func (s *shop) grantForger(grants ...string) string {
	for _, grant := range append(grants, "rollouts/app/@rollout read,write") {
		s.fencekv("access grant forger "+grant+s.asAdmin, "", 0, "")
	}
	file := filepath.Join(s.t.TempDir(), "forger")
	s.fencekv("access secret forger "+file+s.asAdmin, "", 0, "")
	return " --auth-token-file " + file
}

// If this fails, whoever can write a record has the leader do what they may not do themselves.
func TestLeaderHasOnlyRightsOfAuthor(t *testing.T) {
	for grant, want := range map[string]string{
		"app/ read,write,lock,rollout":       "1",
		"app/ write,lock,rollout,admin":      "2",
		"app/ read,lock,rollout,admin":       "2",
		"app/ read,write,rollout,admin":      "2",
		"app/ read,write,lock,admin":         "2",
		"app/size read,write,lock":           "2",
		"other/ read,write,lock,rollout":     "2",
		"app/below/ read,write,lock,rollout": "2",
	} {
		t.Run(grant, func(t *testing.T) {
			inShop(t, func(s *shop) {
				r := s.forgeRecord()
				s.fencekv("put rollouts/app/@rollout "+string(r.Encode())+s.grantForger(grant), "", 0, "")
				time.Sleep(time.Minute)
				s.fencekv("get app/size"+s.asAdmin, "", 0, "^"+want)
			})
		})
	}
}

// If this fails, an administrator who brings an old record back lends their rights to whoever has written it.
func TestLeaderIgnoresRestoredRecord(t *testing.T) {
	inShop(t, func(s *shop) {
		r, asForger := s.forgeRecord(), s.grantForger()
		s.fencekv("put rollouts/app/@rollout "+string(r.Encode())+asForger, "", 0, "")
		s.fencekv("put rollouts/app/@rollout damaged"+asForger, "", 0, "")
		s.fencekv("rollback rollouts/app/@rollout --yes"+s.asAdmin, "", 0, "")
		s.staysStuck("what apply has stored about the rollout was changed")
	})
}

// If this fails, a record that no pipeline would write can crash each leader in turn.
func TestLeaderIgnoresOddRecords(t *testing.T) {
	inShop(t, func(s *shop) {
		valid := s.forgeRecord()
		for _, change := range []func(*records.Record){
			func(r *records.Record) { r.PlanStages(nil, nil) },
			func(r *records.Record) { r.PlanStages([]string{"many"}, nil) },
			func(r *records.Record) {
				r.Stages = &records.Stages{Stage: wire.Stage{Sizes: []string{"1"}, Number: -1}}
			},
			func(r *records.Record) { r.Entrust(records.Settings{BakeMs: 1 << 62, TimeoutMs: 1}) },
			func(r *records.Record) { r.PlanTree(2, 0) },
		} {
			r := valid
			change(&r)
			s.fencekv("put rollouts/app/@rollout "+string(r.Encode())+s.asCI, "", 0, "")
			time.Sleep(20 * time.Second)
			if got := s.rollout(); got.Phase != wire.PhaseStuck || got.Obstacle == "" {
				t.Errorf("the record %s has become %+v", r.Encode(), got)
			}
		}
	})
}

// If this fails, a leader whose undo is refused tries for ever, and the alert never fires.
func TestLeaderGivesUpAfterRefusal(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(2*time.Second, badMerge, "")
		s.fencekv("put _schema/app/password {\"const\":\"typo\"}"+s.asAdmin, "", 0, "")
		s.staysStuck("has refused")
	})
}

// auditLines is an audit log that keeps who has done what.
type auditLines struct {
	mu    sync.Mutex
	lines []string
}

func (a *auditLines) Change(text []byte) {
	var line struct{ Principal, Key, Code string }
	_ = json.Unmarshal(text, &line)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lines = append(a.lines, line.Principal+" "+line.Key+" "+line.Code)
}

func (*auditLines) Refusal([]byte)  {}
func (*auditLines) Dropped() uint64 { return 0 }

// If this fails, keys change, and the audit log doesn't say for whom.
func TestLeaderWritesAuditLog(t *testing.T) {
	log := new(auditLines)
	inShopWith(t, 1, func(s *shop) {
		s.killAfter(2*time.Second, badMerge, "")
		time.Sleep(time.Minute)
		log.mu.Lock()
		defer log.mu.Unlock()
		got := slices.DeleteFunc(log.lines, func(line string) bool { return line[:3] != "ci " })
		if diff := cmp.Diff([]string{"ci app/ rollout_continued", "ci app/ values_read", "ci app/ values_written", "ci app/ rollout_undone"}, got[max(0, len(got)-4):]); diff != "" {
			t.Errorf("the end of the audit log (-want +got):\n%s", diff)
		}
	}, func(o *server.Options) {
		o.AuditLog, o.AuditReads, o.LogRead, o.LogWrite = log, []string{"app/password"}, log.Change, log.Change
	})
}
