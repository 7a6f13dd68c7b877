package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func (w *world) verdictOf(p *process, life canaries.Life) canaries.Verdict {
	service, takesPart := canaries.ServiceOf(w.s, fsm.Who{Principal: p.principal, Credential: "of-" + p.principal}, p.layers, p.key)
	if !takesPart {
		return canaries.Verdict{}
	}
	return canaries.Decide(w.s, service, time.Now()).For(w.s, canaries.Caller{Key: p.key, Life: life, Now: time.Now(), Arrivals: &w.arrivals})
}

// printVerdicts joins neighbours with the same verdict in one line.
func (w *world) printVerdicts(s *step) {
	life := canaries.Starts
	if _, runs := s.take("runs"); runs {
		life = canaries.Runs
	}
	if _, mayRun := s.take("may-run"); mayRun {
		life = canaries.MayRun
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
	words := []string{map[bool]string{true: "waits with", false: "gets"}[v.Waits]}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if values[key] != "" {
			words = append(words, values[key])
		}
	}
	text := strings.Join(words, " ")
	if v.IsChosen {
		text += ", first"
	}
	if v.IsUnproven {
		text += ", uncached"
	}
	if v.Hold != nil && v.Hold.UpTo != fsm.MaxNumber {
		text += fmt.Sprintf(", %d held", len(v.Hold.Held))
	}
	return text
}

func (w *world) printCanaries(s *step) {
	q := rollouts.Query{Prefix: w.firstArg(s), MayRead: viewer(s), Index: &rollouts.Index{}}
	status := q.Status(w.s)
	q.Index = &rollouts.Index{}
	canaries.AddToStatus(w.s, status, q.Homes, time.Now(), q.MayRead)
	w.print(status.State)
	for _, c := range status.Canaries {
		w.print(c.Name, c.State, w.fields(c, "Name", "State"))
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
