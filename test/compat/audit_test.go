//go:build unix

package compat

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/compat/frozen"
)

// TestOldDataPassesAudits has one node apply the log of a release, and another start from that release's snapshot.
// If this fails, the audits stop a healthy node after an upgrade is finalized.
func TestOldDataPassesAudits(t *testing.T) {
	defer packing.From(packing.From(2)) // so there are entries of both forms
	for _, r := range sameFormat() {
		for i, history := range frozen.Load[frozen.Log](t, r.file(frozen.LogFile)) {
			t.Run(fmt.Sprint(r.Version, "/", i), func(t *testing.T) {
				replayed := fsm.New()
				for _, step := range history {
					replayed, _ = frozen.Apply(t, replayed, step.At, step.Entry)
					if step.Snapshot != nil {
						checkAuditsAgree(t, finalized(t, replayed), finalized(t, readState(t, step.Snapshot)))
					}
				}
			})
		}
	}
}

// If this fails, a node that restarts after the restore of an old backup is stopped by the next audits.
func TestOldBackupsPassAudits(t *testing.T) {
	for _, r := range sameFormat() {
		t.Run(r.Version, func(t *testing.T) {
			file, err := os.ReadFile(r.file(frozen.BackupFile))
			check(t, err)
			restored, _ := finalized(t, fsm.New()).Restored(readState(t, file), 0, true, fsm.Enforcement{})
			checkAuditsAgree(t, restored, readState(t, frozen.Snapshot(t, restored)))
		})
	}
}

// checkAuditsAgree lets audits pass over all contents of two nodes. The second one restarts between them.
func checkAuditsAgree(t *testing.T, running, restarted *fsm.State) {
	t.Helper()
	for {
		running, restarted = applyOp(t, running, &fsm.Audit{}), applyOp(t, restarted, &fsm.Audit{})
		if running.Sum() != restarted.Sum() {
			t.Fatalf("the nodes differ at entry %d", running.Index())
		}
		if running.AuditFrom() == "" {
			return
		}
		restarted = readState(t, frozen.Snapshot(t, restarted))
	}
}

// finalized returns s after all members have announced this build, and the level was raised.
func finalized(t *testing.T, s *fsm.State) *fsm.State {
	t.Helper()
	for _, m := range slices.Collect(s.Members()) {
		upgraded := *m
		upgraded.Format = fsm.KnownLevel()
		s = applyOp(t, s, &fsm.SetMember{Member: upgraded})
	}
	return applyOp(t, s, &fsm.Raise{Level: fsm.KnownLevel()})
}

func applyOp(t *testing.T, s *fsm.State, op fsm.Op) *fsm.State {
	t.Helper()
	next, d := s.Apply(fsm.Position{Index: s.Index() + 1}, fsm.NewCommand(fsm.Request{}, op))
	if d.Outcome != fsm.OutcomeApplied {
		t.Fatalf("%s is refused at entry %d: %s", op.Kind(), next.Index(), d.Code)
	}
	return next
}

func readState(t *testing.T, file []byte) *fsm.State {
	t.Helper()
	s, _, err := snapshot.Read(bytes.NewReader(file), snapshot.NoLimit)
	check(t, err)
	return s
}
