package fsm_test

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

const (
	theKey    = "app/x"
	thePrefix = "app/"

	// All times of a small store are one of these: leases, waits and the fences of released locks are
	// short, and everything else is long. Then only few states differ in time.
	shortMs = fsm.ReleasedFenceMs
	longMs  = fsm.TokenLifeMs
)

// place is where a history has led: the state, and what the workers and the witness know.
type place struct {
	store    *smallStore
	s        *fsm.State
	at       fsm.Position
	clock    int64
	w        *witness
	workers  []worker
	requests [2]request
	backup   *fsm.State // nil for none
}

// request is a write as its sender knows it.
type request struct {
	op     fsm.Op // without a token; nil until the store has had a record of it
	id     string
	base   uint64
	sealed bool // before any copy arrived
}

// worker takes locks and writes under them. It may be late: it still uses what it got long ago.
type worker struct {
	name    string
	acquire *fsm.Acquire // the newest that was not refused, nil before the first
	id      string
	base    uint64

	// What the administrator has done to it, whatever the store says.
	disabled, noCredential bool
}

func (w worker) isShutOut() bool { return w.disabled || w.noCredential }

// changeWorker returns a worker that p shares with no other place.
func (p *place) changeWorker(i int) *worker {
	p.workers = slices.Clone(p.workers)
	return &p.workers[i]
}

// begin returns the place before any command.
func (store *smallStore) begin() *place {
	h := fsm.New().Header()
	h.AccessControl, h.ClockMs = store.access, shortMs // a time of 0 stands for none
	h.Settings.RequestRetentionMs, h.Settings.History = longMs, 0
	h.Level = max(h.Level, store.level)
	b := fsm.NewBuilder(h)
	p := &place{store: store, at: fsm.Position{Term: 1}, clock: h.ClockMs, w: newWitness([]string{theKey})}
	for _, name := range []string{"A", "B", "C"}[:store.workers] {
		p.workers = append(p.workers, worker{name: name})
		if store.access {
			b.AddPrincipal(principalOf(name))
			b.AddCredential(&fsm.Credential{ID: "of-" + name, Principal: name})
		}
	}
	b.AddPrincipal(&everybody[0])
	b.AddCredential(&fsm.Credential{ID: "of-root", Principal: "root"})
	var err error
	if p.s, err = b.State(); err != nil {
		panic(err)
	}
	return p
}

func principalOf(name string) *fsm.Principal {
	return &fsm.Principal{Name: name, Grants: []fsm.Grant{{Prefix: thePrefix, Rights: fsm.RightRead | fsm.RightWrite | fsm.RightLock}}}
}

// move is what can happen next: a command, and what is known after it.
type move struct {
	op      fsm.Op
	request fsm.Request
	afterMs int64
	note    func(p *place, d *fsm.Decision)
}

// make returns the place after a move. It checks the promises that are about this move.
func (p *place) make(h *history, m move) *place {
	next := *p
	next.clock += m.afterMs
	next.w = p.w.copy()
	if restore, ok := m.op.(*fsm.Restore); ok {
		next.at.Index++
		next.s, _ = next.s.Apply(next.at, fsm.NewCommand(fsm.Request{}, &fsm.Stage{Upload: restore.Upload, Data: []byte("x")}))
	}
	next.at.Index++
	c := fsm.NewCommand(m.request, m.op)
	c.Stamp = fsm.Stamp{Term: 1, ClockMs: next.clock, WallMs: next.clock}
	before := next.s
	var d fsm.Decision
	next.s, d = before.Apply(next.at, c)
	h.add(entry{next.at, c}, d)
	next.w.check(h, entry{next.at, c}, before, next.s, d)
	if m.note != nil {
		m.note(&next, &d)
	}
	next.checkAccess(h, m, before, &d)
	next.w.forget(next.s)
	return &next
}

// moves returns everything that can happen next. Its order depends only on the history.
func (p *place) moves() (all []move) {
	add := func(by, id string, op fsm.Op, note func(*place, *fsm.Decision)) {
		all = append(all, move{op: op, request: p.requestOf(by, id, p.s.Revision()), note: note})
	}
	fresh := fmt.Sprint("n", p.at.Index)
	all = append(all, move{op: &fsm.Tick{}, afterMs: shortMs}, move{op: &fsm.Tick{}, afterMs: longMs})
	for _, afterMs := range p.deadlines() {
		if shortMs < afterMs && afterMs < longMs {
			all = append(all, move{op: &fsm.Tick{}, afterMs: afterMs})
			break
		}
	}
	tokens := p.w.known()
	for i, r := range p.requests {
		p.addWrites(&all, i, tokens, fresh)
		if r.op == nil {
			break // the others are unused too, and would do the same
		}
	}
	for i, w := range p.workers {
		all = append(all, p.resends(w)...)
		p.addLocking(add, i, w, fresh)
		if w.acquire == nil && !p.store.access {
			break // as for requests
		}
	}
	all = append(all, p.renewTogether()...)
	for _, token := range tokens {
		t := p.w.tokens[token]
		add(t.holder, fresh, &fsm.Touch{Resource: t.resource, Token: token}, nil)
	}
	if t := p.w.ttls[theKey]; t.token != 0 {
		add("root", fresh, &fsm.Put{Key: theKey, Value: []byte(fresh), Token: t.token}, nil)
		add("root", fresh, &fsm.Delete{Key: theKey, Token: t.token}, nil)
	}
	for _, resource := range []string{theKey, thePrefix} {
		add("root", fresh, &fsm.Revoke{Resource: resource}, nil)
		if !p.s.IsRequired(resource) {
			add("root", fresh, &fsm.Require{Resource: resource}, nil)
		}
	}
	if p.store.restores {
		all = append(all, move{op: &fsm.Tick{}, note: func(next *place, _ *fsm.Decision) { next.backup = p.s }})
		if p.backup != nil {
			add("root", fresh, &fsm.Restore{Upload: fresh, Parts: 1, Image: p.backup}, nil)
		}
	}
	if p.store.access {
		p.addAccess(add, fresh)
	}
	return all
}

// addWrites adds the writes under one of the request IDs: a new one, or the old one again, with any
// token. Both can be sealed, the new one before its first copy arrives.
func (p *place) addWrites(all *[]move, i int, tokens []uint64, fresh string) {
	r := p.requests[i]
	ops := []fsm.Op{r.op}
	if r.op != nil {
		*all = append(*all, p.seal(i, r))
	}
	if r.op == nil || p.isForgotten(&r) {
		ops = writesOf(fresh)
		r = request{op: ops[0], id: fmt.Sprint(fresh, "-", i), base: p.s.Revision()}
		*all = append(*all, p.seal(i, r))
	} else if r.sealed {
		ops = writesOf(fresh)
	}
	for _, r.op = range ops {
		for _, w := range p.workers {
			*all = append(*all, p.write(i, r, 0, w.name))
			if !p.store.access {
				break // the store can't tell who sends it
			}
		}
		for _, token := range tokens {
			*all = append(*all, p.write(i, r, token, p.w.tokens[token].holder))
		}
	}
}

func writesOf(value string) []fsm.Op {
	return []fsm.Op{
		&fsm.Put{Key: theKey, Value: []byte(value)},
		&fsm.Put{Key: theKey, Value: []byte(value), If: fsm.Condition{Absent: true}},
		&fsm.Delete{Key: theKey},
	}
}

func (p *place) seal(i int, r request) move {
	return move{op: &fsm.Seal{Scope: theKey}, request: p.requestOf("root", r.id, r.base), note: func(next *place, d *fsm.Decision) {
		if d.Outcome == fsm.OutcomeApplied {
			next.requests[i] = r
			next.requests[i].sealed = true
		}
	}}
}

func (p *place) requestOf(by, id string, base uint64) fsm.Request {
	r := fsm.Request{ID: id, HasBase: true, Base: base}
	if p.store.access {
		r.Author, r.Credential = by, "of-"+by
	}
	return r
}

// write returns a write with a token.
func (p *place) write(i int, r request, token uint64, sender string) move {
	op := withToken(r.op, token)
	return move{op: op, request: p.requestOf(sender, r.id, r.base), note: func(next *place, d *fsm.Decision) {
		if r.sealed && d.Code != fsm.RequestSealed && d.Code != fsm.Unauthenticated && !refusesToken(d.Code) {
			panic(fmt.Sprintf("the sealed request %s gets %s %s", r.id, d.Outcome, d.Code))
		}
		if d.Outcome == fsm.OutcomeApplied {
			e := next.s.Entry(theKey)
			if put, ok := op.(*fsm.Put); ok && !bytes.Equal(e.Now.Data, put.Value) || !ok && !e.Now.Deleted {
				panic("the key has another value than was written")
			}
		}
		if d.Outcome == fsm.OutcomeApplied || next.s.Record(theKey, r.id) != nil { // otherwise the next copy is like a new request
			next.requests[i] = r
		}
	}}
}

func withToken(op fsm.Op, token uint64) fsm.Op {
	switch op := op.(type) {
	case *fsm.Put:
		with := *op
		with.Token = token
		return &with
	case *fsm.Delete:
		with := *op
		with.Token = token
		return &with
	}
	return op
}

// isForgotten reports whether the store can't know any more what became of a request.
func (p *place) isForgotten(r *request) bool {
	return r.base < p.s.Horizon() && p.s.Record(theKey, r.id) == nil
}

// resends returns a worker's newest acquire and its release, each with the base of its first copy.
func (p *place) resends(w worker) []move {
	a := w.acquire
	if a == nil {
		return nil
	}
	release := p.requestOf(w.name, "release-"+w.id, p.s.Revision())
	if at := p.w.appliedAt(a.Resource, release.ID); at > 0 {
		release.Base = at - 1
	}
	return []move{
		{op: a, request: p.requestOf(w.name, w.id, w.base)},
		{op: &fsm.Release{Resource: a.Resource, LeaseID: a.LeaseID}, request: release},
	}
}

// renewTogether returns one command with a renewal of each worker, if several have asked for a lock.
func (p *place) renewTogether() []move {
	op := &fsm.Renewals{}
	for _, w := range p.workers {
		if a := w.acquire; a != nil {
			r := p.requestOf(w.name, fmt.Sprint("renew", p.clock), p.s.Revision())
			op.Each = append(op.Each, renewalOf(r, fsm.Renew{Resource: a.Resource, LeaseID: a.LeaseID}))
		}
	}
	if len(op.Each) < 2 {
		return nil
	}
	return []move{{op: op}}
}

// addLocking adds what else a worker can do about its lock.
func (p *place) addLocking(add func(string, string, fsm.Op, func(*place, *fsm.Decision)), i int, w worker, fresh string) {
	if w.acquire != nil {
		add(w.name, fmt.Sprint("renew", p.clock), &fsm.Renew{Resource: w.acquire.Resource, LeaseID: w.acquire.LeaseID}, nil)
		if p.s.Waiter(w.acquire.Resource, w.id) != nil {
			add(w.name, w.id, &fsm.Withdraw{Resource: w.acquire.Resource}, nil)
			add("root", w.id, &fsm.Seal{Scope: w.acquire.Resource}, nil)
			return
		}
	}
	take := func(op fsm.Acquire) {
		op.Holder, op.LeaseID, op.Node, op.TTLMs = w.name, fresh+w.name, "n1", shortMs
		add(w.name, op.LeaseID, &op, func(next *place, d *fsm.Decision) {
			if d.Outcome != fsm.OutcomeRefused {
				w := next.changeWorker(i)
				w.acquire, w.id, w.base = &op, op.LeaseID, p.s.Revision()
			}
		})
	}
	for _, resource := range []string{theKey, thePrefix} {
		for _, mode := range []fsm.Mode{fsm.ModeIssue, fsm.ModeWrite} {
			take(fsm.Acquire{Resource: resource, Mode: mode})
			if p.s.Counts().Locks > 0 {
				take(fsm.Acquire{Resource: resource, Mode: mode, WaitMs: shortMs})
			}
		}
		if put := (&fsm.Put{Key: theKey, Value: []byte(fresh)}); p.store.level >= fsm.Level2 {
			take(fsm.Acquire{Resource: resource, Put: put, WaitMs: shortMs})
			if resource == theKey {
				take(fsm.Acquire{Resource: resource, Put: put, Replace: true})
			}
			if l := p.s.Lifetime(resource); l != nil && l.Holder == w.name { // a refresh
				take(fsm.Acquire{Resource: resource, Put: &fsm.Put{Key: theKey, Value: p.s.Entry(theKey).Now.Data}, Replace: true})
			}
		}
		if f := p.s.Fence(resource); f != nil && f.Issued > 0 && f.Lock == nil {
			take(fsm.Acquire{Resource: resource, IfToken: f.Issued})
		}
	}
}

// addAccess adds what administrators do to workers.
func (p *place) addAccess(add func(string, string, fsm.Op, func(*place, *fsm.Decision)), fresh string) {
	for i, w := range p.workers {
		switched := principalOf(w.name)
		switched.Disabled = !w.disabled
		add("root", fresh, &fsm.ChangeAccess{Principals: []fsm.Principal{*switched}}, func(next *place, _ *fsm.Decision) {
			next.changeWorker(i).disabled = !w.disabled
		})
		id := "of-" + w.name
		change := &fsm.ChangeAccess{RemoveCredentials: []string{id}}
		if w.noCredential {
			change = &fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: id, Principal: w.name}}}
		}
		add("root", fresh, change, func(next *place, _ *fsm.Decision) { next.changeWorker(i).noCredential = !w.noCredential })
	}
}
