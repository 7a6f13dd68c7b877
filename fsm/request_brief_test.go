package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/briefid"
	"github.com/fencekv/fencekv/snapshot"
)

// protectedWorld returns a store with access control and three members, which remembers so many requests.
func protectedWorld(t *testing.T, level uint64, maxRequests, retentionMs int64) *world {
	h := fsm.New().Header()
	h.Level, h.AccessControl = level, true
	h.Settings.MaxRequests, h.Settings.RequestRetentionMs = maxRequests, retentionMs
	b := fsm.NewBuilder(h)
	addPrincipals(b)
	for _, name := range []string{"n1", "n2", "n3"} {
		b.AddMember(&fsm.Member{Name: name, ServerID: name, Format: fsm.KnownLevel()})
	}
	w := newWorld(t)
	w.s, _ = b.State()
	return w
}

func briefID(n uint64) string { return briefid.From(fmt.Sprintf("%032x", n)) }

// newPut returns a new request of a principal, as the clients make it or with an ID that the caller chose.
func (w *world) newPut(principal, key string, brief bool) *fsm.Command {
	r := fsm.Request{ID: fmt.Sprint("own", w.at.Index), Author: principal, Credential: "of-" + principal}
	if brief {
		r.ID, r.HasBase, r.Base = briefID(w.at.Index), true, w.s.Revision()
	}
	return fsm.NewCommand(r, &fsm.Put{Key: key})
}

func (w *world) fromSnapshot() *fsm.State {
	w.t.Helper()
	var file bytes.Buffer
	if _, err := snapshot.Write(&file, w.s); err != nil {
		w.t.Fatal(err)
	}
	s, info, err := snapshot.Read(&file, snapshot.NoLimit)
	if err != nil {
		w.t.Fatal(err)
	}
	records := func(s *fsm.State) []any {
		return []any{slices.Collect(s.LastingRecords()), slices.Collect(s.BriefRecords()), slices.Collect(s.RecordGaps())}
	}
	if diff := cmp.Diff(append(records(w.s), w.s.Counts()), append(records(s), info.Counts)); diff != "" {
		w.t.Fatalf("-written +read:\n%s", diff)
	}
	return s
}

// If this fails, a fast writer has the late requests of other teams refused or can't release its locks, or its
// requests run twice once it has stopped.
func TestGapConcernsOnlyItsWriter(t *testing.T) {
	w := protectedWorld(t, fsm.Level4, 100, 600_000)
	w.as = "ann"
	lock := w.do("lock", &fsm.Acquire{Resource: "fast/1/lock", Holder: "A", LeaseID: "a", TTLMs: 600_000})
	late := w.newPut("root", "fast/1", true)
	var sent []*fsm.Command
	for i := range 100 {
		w.sleep(1_000)
		sent = append(sent, w.newPut("ann", fmt.Sprint("fast/", i%3), true))
		w.send(sent[i])
	}
	w.is(w.send(sent[50]), fsm.OutcomeRefused, fsm.RequestExpired)
	w.is(w.send(late), fsm.OutcomeApplied, fsm.Written)
	w.is(w.do(briefID(0), &fsm.Release{Resource: "fast/1/lock", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	for range 30 {
		w.sleep(1_000)
		w.send(w.newPut("ann", "fast/1", true))
	}
	if d := w.do(briefID(0), &fsm.Release{Resource: "fast/1/lock", LeaseID: lock.LeaseID}); earlierCopy(d) != "unknown" {
		t.Errorf("the release took effect, but its resend got %s, %s", d.Code, earlierCopy(d))
	}
	w.sleep(fsm.BriefRecordMs)
	w.send(late)
	w.sleep(581_000) // only the newest records are left
	w.as = ""
	w.do("", &fsm.Tick{})
	if gaps := slices.Collect(w.s.RecordGaps()); len(gaps) > 0 {
		t.Errorf("still there: %+v", gaps)
	}
	w.is(w.send(sent[50]), fsm.OutcomeRefused, fsm.RequestExpired)
}

// If this fails, a resend after 20 s gets no verdict, although the store has space for ten times the records.
func TestVerdictsStayWhileThereIsSpace(t *testing.T) {
	w := protectedWorld(t, fsm.KnownLevel(), 1_000, 600_000)
	var sent []*fsm.Command
	for i := range 900 {
		w.sleep(600)
		sent = append(sent, w.newPut("ann", "fast", true))
		w.send(sent[i])
	}
	for _, c := range sent {
		w.is(w.send(c), fsm.OutcomeReplayed, fsm.Written)
	}
	last := w.s.Record("fast", sent[899].Request.ID)
	if leftMs := w.s.KeptUntilMs(last) - w.clock; leftMs != fsm.BriefRecordMs {
		t.Errorf("a brief record is promised for %d ms, although a flood would push it out", leftMs)
	}
}

// If this fails, a fast writer takes the verdicts from the releases of other teams, which have no base.
func TestGapSparesReleasesOfOthers(t *testing.T) {
	w := protectedWorld(t, fsm.KnownLevel(), 50, 600_000)
	for i := range 100 {
		w.sleep(1_000)
		w.send(w.newPut("ann", []string{"a", "z"}[i%2], true))
	}
	for principal, want := range map[string]string{"bob": "not applied", "ann": "unknown"} {
		w.as = principal
		if d := w.do(briefID(1_000), &fsm.Release{Resource: "app/lock", LeaseID: "over"}); earlierCopy(d) != want {
			t.Errorf("the release of %s got %s, %s", principal, d.Code, earlierCopy(d))
		}
	}
}
