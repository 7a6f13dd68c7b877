package fsm_test

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// failer is a test, a fuzz test or a run of rapid.
type failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

// contents is everything that a state holds, for comparison.
type contents struct {
	Header   fsm.Header
	Entries  []*fsm.Entry
	Fences   []*fsm.Fence
	Required []string
	Records  []*fsm.Record
	Short    []uint64 // their revisions
	Hashes   []int64  // their times
	Waiters  []*fsm.Waiter
	Members  []*fsm.Member
	Locked   []string
	Queues   map[string][]string
	Due      int64
	Counts   fsm.Counts
	Enforced map[string]uint64
	Evidence map[string]fsm.Enforcement

	Principals  []*fsm.Principal
	Credentials []*fsm.Credential

	LeaseKeys []*fsm.LeaseKey
	Choices   []*fsm.SlotChoice
	Absences  []*fsm.Absence
	Lifetimes []*fsm.Lifetime

	Policies    []fsm.Policy
	Retained    []*fsm.RetainedValue
	Forgettings []fsm.Forgetting
	LeasedGone  []fsm.Forgetting
	ErasedIndex uint64
	Parts       []*fsm.Part
	Sweeps      []fsm.Sweep

	Issuers []*fsm.Issuer
	Logins  []*fsm.Login
	People  []*fsm.Person
	Uses    []*fsm.Use
}

func contentsOf(s *fsm.State) contents {
	w := contents{
		Header: withoutSum(s.Header()), Counts: s.Counts(), Queues: map[string][]string{},
		Entries: slices.Collect(s.Entries("", "")), Fences: slices.Collect(s.Fences("", "")),
		Required: slices.Collect(s.Required("", "")), Records: slices.Collect(s.Records()),
		Waiters: slices.Collect(s.Waiters()), Members: slices.Collect(s.Members()),
		Enforced: map[string]uint64{}, Evidence: map[string]fsm.Enforcement{},
		Principals: slices.Collect(s.Principals()), Credentials: slices.Collect(s.Credentials()),
		LeaseKeys: slices.Collect(s.LeaseKeys()), Choices: slices.Collect(s.SlotChoices()), Absences: slices.Collect(s.Absences()),
		Policies: slices.Collect(s.Policies()), Retained: slices.Collect(s.Retained("")), Forgettings: slices.Collect(s.Forgettings()),
		Lifetimes: slices.Collect(s.Lifetimes()), LeasedGone: slices.Collect(s.LeasedForgettings()),
		ErasedIndex: s.ErasedIndex(), Parts: s.Staged(), Sweeps: slices.Collect(s.Sweeps()),
		Issuers: slices.Collect(s.Issuers()), Logins: slices.Collect(s.Logins()), Uses: slices.Collect(s.Uses()),
		People: slices.Collect(s.People()),
	}
	w.Short = shortRevisions(s)
	for r := range s.RequestHashes() {
		w.Hashes = append(w.Hashes, r.AtMs)
	}
	for f := range s.Locks("", "") {
		w.Locked = append(w.Locked, f.Resource)
	}
	for _, resource := range slices.Concat([]string{"app/0/", "app/1/", "app/2/"}, resources) {
		for one := range s.Queue(resource) {
			w.Queues[resource] = append(w.Queues[resource], one.RequestID)
		}
	}
	w.Due, _ = s.NextDeadline()
	for _, key := range keys {
		e, by := s.Enforced(key)
		w.Enforced[key] = e
		if by != nil {
			w.Evidence[key] = *by
		}
	}
	return w
}

// withoutSum removes what the model does not compute.
func withoutSum(h fsm.Header) fsm.Header {
	h.Sum, h.Audit.Sum = [32]byte{}, [32]byte{}
	return h
}

func (m *model) contents() contents {
	w := contents{
		Header: m.header, Queues: map[string][]string{},
		Entries: sorted(m.entries), Fences: sorted(m.fences), Required: slices.Sorted(maps.Keys(m.marks)), Members: sorted(m.members),
		Enforced: map[string]uint64{}, Evidence: map[string]fsm.Enforcement{},
		Principals: sorted(m.principals), Credentials: sorted(m.credentials),
		LeaseKeys: sorted(m.leaseKeys), Choices: sorted(m.choices), Absences: sorted(m.absences),
		Policies: m.countedPolicies(), Forgettings: sorted(m.forgettings), ErasedIndex: m.erasedIndex, Parts: m.parts,
		Lifetimes: sorted(m.lifetimes), LeasedGone: sorted(m.leasedGone),
		Issuers: sorted(m.issuers), Logins: sorted(m.logins), Uses: sorted(m.uses), People: sorted(m.people),
	}
	for _, all := range sorted(m.retained) {
		w.Retained = append(w.Retained, all...)
	}
	for _, one := range m.deadlines() {
		w.due(one.atMs)
	}
	if n := len(m.parts); n > 0 {
		w.due(m.parts[n-1].AtMs + 600_000)
	}
	if len(m.sweeps) > 0 {
		w.Sweeps, w.Due = m.sweeps, max(1, m.header.ClockMs)
	}
	for _, r := range m.records {
		if r.short {
			w.Short = append(w.Short, r.Revision)
		} else {
			w.Records = append(w.Records, &r.Record)
		}
	}
	for _, r := range m.hashes {
		w.Hashes = append(w.Hashes, r.untilMs)
	}
	_, recordBytes := weigh(m.records)
	w.Waiters = slices.SortedFunc(slices.Values(m.waiters), func(a, b *fsm.Waiter) int {
		return strings.Compare(a.Resource+"\x00"+a.RequestID, b.Resource+"\x00"+b.RequestID)
	})
	for _, f := range w.Fences {
		if f.Lock != nil {
			w.Locked = append(w.Locked, f.Resource)
		}
	}
	for _, one := range m.waiters {
		w.Queues[one.Resource] = append(w.Queues[one.Resource], one.RequestID)
	}
	for _, key := range keys {
		w.Enforced[key], _ = m.enforced(key)
		if by := m.evidence(key); by != nil {
			w.Evidence[key] = *by
		}
	}
	w.Counts = fsm.Counts{
		Fences: int64(len(m.fences)), Locks: int64(len(w.Locked)), Waiters: int64(len(m.waiters)), Requests: int64(len(m.records)),
		Events: int64(len(m.events)), Members: int64(len(m.members)),
		Principals: int64(len(m.principals)), Credentials: int64(len(m.credentials)), Lifetimes: int64(len(m.lifetimes)),
		Bytes: m.contentBytes(), DeletedBytes: m.deletedBytes(), RequestBytes: recordBytes + 24*int64(len(m.hashes)),
	}
	for _, e := range m.entries {
		if e.Now.Deleted {
			w.Counts.Tombstones++
		} else {
			w.Counts.Keys++
		}
	}
	return w
}

func (w *contents) due(atMs int64) {
	if w.Due == 0 || atMs < w.Due {
		w.Due = atMs
	}
}

func sorted[V any](all map[string]V) []V {
	var out []V
	for _, key := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[key])
	}
	return out
}

// ruledFields removes from a decision what DESIGN.md does not define: the time that a replay shows,
// the name of a limit, and the like.
func ruledFields(d fsm.Decision) fsm.Decision {
	d.ClockMs, d.WallMs, d.Limit, d.Fingerprint, d.Restored = 0, 0, "", [32]byte{}, nil
	d.Each = slices.Clone(d.Each)
	for i, one := range d.Each {
		d.Each[i] = ruledFields(one)
	}
	if d.Key == d.Resource {
		d.Key = ""
	}
	if d.Op == fsm.KindSeal {
		d.MaxToken, d.TTLMs, d.DeadlineMs, d.Mode, d.Continuity = 0, 0, 0, 0, false
	}
	switch d.Code {
	case fsm.RevisionMismatch, fsm.KeyNotFound, fsm.RequestMismatch, fsm.RequestSealed, fsm.RequestExpired,
		fsm.SequenceGap, fsm.SequencePassed, fsm.LimitExceeded, fsm.SchemaChanged, fsm.Committed:
		d.Token, d.MaxToken = 0, 0
	case fsm.StaleOwner, fsm.TokenRequired, fsm.TokenNotIssued, fsm.TokenRetired, fsm.TokenNotYours:
		if d.Op != fsm.KindAcquire {
			d.Issued = 0
		}
	case fsm.Released, fsm.Revoked:
		d.Mode, d.TTLMs, d.DeadlineMs, d.RemainingMs = 0, 0, 0, 0
	case fsm.NotHolder:
		d.MaxToken, d.Issued = 0, 0
	}
	return d
}

// ruledEvents keeps of each event what DESIGN.md defines: what happened, to whom and when.
func ruledEvents(events []*fsm.Event) []fsm.Event {
	var all []fsm.Event
	for _, e := range events {
		d := ruledFields(*e.Decision)
		all = append(all, fsm.Event{Seq: e.Seq, Index: e.Index, Decision: &fsm.Decision{
			Outcome: d.Outcome, Code: d.Code, Resource: d.Resource, Key: d.Key, RequestID: d.RequestID, LeaseID: d.LeaseID,
			Revision: d.Revision, Token: d.Token, Holder: d.Holder, EnforcedBy: d.EnforcedBy, Current: d.Current,
			Author: d.Author, Person: d.Person, Reason: d.Reason,
		}})
	}
	return all
}

// history remembers the commands of a run, to print them if it fails.
type history struct {
	t      failer
	silent bool // remember nothing, to save time
	lines  []string
}

func (h *history) add(e entry, d fsm.Decision) {
	if h.silent {
		return
	}
	c := e.c
	line := fmt.Sprintf("%d/%d clock %d", e.at.Index, e.at.Term, c.Stamp.ClockMs)
	if c.Stamp.Term != e.at.Term {
		line += fmt.Sprintf(" (of term %d)", c.Stamp.Term)
	}
	line += fmt.Sprintf(" %s %s", c.Op.Kind(), show(c.Op))
	if c.Request.ID != "" {
		line += " id=" + c.Request.ID
	}
	if c.Request.Author != "" {
		line += " by=" + c.Request.Author + "/" + c.Request.Credential
	}
	if c.Request.HasBase {
		line += fmt.Sprint(" base=", c.Request.Base)
	}
	h.lines = append(h.lines, fmt.Sprintf("%s\n      -> %s %s %s", line, d.Outcome, d.Code, show(&d)))
}

// show formats a struct without its zero fields.
func show(v any) string {
	s := reflect.ValueOf(v).Elem()
	if s.Kind() != reflect.Struct {
		return fmt.Sprint(s)
	}
	var parts []string
	for i := range s.NumField() {
		f, name := s.Field(i), s.Type().Field(i).Name
		if f.IsZero() || slices.Contains([]string{"Fingerprint", "Op", "Outcome", "Code", "ClockMs", "WallMs", "RequestID"}, name) {
			continue
		}
		text := fmt.Sprint(f)
		switch value := f.Interface().(type) {
		case []byte:
			text = string(value)
		case []fsm.Op:
			text = ""
			for _, one := range value {
				text += one.Kind().String() + show(one)
			}
		case []fsm.Renewal:
			text = ""
			for _, one := range value {
				text += show(&one.Request) + show(&one.Renew)
			}
		case []fsm.Decision:
			text = ""
			for _, one := range value {
				text += string(one.Code) + show(&one)
			}
		case *fsm.State:
			text = fmt.Sprint("of index ", value.Index())
		case *fsm.Enforcement, *fsm.Applied, *fsm.Put:
			text = show(value)
		}
		parts = append(parts, name+":"+text)
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func (h *history) fatalf(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("%s\n\nhistory:\n  %s", fmt.Sprintf(format, args...), strings.Join(h.lines, "\n  "))
}

// same stops the run if got and want differ.
func (h *history) same(what string, got, want any) {
	h.t.Helper()
	if !reflect.DeepEqual(got, want) {
		if diff := gocmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			h.fatalf("%s differs (-model +state):\n%s", what, diff)
		}
	}
}

// run makes up a history from s, applies it, and calls check after each command.
func run(t failer, s script, check func(h *history, e entry, before, after *fsm.State, d fsm.Decision)) {
	t.Helper()
	steps := s.steps()
	if len(steps) == 0 {
		return
	}
	c := choices(steps[0])
	state := start(t, &c)
	h := &history{t: t}
	a := &author{at: fsm.Position{Term: 1}, clock: state.ClockMs()}
	a.at.Index++
	first := entry{a.at, fsm.NewCommand(fsm.Request{}, &fsm.Configure{Settings: settings(&c)})}
	var past []*fsm.State
	do := func(e entry) {
		if err := fsm.Validate(e.c); err != nil {
			h.fatalf("the author made an invalid command %+v: %v", e.c, err)
		}
		before := state
		next, d := before.Apply(e.at, e.c)
		state, past = next, append(past, next)
		h.add(e, d)
		a.learn(before, next)
		check(h, e, before, next, d)
	}
	do(first)
	for _, step := range steps[1:] {
		for _, e := range a.nextOfAll(t, past, step) {
			do(e)
		}
	}
}

// agree applies a history to the package and to the model, and compares them after each command. It counts
// the operations that were not refused in ran.
func agree(t failer, s script, ran everyop.Tally, forms *largeForms) {
	t.Helper()
	defer useThresholds(s)()
	agrees := agreeing(ran)
	run(t, s, func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
		agrees(h, e, before, after, d)
		forms.see(after)
	})
}

// observer is called after each command of one history.
type observer func(h *history, e entry, before, after *fsm.State, d fsm.Decision)

func agreeing(ran everyop.Tally) observer {
	var m *model
	return func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
		if m == nil {
			m = newModel(before)
		}
		want := m.apply(e.at, e.c)
		h.same("decision", ruledFields(d), ruledFields(want))
		h.same("state", contentsOf(after), m.contents())
		old := sort.Search(len(m.events), func(i int) bool { return m.events[i].Seq > before.NewestEvent() })
		h.same("evidence", ruledEvents(slices.Collect(after.Events(before.NewestEvent()))), ruledEvents(m.events[old:]))
		m.journal.check(h, after)
		if d.Outcome != fsm.OutcomeRefused {
			ran.Add(e.c.Op)
		}
	}
}

// TestAgreesWithModel compares the package with a second implementation of its rules. If it fails,
// either breaks a rule of DESIGN.md, or the histories lack an operation. Then give its entry a draw.
func TestAgreesWithModel(t *testing.T) {
	ran, forms := everyop.Tally{}, allLargeForms()
	seed.Check(t, func(t *rapid.T) { agree(t, scripts().Draw(t, "history"), ran, forms) })
	for n := 0; n < 300 && len(ran.Missing())+len(*forms) > 0; n++ { // the same histories in every run, so bad luck fails nothing
		agree(t, scripts().Example(n), ran, forms)
	}
	t.Log(ran)
	ran.Need(t)
	forms.need(t)
}

// A plan is reviewed with a dry run, and applied later. If this fails, the review accepts what the
// store then refuses, or refuses what it would accept.
func TestDryRunAgreesWithTxn(t *testing.T) {
	refused, applied := 0, 0
	seed.Check(t, func(t *rapid.T) {
		run(t, scripts().Draw(t, "history"), func(h *history, e entry, before, _ *fsm.State, d fsm.Decision) {
			txn, ok := e.c.Op.(*fsm.Txn)
			if !ok {
				return
			}
			now, _ := before.Apply(e.at, &fsm.Command{Stamp: e.c.Stamp, Op: &fsm.Tick{}}) // moves only the clock
			got := fsm.Decision{Outcome: fsm.OutcomeApplied, Code: fsm.Committed}
			for refusal := range now.Refusals(e.c.Request, txn) {
				got = *refusal
				break
			}
			switch d.Code {
			case fsm.TokenRequired: // a dry run without tokens does not check them
				return
			case fsm.Unauthenticated, fsm.Forbidden: // whoever asks may not be the one who applies
				return
			case fsm.RequestMismatch, fsm.RequestSealed, fsm.RequestExpired: // about the request ID, not the changes
				return
			}
			if now.Record(txn.Resource, e.c.Request.ID) != nil {
				return
			}
			if d.Outcome == fsm.OutcomeRefused {
				refused++
			} else {
				applied++
			}
			type reason struct {
				Outcome  fsm.Outcome
				Code     fsm.Code
				Key      string
				FailedOp int64
				Current  uint64
				Bound    int64
			}
			h.same("dry run", reason{got.Outcome, got.Code, got.Key, got.FailedOp, got.Current, got.Bound},
				reason{d.Outcome, d.Code, d.Key, d.FailedOp, d.Current, d.Bound})
		})
	})
	if refused == 0 || applied == 0 {
		t.Errorf("%d transactions were refused and %d applied, want some of each", refused, applied)
	}
}
