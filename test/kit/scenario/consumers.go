package scenario

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// service says what its processes follow, and how they report.
type service struct {
	principal  string
	layers     []string
	json       string
	keepsLease bool
	obeys      bool // it has a health check, and waits for canaries
}

// process is one life of a consumer. It reports by the rules of client.Reporter.
type process struct {
	*service
	key   string
	read  uint64 // revision of the store at its start
	last  wire.ConsumerReport
	lease *lease // nil before the first report
}

func (w *world) declareService(s *step) {
	name := w.firstArg(s)
	as, _ := s.take("as")
	v := &service{principal: cmp.Or(as, name), layers: s.args[1:], json: s.json}
	_, v.keepsLease = s.take("keeps-lease")
	_, v.obeys = s.take("canaries")
	if v.obeys && w.node == nil {
		w.node = w.newIndex()
		w.elect(&step{})
	}
	if len(v.layers) == 0 {
		v.layers = []string{"cfg/" + name + "/"}
	}
	grants := []fsm.Grant{{Prefix: wire.RolloutPrefix, Rights: fsm.RightWrite | fsm.RightLock}}
	reads := s.takeList("reads")
	if len(reads) == 0 {
		reads = []string{""}
	}
	for _, prefix := range reads {
		grants = append(grants, fsm.Grant{Prefix: prefix, Rights: fsm.RightRead})
	}
	w.apply(w.requestOf(admin), accessFor(v.principal, grants...))
	w.services[name] = v
}

func (w *world) serviceOf(process string) *service {
	name := process[:strings.IndexAny(process+"0", "0123456789")]
	if w.services[name] == nil {
		w.declareService(&step{args: []string{name}})
	}
	return w.services[name]
}

// start returns the process with a name, which may be a new one.
func (w *world) start(name string) *process {
	if w.processes[name] == nil {
		v := w.serviceOf(name)
		p := &process{service: v, key: wire.RolloutPrefix + v.layers[len(v.layers)-1] + wire.ConsumerInfix, read: w.s.Revision()}
		p.key += time.Now().Format("150405.000-") + w.newID() + "-" + strings.ReplaceAll(name, "/", "-")
		p.last = wire.ConsumerReport{Prefixes: v.layers, StartedMs: time.Now().UnixMilli(), Stages: true, HasCheck: v.obeys}
		p.last.Name, _, _ = strings.Cut(name, "/")
		w.override(&p.last, v.json)
		w.processes[name] = p
	}
	return w.processes[name]
}

// admission returns what the store answers a process that has read its keys, now or at a named revision.
func (w *world) admission(p *process, with string) *rollouts.Admission {
	revision := max(p.read, p.last.Revision)
	for _, layer := range p.layers {
		for e := range w.s.Entries(layer, "") {
			revision = max(revision, e.Now.Revision)
		}
	}
	if restored, _ := w.s.Floor(); restored != 0 {
		revision = max(revision, restored-1)
	}
	if with != "" {
		revision = w.revisionOf(with)
	}
	if !p.last.Stages {
		return &rollouts.Admission{Revision: revision}
	}
	a, err := rollouts.Admit(w.s, p.layers, revision, p.key)
	w.check(err)
	if !p.obeys {
		return a
	}
	if hold := w.verdictOf(p, canaries.Starts).Hold; hold != nil {
		a.Held = hold.Held
		if a.Previous, err = hold.Previous(w.s, ""); err != nil { // it keeps what it has
			a.Held, a.Revision = p.last.Held, p.last.Revision
		}
	}
	return a
}

func (w *world) reportState(s *step) {
	with, _ := s.take("with")
	_, untried := s.take("untried")
	for _, name := range s.args {
		p := w.start(name)
		a := w.admission(p, with)
		if with != "" {
			a.Revision = w.revisionOf(with)
		}
		isNew := a.Revision != p.last.Revision || !slices.Equal(a.Held, p.last.Held)
		if isNew && !untried && s.verb != wire.ConsumerTrying {
			p.advance(wire.ConsumerTrying, a.Revision, a.Held)
			w.send(p, "")
		}
		p.advance(s.verb, a.Revision, a.Held)
		w.send(p, s.json)
		w.keepRecords()
	}
}

func (p *process) advance(state string, revision uint64, held []uint64) {
	r := &p.last
	r.Sick = state == "sick"
	if r.Sick {
		state, r.HasCheck = wire.ConsumerRefused, true
	}
	r.State, r.Revision, r.Held, r.Reason, r.CheckFailure = state, revision, held, "", ""
	if r.Stages && state != wire.ConsumerHealthy {
		r.Tried = &wire.Tried{Revision: revision, Held: slices.Clone(held)}
	} else if r.Stages && r.Tried == nil {
		r.Tried = &wire.Tried{}
	}
	switch state {
	case wire.ConsumerHealthy:
		r.Running, r.RunningHeld = revision, slices.Clone(held)
		if revision >= r.Failed {
			r.Failed = 0
		}
	case wire.ConsumerRefused:
		r.Failed, r.Reason = min(cmp.Or(r.Failed, revision), revision), "broken"
	}
}

func (w *world) reportExactly(s *step) {
	p := w.start(w.firstArg(s))
	if id, given := s.take("id"); given {
		p.key = path.Dir(p.key) + "/" + id
	}
	p.last = wire.ConsumerReport{Name: p.last.Name, Prefixes: p.layers, StartedMs: p.last.StartedMs}
	w.send(p, s.json)
}

func (w *world) send(p *process, overrides string) {
	w.override(&p.last, cmp.Or(overrides, "{}"))
	sent := p.last
	w.override(&sent, p.json)
	value, err := json.Marshal(sent)
	w.check(err)
	if p.keepsLease && slices.Contains(w.leases, p.lease) {
		update := &fsm.Put{Key: p.key, Value: value, ContentType: wire.TypeJSON, Token: p.lease.token}
		if w.try(w.requestOf(p.principal), update).Outcome == fsm.OutcomeApplied {
			return
		}
	}
	w.forget(p.lease)
	put := &fsm.Put{Key: p.key, Value: value, ContentType: wire.TypeJSON}
	p.lease = w.acquire(p.principal, &fsm.Acquire{Resource: p.key, Holder: sent.Name, Put: put, Replace: true})
}

func (w *world) renew(s *step) {
	for _, name := range s.args {
		w.renewLease(w.running(name).lease)
	}
}

func (w *world) running(name string) *process {
	p := w.processes[name]
	if p == nil || p.lease == nil {
		w.failf("%s does not run", name)
	}
	return p
}

func (w *world) mute(s *step) {
	for _, name := range s.args {
		w.forget(w.running(name).lease)
	}
}

// farewells has the reasons with which processes delete their reports.
var farewells = map[string]string{"stop": wire.ConsumerStopped, "fail": "the consumer has failed"}

func (w *world) end(s *step) {
	for _, name := range s.args {
		p := w.running(name)
		delete(w.processes, name)
		if s.verb == "kill" {
			w.forget(p.lease)
			continue
		}
		if s.verb == "crash" {
			p.advance(wire.ConsumerRefused, p.last.Revision, p.last.Held)
			w.send(p, s.json)
		}
		if farewells[s.verb] != "" {
			r := w.requestOf(p.principal)
			r.Reason = farewells[s.verb]
			if w.try(r, &fsm.Delete{Key: p.key, Token: p.lease.token}).Outcome == fsm.OutcomeRefused {
				r.ID = w.newID()
				w.apply(r, &fsm.Delete{Key: p.key})
			}
		}
		w.release(p.lease)
	}
}
