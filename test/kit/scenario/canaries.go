package scenario

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// keepRecords does the leader's work, unless no service waits for canaries, or the leader is stalled.
func (w *world) keepRecords() {
	if w.keeper == nil || w.isStalled {
		return
	}
	for updates := w.keeper.Plan(w.s, time.Now()); len(updates) > 0; updates = w.keeper.Plan(w.s, time.Now()) {
		for _, u := range updates {
			c := canaries.Command(w.s.Level(), w.newID(), []canaries.Update{u})
			if d := w.try(c.Request, c.Op); d.Outcome == fsm.OutcomeRefused {
				w.keeper.Refused(u, errors.New(string(d.Code)), time.Now())
			}
		}
	}
}

// elect begins the term of a leader that remembers nothing.
func (w *world) elect(s *step) {
	_, w.isStalled = s.take("stalled")
	w.keeper = &canaries.Keeper{Index: w.newIndex(), Since: time.Now()}
}

func (w *world) newIndex() *canaries.Index {
	checker := schema.NewChecker()
	return &canaries.Index{
		Recent: func(after, upTo uint64) (iter.Seq[fsm.Change], bool) {
			isOutside := func(c fsm.Change) bool { return c.Value.Revision <= after || c.Value.Revision > upTo }
			return slices.Values(slices.DeleteFunc(slices.Clone(w.changes), isOutside)), true
		},
		Fits: func(s *fsm.State, changes []history.KeyChange) bool {
			ops, _ := history.Ops(changes)
			return checker.KeepsTrees(w.t.Context(), s, &fsm.Txn{Ops: ops})
		},
	}
}

func (w *world) verdictOf(p *process, life canaries.Life) canaries.Verdict {
	who := fsm.Who{Principal: p.principal, Credential: "of-" + p.principal}
	service, takesPart := canaries.ServiceOf(w.s, who, p.layers, p.key)
	if !takesPart || !p.obeys {
		return canaries.Verdict{}
	}
	return w.node.Verdict(w.s, service, canaries.Caller{Who: who, Key: p.key, Life: life, Now: time.Now()})
}

// printRecords says how many records the store has, and why the leader can't store one.
func (w *world) printRecords(*step) {
	count := 0
	for e := range w.s.Entries(wire.RolloutPrefix, "") {
		if fsm.IsCanaryRecord(e.Key) && !e.Now.Deleted {
			count++
		}
	}
	if _, _, why := w.keeper.Problem(); why != nil {
		w.print(fmt.Sprint(count), "stored, because", why.Error())
		return
	}
	w.print(fmt.Sprint(count), "stored")
}

// printVerdicts joins neighbours with the same verdict in one line.
func (w *world) printVerdicts(s *step) {
	life := canaries.Starts
	if _, runs := s.take("runs"); runs {
		life = canaries.Runs
	}
	with, _ := s.take("with")
	var names []string
	var last string
	for _, name := range s.args {
		text := w.describeVerdict(w.start(name), life, with)
		if text != last && len(names) > 0 {
			w.print(strings.Join(names, " ")+":", last)
			names = nil
		}
		names, last = append(names, name), text
	}
	w.print(strings.Join(names, " ")+":", last)
}

func (w *world) describeVerdict(p *process, life canaries.Life, with string) string {
	v := w.verdictOf(p, life)
	if with != "" && v.Outdates(w.s, w.revisionOf(with)) {
		return "outdated"
	}
	a, err := rollouts.Admit(w.s, p.layers, w.s.Revision(), p.key)
	w.check(err)
	if v.Hold != nil {
		if a.Previous, err = v.Hold.Previous(w.s, ""); err != nil {
			return "keeps its values"
		}
	}
	values := map[string]string{}
	for _, layer := range p.layers {
		for e := range w.s.Entries(layer, "") {
			values[e.Key] = string(e.Now.Data)
		}
	}
	for _, c := range a.Previous {
		if values[c.Key] = ""; c.New != nil {
			values[c.Key] = string(c.New.Data)
		}
	}
	words := []string{"gets"}
	if v.Hold != nil && !v.IsUnproven {
		words = []string{"waits with"}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if values[key] != "" {
			words = append(words, values[key])
		}
	}
	text := strings.Join(words, " ")
	if v.IsCanary {
		text += ", as canary"
	}
	if v.IsUnproven && !v.IsCanary {
		text += ", uncached"
	}
	if v.Hold != nil && len(v.Hold.Held) >= 64 {
		text += fmt.Sprintf(", %d held", len(v.Hold.Held))
	}
	return text
}

func (w *world) printCanaries(s *step) {
	q := rollouts.Query{Prefix: w.firstArg(s), MayRead: viewer(s), Index: &rollouts.Index{}}
	status := q.Status(w.s)
	canaries.AddToStatus(w.s, status, time.Now(), q.MayRead)
	w.print(status.State)
	for _, c := range status.Canaries {
		w.print(c.Name, c.State, w.fields(c, "Name", "State", "Keys", "Undo", "UndoKeys", "MoreUndoKeys", "NoUndo", "FailedKeys", "MoreFailedKeys", "OverFailure"))
		for _, k := range c.Keys {
			w.print(" ", k.Key, w.fields(k, "Key", "Released"), fmt.Sprint("released=v", k.Released))
		}
	}
}

func (w *world) accept(s *step) {
	w.apply(w.requestOf(admin), &fsm.Put{Key: canaries.AcceptedKey(w.firstArg(s)), Value: []byte(wire.FormatNumber(w.s.Revision()))})
}

func (w *world) reportAgain(s *step) {
	for _, name := range s.args {
		w.send(w.running(name), s.json)
	}
}

// fill uses the names of pipelines, which have more room.
func (w *world) fill(s *step) {
	policy := fsm.Policy{Prefix: w.firstArg(s), MaxBytes: 4 << 20}
	w.apply(w.requestOf(admin), &fsm.SetPolicy{Prefix: policy.Prefix, MaxBytes: policy.MaxBytes})
	value := make([]byte, 64<<10)
	for n := range 2 * w.s.MaxLockBytes(policy) / int64(len(value)) {
		w.apply(w.requestOf(admin), &fsm.Put{Key: fmt.Sprint(wire.RolloutPrefix, policy.Prefix, "@filler", n), Value: value})
	}
}
