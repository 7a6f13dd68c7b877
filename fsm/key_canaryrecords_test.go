package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

const (
	recordsFolder = "rollouts/app/canary@records/"
	canaryRecord  = recordsFolder + "1"
)

// keepRecord writes a record at the revision that it has, or deletes it if value is empty.
func (w *world) keepRecord(key, value string) fsm.Decision {
	w.t.Helper()
	return w.do("", &fsm.KeepRecords{Records: []fsm.KeptRecord{keptAsItIs(w.s, key, value)}})
}

func keptAsItIs(s *fsm.State, key, value string) fsm.KeptRecord {
	r := fsm.KeptRecord{Key: key, Value: []byte(value)}
	if e := s.Entry(key); e != nil && !e.Now.Deleted {
		r.If = e.Now.Revision
	}
	return r
}

func worldAt(t *testing.T, level uint64) *world {
	w := newWorld(t)
	w.is(w.do("", &fsm.Raise{Level: level}), fsm.OutcomeApplied, fsm.Recorded)
	return w
}

func TestIsCanaryRecord(t *testing.T) {
	for key, want := range map[string]bool{
		"rollouts/app/canary@records/17":    true,
		"rollouts/app/webcanary@records/17": true, // the layer app/web
		"rollouts/canary@records/0":         true,
		"rollouts/app/canary@records/":      false,
		"rollouts/app/canary@records/a1":    false,
		"rollouts/app/canary@records/1/2":   false,
		"rollouts/app/exec/1":               false,
		"app/canary@records/1":              false,
	} {
		if got := fsm.IsCanaryRecord(key); got != want {
			t.Errorf("%s: got %t, want %t", key, got, want)
		}
	}
}

func TestKeepRecordsIsValidated(t *testing.T) {
	many := func(n, bytes int) (all []fsm.KeptRecord) {
		value := make([]byte, bytes)
		for i := range n {
			all = append(all, fsm.KeptRecord{Key: fmt.Sprintf("%s%0*d", recordsFolder, fsm.MaxKeyBytes-len(recordsFolder), i), Value: value})
		}
		return all
	}
	for name, c := range map[string]struct {
		records []fsm.KeptRecord
		valid   bool
	}{
		"the most records":        {many(fsm.MaxKeptRecords, 1), true},
		"those that always fit":   {many(126, fsm.MaxKeptRecordBytes), true},
		"none":                    {nil, false},
		"too many":                {many(fsm.MaxKeptRecords+1, 1), false},
		"too much":                {many(127, fsm.MaxKeptRecordBytes), false},
		"a value that is too big": {many(1, fsm.MaxKeptRecordBytes+1), false},
		"a key twice":             {slices.Repeat(many(1, 1), 2), false},
		"another key":             {[]fsm.KeptRecord{{Key: "app/x"}}, false},
	} {
		if err := fsm.Validate(fsm.NewCommand(fsm.Request{}, &fsm.KeepRecords{Records: c.records})); (err == nil) != c.valid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// If this fails, two leaders can each release half of a write, or their retries push refusals of clients out.
func TestKeepRecordsWritesAllOrNothing(t *testing.T) {
	w := worldAt(t, fsm.Level8)
	w.lock("rollouts/", "A", fsm.ModeIssue)
	first := w.keepRecord(canaryRecord, "1")
	w.is(first, fsm.OutcomeApplied, fsm.Recorded)

	before := w.s
	op := &fsm.KeepRecords{Records: []fsm.KeptRecord{{Key: recordsFolder + "2", Value: []byte("2")}, {Key: canaryRecord}}}
	d := w.do("", op)
	w.is(d, fsm.OutcomeRefused, fsm.RevisionMismatch)
	if d.FailedOp != 1 || d.Key != canaryRecord || d.Current != first.Revision {
		t.Errorf("the refusal doesn't name the second record and its revision: %+v", d)
	}
	if w.s.Revision() != before.Revision() || w.s.NewestEvent() != before.NewestEvent() || w.value(recordsFolder+"2") != "" {
		t.Error("the refusal has left a revision, an event or a value")
	}

	op.Records[1].If = first.Revision
	b := w.s.Begin()
	d = b.Apply(fsm.Position{Index: w.at.Index + 1, Term: 1}, fsm.NewCommand(fsm.Request{}, op))
	var got []string
	for _, c := range b.Changes() {
		got = append(got, fmt.Sprint(c.Key, " ", c.Value.Deleted, " ", c.Value.ContentType, " ", c.Value.Revision == d.Revision))
	}
	if want := []string{recordsFolder + "2 false application/json true", canaryRecord + " true  true"}; !slices.Equal(got, want) {
		t.Errorf("got the changes %q, want %q", got, want)
	}
}

// If this fails, each write to a layer leaves copies of the records of all its services.
func TestCanaryRecordHasNoPast(t *testing.T) {
	w := worldAt(t, fsm.Level7)
	w.is(w.do("policy", &fsm.SetPolicy{Prefix: "rollouts/", RetentionMs: dayMs}), fsm.OutcomeApplied, fsm.PolicySet)
	for i := range 12 {
		w.is(w.put(fmt.Sprint(i), canaryRecord, "old", 0), fsm.OutcomeApplied, fsm.Written)
	}
	w.do("", &fsm.Raise{Level: fsm.Level8})
	for _, value := range []string{"1", "2", "", "3"} {
		w.is(w.keepRecord(canaryRecord, value), fsm.OutcomeApplied, fsm.Recorded)
		if all := slices.Collect(w.s.Values(w.s.Entry(canaryRecord))); len(all) != 1 || w.value(canaryRecord) != value {
			t.Errorf("after %q, the record is %q and has %d values", value, w.value(canaryRecord), len(all))
		}
	}
}

// If this fails, records keep an abort out, or a full store can't get rid of them.
func TestKeepRecordsObeysLimits(t *testing.T) {
	for name, c := range map[string]struct{ layer, limit string }{
		"quota":                      {"app/", fsm.LimitQuotaRolloutBytes},
		"a layer that begins with @": {"app/@web", fsm.LimitQuotaRolloutBytes},
		"store":                      {"other/", fsm.LimitSize},
	} {
		w := worldAt(t, fsm.Level8)
		w.limit(64 << 10)
		w.do("policy", &fsm.SetPolicy{Prefix: "app/", MaxBytes: 4_000})
		folder, value := "rollouts/"+c.layer+"canary@records/", strings.Repeat("1", 1_000)
		var d fsm.Decision
		for i := 0; i < 100 && d.Outcome != fsm.OutcomeRefused; i++ {
			d = w.keepRecord(fmt.Sprint(folder, i), value)
		}
		if d.Limit != c.limit {
			t.Errorf("%s: got %+v, want the limit %s", name, d, c.limit)
		}
		if c.limit != fsm.LimitSize {
			w.is(w.put("abort", "rollouts/app/@rollout", value+value, 0), fsm.OutcomeApplied, fsm.Written)
		}
		w.limit(1_000)
		removal := &fsm.KeepRecords{Records: []fsm.KeptRecord{keptAsItIs(w.s, folder+"0", "")}}
		w.is(w.do("", removal), fsm.OutcomeApplied, fsm.Recorded)
	}
}

// If this fails, a consumer can release a value that no canary has tried.
func TestClientsCannotWriteCanaryRecord(t *testing.T) {
	put := &fsm.Put{Key: canaryRecord, Value: []byte("forged")}
	for name, op := range map[string]fsm.Op{
		"put":             put,
		"put with a TTL":  putWithTTL(canaryRecord, "forged", "new"),
		"transaction":     &fsm.Txn{Resource: canaryRecord, Ops: []fsm.Op{put}},
		"rollback":        &fsm.Txn{Resource: canaryRecord, Ops: []fsm.Op{put}, Rollback: true},
		"lock with a key": &fsm.Acquire{Resource: recordsFolder, Holder: "B", LeaseID: "new", TTLMs: 9_000, Put: put},
	} {
		for level, want := range map[uint64]fsm.Outcome{fsm.Level7: fsm.OutcomeApplied, fsm.Level8: fsm.OutcomeRefused} {
			w, _ := worldWithReport(t, level)
			w.as = "root"
			if d := w.do("forged", op); d.Outcome != want {
				t.Errorf("level %d, %s: got %s %q, want %s", level, name, d.Outcome, d.Code, want)
			}
		}
	}
}

func TestOnlyAdministratorsDeleteCanaryRecord(t *testing.T) {
	removal := &fsm.Delete{Key: canaryRecord}
	for caller, want := range map[string]fsm.Outcome{
		"web": fsm.OutcomeRefused, "wide": fsm.OutcomeRefused, "lead": fsm.OutcomeApplied, "root": fsm.OutcomeApplied,
	} {
		for _, op := range []fsm.Op{removal, &fsm.Txn{Resource: canaryRecord, Ops: []fsm.Op{removal}}} {
			w, _ := worldWithReport(t, fsm.Level8)
			w.keepRecord(canaryRecord, "1")
			w.as = caller
			if d := w.do("delete", op); d.Outcome != want {
				t.Errorf("%s by %s: got %s %q, want %s", op.Kind(), caller, d.Outcome, d.Code, want)
			}
		}
	}
}

// If this fails, a lease from before the upgrade deletes a record, or the record looks as if it would expire.
func TestCanaryRecordEndsLeaseFromBeforeLevel8(t *testing.T) {
	for name, op := range map[string]fsm.Op{
		"TTL":   putWithTTL(canaryRecord, "old", "l"),
		"lease": &fsm.Acquire{Resource: canaryRecord, Holder: "A", LeaseID: "l", TTLMs: 1_000, Put: &fsm.Put{Key: canaryRecord}},
	} {
		w := worldAt(t, fsm.Level7)
		w.is(w.do("old", op), fsm.OutcomeApplied, fsm.Granted)
		w.do("", &fsm.Raise{Level: fsm.Level8})
		w.is(w.keepRecord(canaryRecord, "1"), fsm.OutcomeApplied, fsm.Recorded)
		if w.s.Lifetime(canaryRecord) != nil || w.s.LeaseOfKey(canaryRecord) != nil || w.s.Entry(canaryRecord).Now.Leased {
			t.Errorf("%s: the record is still leased", name)
		}
		w.sleep(dayMs)
		if w.do("", &fsm.Tick{}); w.value(canaryRecord) != "1" {
			t.Errorf("%s: the record has expired", name)
		}
	}
}

// BenchmarkKeepRecords writes the records of 1,000 services.
func BenchmarkKeepRecords(b *testing.B) {
	batch, value := fsm.New().Begin(), make([]byte, 300)
	batch.Apply(fsm.Position{}, fsm.NewCommand(fsm.Request{}, &fsm.Raise{Level: fsm.Level8}))
	var records []fsm.KeptRecord
	for i := range 1_000 {
		records = append(records, fsm.KeptRecord{Key: fmt.Sprint(recordsFolder, i), Value: value})
	}
	for b.Loop() {
		for part := range slices.Chunk(records, fsm.MaxKeptRecords) {
			d := batch.Apply(fsm.Position{}, &fsm.Command{Op: &fsm.KeepRecords{Records: part}})
			if d.Outcome != fsm.OutcomeApplied {
				b.Fatalf("refused: %+v", d)
			}
			for i := range part {
				part[i].If = d.Revision
			}
			batch.State()
		}
	}
}

// If this fails, a plan or a rollback of the keys beside the records fails because a canary has passed, or a
// service has gone.
func TestCanaryRecordIsNoPartOfTree(t *testing.T) {
	w := worldAt(t, fsm.Level7)
	since := w.put("note", "rollouts/app/note", "1", 0).Revision
	for i := range 12 {
		w.put(fmt.Sprint(i), canaryRecord, "old", 0)
	}
	w.do("", &fsm.Raise{Level: fsm.Level8})
	unchanged := &fsm.Txn{Resource: "rollouts/", Unchanged: []fsm.Unchanged{{Prefix: "rollouts/", Since: since, IgnoreLeased: true}}}
	w.keepRecord(canaryRecord, "1")
	w.is(w.do("written", unchanged), fsm.OutcomeApplied, fsm.Committed)
	if keys := backupOf(t, w.s).Counts().Keys; keys != 1 {
		t.Errorf("a backup has %d keys, want only the note", keys)
	}
	w.keepRecord(canaryRecord, "")
	w.sleep(dayMs)
	if w.do("", &fsm.Tick{}); w.s.Entry(canaryRecord) != nil {
		t.Fatal("the record is not forgotten")
	}
	w.is(w.do("forgotten", unchanged), fsm.OutcomeApplied, fsm.Committed)
}
