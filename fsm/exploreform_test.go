package fsm_test

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// numbering gives the tokens that matter at a place new numbers without gaps. Only their order
// matters, because later tokens are above all of them.
type numbering []uint64

func (n numbering) of(token uint64) byte {
	place, _ := slices.BinarySearch(n, token)
	return byte(place)
}

// tokensAt returns the numbering for a place.
func tokensAt(p *place) numbering {
	floor, _ := p.s.Floor()
	n := numbering{0, floor, p.w.newest[theKey].token, p.w.ttls[theKey].token}
	for f := range p.s.Fences("", "") {
		n = append(n, f.MaxToken, f.Issued)
		for _, t := range f.Tokens {
			n = append(n, t.Token)
		}
	}
	slices.Sort(n)
	return slices.Compact(n)
}

// form appends what decides what can happen after p, and what the witness expects. It leaves out values,
// revisions, versions, the age of request records and deleted keys, and requests that nobody sends
// again. Nothing in it depends on how the workers and requests are called, because they are alike.
func (p *place) form(to []byte) []byte {
	n := tokensAt(p)
	floor, _ := p.s.Floor()
	to = append(to, n.of(floor), n.of(p.w.newest[theKey].token))
	to = p.formOfStore(to, p.s, n)
	to = p.formOfWitness(to, n)
	var parts [][]byte
	for _, w := range p.workers {
		parts = append(parts, p.formOfWorker(w, n))
	}
	to = appendSorted(to, parts)
	parts = parts[:0]
	for i := range p.requests {
		parts = append(parts, p.formOfRequest(&p.requests[i]))
	}
	to = appendSorted(to, parts)
	if p.backup != nil {
		to = p.formOfStore(append(to, 'b'), p.backup, nil)
	}
	return to
}

// formOfWitness is the form of what was promised. Without it, a store that has broken a promise could
// look like one that never gave it, and would not be checked.
func (p *place) formOfWitness(to []byte, n numbering) []byte {
	newest := p.w.newest[theKey]
	// Replaced tokens that the store has dropped are all alike. Only the longest promise counts.
	var explainedMs, workingMs int64
	for _, token := range p.w.known() {
		t := p.w.tokens[token]
		stored, leftMs := t.in(p.s, token), t.lifeLeft(p.clock)
		if stored != nil || token >= newest.token || t.hasLock() {
			sameHolder := stored != nil && stored.Holder == t.holder
			to = append(to, 'i', n.of(token), flags(t.resource == thePrefix, t.over, t.hasLock(), token < newest.token, sameHolder, t.key != "", t.pending))
			to = appendTime(to, leftMs)
			continue
		}
		explainedMs = max(explainedMs, leftMs)
		if !t.over {
			workingMs = max(workingMs, leftMs)
		}
	}
	if t := p.w.ttls[theKey]; t.token != 0 {
		to = append(to, 'x', n.of(t.token), flags(t.released, t.replaced, t.before != 0))
		to = appendTime(appendTime(to, t.deadlineMs-p.clock), t.graceMs-p.clock)
	}
	_, evidence := p.s.Enforced(theKey)
	forgotten := slices.ContainsFunc(p.requests[:], func(r request) bool { return r.op != nil && p.isForgotten(&r) })
	to = append(to, 'p', flags(slices.Contains(p.w.marked, theKey), slices.Contains(p.w.marked, thePrefix),
		newest.isShownBy(evidence), p.s.Token() < p.w.last, forgotten))
	return appendTime(appendTime(to, explainedMs), workingMs)
}

func appendSorted(to []byte, parts [][]byte) []byte {
	slices.SortFunc(parts, bytes.Compare)
	for _, part := range parts {
		to = append(append(to, byte(len(part))), part...)
	}
	return to
}

func flags(all ...bool) (set byte) {
	for i, one := range all {
		if one {
			set |= 1 << i
		}
	}
	return set
}

// appendTime appends exactly how far away a time is. All times in the past are alike.
func appendTime(to []byte, leftMs int64) []byte { return binary.AppendVarint(to, max(0, leftMs)) }

// formOfStore is the form of the key and its fences. Without a numbering it leaves out tokens, because
// none of a backup is valid after the restore.
func (p *place) formOfStore(to []byte, s *fsm.State, n numbering) []byte {
	e := s.Entry(theKey)
	to = append(to, flags(e != nil, e != nil && e.Now.Deleted, e != nil && e.Now.Token > 0, s.LeaseOfKey(theKey) != nil))
	if l := s.Lifetime(theKey); l != nil && n != nil {
		to = appendTime(append(to, 'x', n.of(l.Token), flags(l.Released, l.LeaseID == "")), l.DeadlineMs-p.clock)
	}
	for _, resource := range []string{thePrefix, theKey} {
		f := s.Fence(resource)
		if f == nil {
			to = append(to, flags(false, s.IsRequired(resource)))
			continue
		}
		to = append(to, flags(true, s.IsRequired(resource), f.Issued > 0, f.IssuedUnder > f.Issued))
		to = appendTime(to, f.KeptUntilMs-s.ClockMs())
		if n == nil {
			continue
		}
		to = append(to, n.of(f.MaxToken), n.of(f.Issued))
		for _, t := range f.Tokens {
			if !t.Released && (t.EndMs == 0 || t.EndMs > p.clock) {
				to = appendTime(append(to, 't', n.of(t.Token)), t.EndMs-p.clock)
			}
		}
		if l := f.Lock; l != nil {
			to = appendTime(append(to, 'l', flags(l.Mode == fsm.ModeWrite)), l.DeadlineMs-p.clock)
		}
	}
	for i := range p.requests { // in order, because a backup has no other place for them
		if r := s.Record(theKey, p.requests[i].id); n == nil && r != nil {
			to = append(to, byte('0'+i), byte(r.Verdict))
		}
	}
	return to
}

// formOfWorker is the form of a worker: what it has or waits for, and its rights.
func (p *place) formOfWorker(w worker, n numbering) (to []byte) {
	if a := w.acquire; a != nil {
		f, waits := p.s.Fence(a.Resource), p.s.Waiter(a.Resource, w.id)
		switch {
		case f != nil && f.Lock != nil && f.Lock.RequestID == w.id:
			to = append(to, 'l', flags(a.Resource == thePrefix, a.Replace))
		case p.s.Lifetime(a.Resource) != nil && p.s.Lifetime(a.Resource).Holder == w.name:
			to = append(to, 'x', flags(p.s.Lifetime(a.Resource).LeaseID == a.LeaseID))
		case waits != nil:
			ahead := byte(0)
			for other := range p.s.Waiters() {
				if other.Order < waits.Order {
					ahead++
				}
			}
			to = append(to, 'w', ahead, flags(a.Resource == thePrefix, a.Mode == fsm.ModeWrite, a.Put != nil))
			to = appendTime(to, waits.DeadlineMs-p.clock)
		}
		if record, settled := p.s.Record(a.Resource, w.id), p.w.appliedAt(a.Resource, w.id) > 0; record != nil || settled {
			sealed := record != nil && record.Verdict != fsm.VerdictApplied
			to = append(to, 'e', flags(settled, sealed, record != nil, record == nil && w.base < p.s.Horizon()))
		}
	}
	if !p.store.access {
		return to
	}
	to = append(to, 'a', flags(p.s.Principal(w.name).Disabled, p.s.Credential("of-"+w.name) != nil, w.disabled, w.noCredential))
	var sent [][]byte
	for _, r := range p.requests {
		if record := p.s.Record(theKey, r.id); record != nil && record.Principal == w.name {
			sent = append(sent, p.formOfRequest(&r))
		}
	}
	to = append(appendSorted(to, sent), 't')
	for f := range p.s.Fences("", "") {
		for _, t := range f.Tokens {
			if t.Principal == w.name {
				to = append(to, n.of(t.Token), flags(t.Holder == w.name))
			}
		}
	}
	return to
}

// formOfRequest says what the store answers if the request is sent again, and what it should answer.
func (p *place) formOfRequest(r *request) []byte {
	if r.op == nil || p.isForgotten(r) {
		return nil // the next write has a new ID, and formOfWitness notes that there is an old one
	}
	to := []byte{0, flags(r.sealed, p.w.appliedAt(theKey, r.id) > 0)}
	if record := p.s.Record(theKey, r.id); record != nil {
		to[0] = byte(record.Verdict)
	}
	return to
}

// copy returns a copy of w that can be changed.
func (w *witness) copy() *witness {
	next := &witness{
		keys: w.keys, tokens: make(map[uint64]*issued, len(w.tokens)+1), newest: maps.Clone(w.newest),
		last: w.last, applied: slices.Clip(w.applied), marked: slices.Clip(w.marked), ttls: maps.Clone(w.ttls),
	}
	for token, t := range w.tokens {
		one := *t
		next.tokens[token] = &one
	}
	return next
}

// known returns the tokens that w remembers, in order.
func (w *witness) known() []uint64 { return slices.Sorted(maps.Keys(w.tokens)) }

// forget forgets the tokens that nobody can use any more, and that the store has forgotten. Whatever
// happens, it can't tell them from one that was never issued.
func (w *witness) forget(s *fsm.State) {
	for token, t := range w.tokens {
		if !t.hasLock() && t.lifeLeft(s.ClockMs()) == 0 && t.in(s, token) == nil {
			delete(w.tokens, token)
		}
	}
}

// in returns what the store knows about the token, or nil.
func (t *issued) in(s *fsm.State, token uint64) *fsm.IssuedToken {
	if f := s.Fence(t.resource); f != nil {
		for i := range f.Tokens {
			if f.Tokens[i].Token == token {
				return &f.Tokens[i]
			}
		}
	}
	return nil
}
