package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// TestRestore: what was written after the backup is gone, and nothing that
// belonged to that time is taken for something of today.
func TestRestore(t *testing.T) {
	s := newSite(t)
	old := decode[wire.Written](s.do("PUT", "/v1/kv/a", "kept").is(201, wire.Applied))
	decode[wire.Granted](s.do("POST", "/v1/acquire/job", `{"holder":"before","ttlMs":60000}`).is(201, wire.Applied))
	image := s.do("GET", "/v1/backup", "")
	if image.status != 200 || image.header.Get("Content-Type") != wire.TypeBytes {
		t.Fatalf("backup: %d %v", image.status, image.header)
	}
	image.has("Content-Disposition", fmt.Sprintf(`attachment; filename="fencekv-%d.fksnap"`, s.node.state.Revision()))
	if stale := s.do("GET", "/v1/backup?consistency=stale", ""); stale.body != image.body || stale.header.Get(wire.HeaderAgeMs) == "" {
		t.Fatal("a stale backup of the same moment differs")
	}
	lost := decode[wire.Written](s.do("PUT", "/v1/kv/a", "lost").is(200, wire.Applied))
	s.do("PUT", "/v1/kv/b", "lost too").is(201, wire.Applied)
	held := decode[wire.Granted](s.do("POST", "/v1/acquire/late", `{"holder":"lost","ttlMs":60000}`).is(201, wire.Applied))
	before := s.node.state.Header()

	plan := decode[wire.Forecast](s.do("POST", "/v1/restore?dry-run&min-epoch=6", image.body).is(200, wire.NotApplied))
	if !plan.DryRun || plan.Changed != 1 || plan.Removed != 1 || plan.Added != 0 || plan.Locks != 2 || plan.Floor != 7*fsm.EpochSize+1 {
		t.Fatalf("the plan is %+v", plan.Restoration)
	}
	if h := s.node.state.Header(); h.Revision != before.Revision || h.Floor != 0 || len(s.node.state.Staged()) != 0 {
		t.Fatalf("planning changed the store: %+v", h)
	}

	id := "Idempotency-Key: restore-1"
	done := decode[wire.Restored](s.do("POST", "/v1/restore?min-epoch=6", image.body, id).is(200, wire.Applied))
	if *done.Restoration != *plan.Restoration || done.Epoch != 7 || done.RevisionBefore != before.Revision {
		t.Fatalf("it did %+v, planned was %+v", done.Restoration, plan.Restoration)
	}
	again := decode[wire.Restored](s.do("POST", "/v1/restore?min-epoch=6", image.body, id).is(200, wire.Replayed))
	if *again.Restoration != *done.Restoration || s.node.state.Epoch() != 7 {
		t.Fatalf("sent again it says %+v", again.Restoration)
	}

	if a := s.do("GET", "/v1/kv/a", ""); a.body != "kept" || a.header.Get(wire.HeaderETag) != wire.FormatETag(old.Revision) {
		t.Fatalf("a is %q %v", a.body, a.header)
	}
	s.do("GET", "/v1/kv/b", "").fails(wire.CodeKeyNotFound)
	s.do("GET", fmt.Sprintf("/v1/kv/a?revision=%d", lost.Revision), "").fails(wire.CodeCompacted)
	if a := s.do("GET", fmt.Sprintf("/v1/kv/a?revision=%d", old.Revision), ""); a.body != "kept" {
		t.Fatalf("a at its old revision is %q", a.body)
	}
	s.do("PUT", "/v1/kv/a", "x", "If-Match: "+wire.FormatETag(lost.Revision)).fails(wire.CodeRevisionMismatch)
	s.do("PUT", "/v1/kv/b", "x", "Idempotency-Key: sent-before", fmt.Sprint("Request-Base: ", lost.Revision)).fails(wire.CodeRequestExpired)
	s.do("PUT", "/v1/kv/late", "x", fmt.Sprint("Fence-Token: ", held.Token)).fails(wire.CodeStaleOwner)
	s.do("POST", "/v1/renew/late", `{"leaseId":"`+held.LeaseID+`"}`).fails(wire.CodeNotHolder)
	next := decode[wire.Granted](s.do("POST", "/v1/acquire/late", `{"holder":"new","ttlMs":60000}`).is(201, wire.Applied))
	if next.Token <= done.Above {
		t.Fatalf("the next token is %d, the restore went on above %d", next.Token, done.Above)
	}
	line := decode[wire.Decisions](s.do("GET", "/v1/decisions?code=restored", "")).Decisions
	if len(line) != 1 || line[0].RequestID != "restore-1" || line[0].Restored == nil || *line[0].Restored != *done.Restoration {
		t.Fatalf("the evidence says %+v", line)
	}
}

// TestRestoreRefuses: what is no whole backup touches nothing.
func TestRestoreRefuses(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/a", strings.Repeat("value ", 100)).is(201, wire.Applied)
	image := s.do("GET", "/v1/backup", "").body
	before := s.node.state.Header()
	flipped := []byte(image)
	flipped[len(flipped)/2] ^= 1
	newer := []byte(image)
	newer[8] = byte(fsm.KnownLevel() + 1)
	for name, c := range map[string]struct {
		target, body string
		code         wire.Code
	}{
		"empty":         {"/v1/restore", "", wire.CodeImageDamaged},
		"something":     {"/v1/restore", "not a backup at all", wire.CodeImageDamaged},
		"cut":           {"/v1/restore", image[:len(image)-1], wire.CodeImageDamaged},
		"flipped":       {"/v1/restore", string(flipped), wire.CodeImageDamaged},
		"more":          {"/v1/restore", image + "x", wire.CodeImageDamaged},
		"newer":         {"/v1/restore", string(newer), wire.CodeImageNewer},
		"flipped, plan": {"/v1/restore?dry-run", string(flipped), wire.CodeImageDamaged},
		"epoch":         {"/v1/restore?min-epoch=05", image, wire.CodeInvalidRequest},
		"flag":          {"/v1/restore?dry-run=maybe", image, wire.CodeInvalidRequest},
		"parameter":     {"/v1/restore?force", image, wire.CodeInvalidRequest},
	} {
		t.Run(name, func(t *testing.T) {
			s.do("POST", c.target, c.body).fails(c.code)
			if h := s.node.state.Header(); h.Revision != before.Revision || h.Floor != 0 || h.Epoch != 0 {
				t.Errorf("changed %+v to %+v", before, h)
			}
		})
	}
	head := s.do("HEAD", "/v1/backup", "")
	if head.status != http.StatusOK || head.body != "" || head.header.Get(wire.HeaderRevision) == "" {
		t.Errorf("HEAD: %d %q %v", head.status, head.body, head.header)
	}
}

// If this fails, a download fills the disk of a node, or one to another disk is refused.
func TestBackupToDiskOfNode(t *testing.T) {
	s := newSite(t)
	s.do("GET", wire.RouteBackup, "", wire.HeaderDisk+": tight").fails(wire.CodeStorageLow)
	s.do("GET", wire.RouteBackup, "", wire.HeaderDisk+": other").is(200, "")
}
