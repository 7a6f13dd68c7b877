package fsm_test

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// witness remembers what happened, to tell later which promises were kept. It knows nothing about
// fences. It only knows who was issued which token, which of them wrote, and how each lease ended.
type witness struct {
	keys    []string
	tokens  map[uint64]*issued
	last    uint64              // the highest token that was issued
	newest  map[string]takeover // by key
	applied []effect            // the oldest first
	marked  []string            // resources that require a token
	ttls    map[string]ttl      // the newest of each key
}

// takeover is a token that took effect on a key, or shut others out.
type takeover struct {
	token   uint64
	holder  string // empty unless its holder has enforced it
	byAdmin bool   // a revoke or restore has enforced it
	byTTL   bool   // a put with a TTL has, whose evidence may end before that of an earlier takeover
}

// isShownBy reports whether the evidence in a refusal names this takeover.
func (t takeover) isShownBy(e *fsm.Enforcement) bool {
	if e == nil || e.Token != t.token {
		return e != nil && t.byTTL
	}
	if e.Cause == fsm.CauseRevoke || e.Cause == fsm.CauseRestore {
		return t.byAdmin
	}
	return t.holder != "" && e.Holder == t.holder
}

// effect says when a request took effect or was sealed.
type effect struct {
	scope, id string
	revision  uint64
}

type issued struct {
	resource    string
	holder      string
	key         string // that ends with its lease
	over        bool   // released or revoked, or its key has ended
	endedMs     int64  // when its lease lapsed or was revoked, 0 while it lives
	mode        fsm.Mode
	pending     bool   // its key waits for a sign of life
	from, until uint64 // revisions of the grant and of the end of the lock; until is 0 while it is held
}

func newWitness(keys []string) *witness {
	return &witness{keys: keys, tokens: map[uint64]*issued{}, newest: map[string]takeover{}, ttls: map[string]ttl{}}
}

// check checks the promises that are about one command, and remembers its effect.
func (w *witness) check(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
	if all := singly(e.c); all != nil {
		for i, c := range all {
			next, alone := before.Apply(e.at, c)
			h.same("decision on a renewal", d.Each[i], alone)
			w.check(h, entry{e.at, c}, before, next, alone)
			before = next
		}
		h.same("sum after renewals", after.Sum(), before.Sum())
		h.same("locks after renewals", slices.Collect(after.Locks("", "")), slices.Collect(before.Locks("", "")))
		return
	}
	for event := range after.Events(before.Header().EventSeq) { // time may have granted a lock just before
		w.grantsExclude(h, event.Decision)
		w.noteEvent(event.Decision, after)
		w.noteConversion(event.Decision, before)
	}
	var changes []fsm.Change
	if after.Level() >= fsm.Level2 {
		twin := before.Begin()
		twin.Apply(e.at, e.c)
		changes = twin.Changes()
	}
	byLeases := w.keysFollowLeases(h, e, changes, before, after, d)
	if d.Code == fsm.Restored { // keys and numbers are those of another past
		w.restoreEndsTTLs(h, after)
		return
	}
	w.locksProtect(h, e.c.Op, changes)
	byLeases = append(byLeases, w.keysFollowTTLs(h, e.c.Op, changes, before, after, d)...)
	numbersRise(h, before, after)
	w.nobodyBetween(h, e.c.Op, d)
	w.writesPass(h, before, after, d, byLeases)
	if lostGrant := d.Code == fsm.NotHolder && d.Token != 0; len(byLeases) == 0 && !lostGrant {
		refusalsChangeNothing(h, before, after, d)
	}
	leasesLast(h, before, after)
	w.onceOnly(h, e, before, after, d)
	w.noteCommand(e, before, after, d)
}

// noteCommand remembers the effect of a command.
func (w *witness) noteCommand(e entry, before, after *fsm.State, d fsm.Decision) {
	for _, key := range w.keys {
		if x, y := before.Entry(key), after.Entry(key); y != nil && (x == nil || x.Now != y.Now) {
			if t := w.tokens[y.Now.Token]; t != nil { // its holder has taken over all that the lock covers
				w.refuseBelow(t.resource, y.Now.Token, t)
			}
		}
	}
	if d.Outcome == fsm.OutcomeApplied && enforcements[d.Code] == withoutWrite && w.tokens[d.Token] != nil {
		w.refuseBelow(w.tokens[d.Token].resource, d.Token, w.tokens[d.Token])
	}
	if txn, ok := e.c.Op.(*fsm.Txn); ok && d.Outcome == fsm.OutcomeApplied {
		for _, token := range txn.Tokens { // one that is for none of the keys is for a tree, and counts without a write
			if t := w.tokens[token]; t != nil && !slices.ContainsFunc(txn.Ops, t.coversKeyOf) {
				w.refuseBelow(t.resource, token, t)
			}
		}
	}
	if d.Outcome == fsm.OutcomeReplayed && d.MaxToken > 0 { // a new holder finished an old one's request
		if t := w.tokens[d.MaxToken]; t != nil && enforcements[d.Code] != 0 {
			w.refuseBelow(t.resource, d.MaxToken, t)
		}
	}
	if require, ok := e.c.Op.(*fsm.Require); ok && d.Code == fsm.Required && !slices.Contains(w.marked, require.Resource) {
		w.marked = append(w.marked, require.Resource)
	}
}

func (w *witness) noteEvent(d *fsm.Decision, after *fsm.State) {
	if d.Code == fsm.Revoked && d.MaxToken == 0 { // of a key with a TTL
		return
	}
	defer func() {
		for _, t := range w.tokens {
			if t.until == 0 && !t.hasLock() {
				t.until = d.Revision
			}
		}
	}()
	switch d.Code {
	case fsm.Granted:
		w.tokens[d.Token] = &issued{resource: d.Resource, holder: d.Holder, mode: d.Mode, from: d.Revision}
		w.last = d.Token
		if d.Mode == fsm.ModeIssue {
			w.refuseBelow(d.Resource, d.Token, w.tokens[d.Token])
		}
	case fsm.Expired:
		w.tokens[d.Token].endedMs = after.ClockMs()
	case fsm.Released:
		w.tokens[d.Token].over = true
	case fsm.Revoked:
		w.refuseBelow(d.Resource, d.MaxToken, nil)
		for _, t := range w.tokens {
			if t.resource == d.Resource && !t.over {
				t.over = true
				if t.endedMs == 0 {
					t.endedMs = after.ClockMs()
				}
			}
		}
	case fsm.Restored:
		for _, t := range w.tokens {
			t.over = true
		}
		w.refuseBelow("", d.MaxToken, nil)
	}
}

// refuseBelow remembers that lower tokens must be refused on all keys that resource covers.
// The empty resource covers all keys. by is nil for a revoke or restore.
func (w *witness) refuseBelow(resource string, token uint64, by *issued) {
	for _, key := range w.keys {
		newest := w.newest[key]
		if resource != "" && !covers(resource, key) || token < newest.token {
			continue
		}
		if token > newest.token {
			newest = takeover{token: token}
		}
		if by != nil {
			newest.holder = by.holder
		} else {
			newest.byAdmin = true
		}
		w.newest[key] = newest
	}
}

// coversKeyOf is for the operations of a transaction.
func (t *issued) coversKeyOf(op fsm.Op) bool {
	switch op := op.(type) {
	case *fsm.Put:
		return covers(t.resource, op.Key)
	case *fsm.Delete:
		return covers(t.resource, op.Key)
	}
	return covers(t.resource, op.(*fsm.Check).Key)
}

func (t *issued) hasLock() bool { return !t.over && t.endedMs == 0 }

// mayStillWork reports whether the holder of the token may still be at work: it has the lock, or
// its lease lapsed less than a day ago.
func (t *issued) mayStillWork(clockMs int64) bool {
	return !t.over && (t.endedMs == 0 || clockMs < t.endedMs+fsm.TokenLifeMs)
}

// TestPromises checks what users are promised, after every command of random histories. It does not
// use the model.
func TestPromises(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		w := newWitness(keys)
		run(t, scripts().Draw(t, "history"), func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
			if after.Header().EventSeq == fsm.MaxNumber {
				numbersRise(h, before, after)
				return // there is no evidence any more to observe
			}
			w.check(h, e, before, after, d)
			if e.c.Op.Kind() != fsm.KindAdvanceTokens { // it leaves what has expired to the next entry, such as a try
				w.tokensCount(h, e.at, after)
			}
			w.marksStay(h, e.at, after)
			if e.at.Index%8 == 0 {
				survives(h, after)
			}
		})
	})
}

// numbersRise: no number ever goes down or exceeds its limit.
func numbersRise(h *history, a, b *fsm.State) {
	if b.ClockMs() < a.ClockMs() || b.Revision() < a.Revision() || b.Token() < a.Token() ||
		b.Horizon() < a.Horizon() || b.Header().EventSeq < a.Header().EventSeq {
		h.fatalf("a number fell: %+v, then %+v", a.Header(), b.Header())
	}
	if max(b.Revision(), b.Token(), b.Header().EventSeq) > fsm.MaxNumber {
		h.fatalf("a number is above the largest: %+v", b.Header())
	}
	for _, key := range keys {
		x, y := a.Entry(key), b.Entry(key)
		if x != nil && x.Now.Deleted && x.Now.Revision <= b.Header().Compacted {
			continue // deleted and forgotten, so its versions begin again
		}
		if x != nil && x.Now.Leased && y != nil && y.Now.Version == 1 && a.Revision() < b.Header().Compacted {
			continue // this entry has let it expire, and has forgotten it with its last retained value
		}
		if x != nil && y != nil && (y.Now.Revision < x.Now.Revision || y.Now.Revision > x.Now.Revision && y.Now.Version <= x.Now.Version) {
			h.fatalf("%s went from revision %d, version %d to %d, %d", key, x.Now.Revision, x.Now.Version, y.Now.Revision, y.Now.Version)
		}
	}
}

// grantsExclude: each grant has a higher token than all before, and overlaps no lock that is held.
func (w *witness) grantsExclude(h *history, d *fsm.Decision) {
	if d.Code != fsm.Granted {
		return
	}
	if d.Token <= w.last {
		h.fatalf("token %d is issued after token %d", d.Token, w.last)
	}
	for _, t := range w.tokens {
		if t.hasLock() && (covers(t.resource, d.Resource) || covers(d.Resource, t.resource)) {
			h.fatalf("%s gets %s while %s holds %s", d.Holder, d.Resource, t.holder, t.resource)
		}
	}
}

// writesPass: a write to a fenced key carried a token that was issued for the key, and that was
// neither released nor replaced. byLeases are the revisions that keysFollowLeases has checked.
func (w *witness) writesPass(h *history, before, after *fsm.State, d fsm.Decision, byLeases []uint64) {
	for _, key := range w.keys {
		x, y := before.Entry(key), after.Entry(key)
		if y == nil || x != nil && x.Now == y.Now || slices.Contains(byLeases, y.Now.Revision) {
			continue
		}
		if d.Outcome != fsm.OutcomeApplied {
			h.fatalf("%s changed although the command was %s", key, d.Outcome)
		}
		token := y.Now.Token
		if token == 0 {
			w.openToAll(h, key, before, after)
			continue
		}
		t := w.tokens[token]
		if t == nil || !covers(t.resource, key) || t.over || token < w.newest[key].token {
			h.fatalf("%s was written with token %d (%+v) although %d had taken over", key, token, t, w.newest[key].token)
		}
	}
}

// nobodyBetween: a worker that asks for its lock on the condition that nobody else had it gets it only
// then.
func (w *witness) nobodyBetween(h *history, op fsm.Op, d fsm.Decision) {
	a, ok := op.(*fsm.Acquire)
	if !ok || a.IfToken == 0 || d.Code != fsm.Granted || d.Outcome != fsm.OutcomeApplied {
		return
	}
	for key, t := range w.ttls {
		if a.IfToken < t.token && covers(a.Resource, key) {
			h.fatalf("%s is granted as if nobody had it since token %d, but %s had a TTL with token %d", a.Resource, a.IfToken, key, t.token)
		}
	}
	for token, t := range w.tokens {
		if a.IfToken < token && token < d.Token && (covers(t.resource, a.Resource) || covers(a.Resource, t.resource)) {
			h.fatalf("%s is granted as if nobody had it since token %d, but %s had token %d of %s", a.Resource, a.IfToken, t.holder, token, t.resource)
		}
	}
}

// openToAll: a write without a token passes only if no holder of a token for the key can still be
// at work. It never replaces a value that was written under a lock.
func (w *witness) openToAll(h *history, key string, before, after *fsm.State) {
	for number, t := range w.tokens {
		if covers(t.resource, key) && t.mayStillWork(after.ClockMs()) {
			h.fatalf("%s was written without a token while token %d of %s lives", key, number, t.holder)
		}
	}
	if x := before.Entry(key); x != nil && !x.Now.Deleted && x.Now.Token > 0 && !x.Now.Leased {
		h.fatalf("%s was written under token %d, and then without any", key, x.Now.Token)
	}
	for _, resource := range w.marked {
		if covers(resource, key) {
			h.fatalf("%s was written without a token although %s requires one", key, resource)
		}
	}
}

// tokensCount tries every token on every key. Its holder can write until somebody replaces it. A
// holder that was replaced is told by whom, for a day.
func (w *witness) tokensCount(h *history, at fsm.Position, after *fsm.State) {
	w.ttlsShutOut(h, at, after)
	for token, t := range w.tokens {
		for _, key := range w.keys {
			if !covers(t.resource, key) {
				continue
			}
			d := try(after, at, &fsm.Put{Key: key, Token: token})
			if isDisabled(after, after.Fence(t.resource), token) {
				if d.Outcome == fsm.OutcomeApplied {
					h.fatalf("token %d of %s wrote %s although its principal is disabled", token, t.holder, key)
				}
				continue
			}
			refused := refusesToken(d.Code)
			switch {
			case t.mayStillWork(after.ClockMs()) && token >= w.newest[key].token && refused:
				h.fatalf("token %d of %s is good on %s and refused as %s", token, t.holder, key, d.Code)
			case (!t.mayStillWork(after.ClockMs()) || token < w.newest[key].token) && !refused:
				h.fatalf("token %d of %s is over on %s and gets %s %s", token, t.holder, key, d.Outcome, d.Code)
			case t.endedMs > 0 && after.ClockMs() < t.endedMs+fsm.TokenLifeMs && token < w.newest[key].token &&
				(d.Code != fsm.StaleOwner || !w.newest[key].isShownBy(d.EnforcedBy)):
				h.fatalf("the replaced token %d of %s gets %s on %s with the evidence %+v, want %+v",
					token, t.holder, d.Code, key, d.EnforcedBy, w.newest[key])
			}
		}
	}
}

func refusesToken(code fsm.Code) bool {
	return slices.Contains([]fsm.Code{fsm.StaleOwner, fsm.TokenRetired, fsm.TokenNotIssued, fsm.TokenRequired}, code)
}

// isDisabled reports whether a token of f was issued to a principal that is disabled in s.
func isDisabled(s *fsm.State, f *fsm.Fence, token uint64) bool {
	return f != nil && s.AccessControl() && slices.ContainsFunc(f.Tokens, func(i fsm.IssuedToken) bool {
		p := s.Principal(i.Principal)
		return i.Token == token && i.Principal != "" && (p == nil || p.Disabled)
	})
}

// try returns the decision that op would get now.
func try(s *fsm.State, at fsm.Position, op fsm.Op) fsm.Decision {
	at.Index++
	_, d := s.Apply(at, byRoot("try", op))
	return d
}

func (w *witness) marksStay(h *history, at fsm.Position, after *fsm.State) {
	for _, resource := range w.marked {
		for _, key := range w.keys {
			if d := try(after, at, &fsm.Put{Key: key}); covers(resource, key) && d.Code != fsm.TokenRequired {
				h.fatalf("%s requires tokens, and a write to %s without one gets %s", resource, key, d.Code)
			}
		}
	}
}

// refusalsChangeNothing: a refusal changes no key and no fence. Only leases and waits that ended
// before the command may have changed something.
func refusalsChangeNothing(h *history, before, after *fsm.State, d fsm.Decision) {
	if d.Outcome != fsm.OutcomeRefused || after.ClockMs() != before.ClockMs() {
		return
	}
	if next, some := before.NextDeadline(); some && next <= before.ClockMs() {
		return // the last entry has left something to expire
	}
	if next, some := before.NextCleanup(); some && next <= before.ClockMs() {
		return // a shorter retention or a restore has left something to drop
	}
	for _, key := range keys {
		if x, y := before.Entry(key), after.Entry(key); x != y {
			h.fatalf("a refused command changed %s", key)
		}
	}
	if d.Op == fsm.KindAcquire { // it may have left a queue and let others through
		return
	}
	for f := range after.Fences("", "") {
		if !reflect.DeepEqual(before.Fence(f.Resource), f) {
			h.fatalf("a refused command changed the fence of %s", f.Resource)
		}
	}
	if after.Token() != before.Token() {
		h.fatalf("a refused command took a token")
	}
}

// leasesLast: a lease that is not given up lasts until the cluster clock reaches its deadline, or its
// principal is disabled.
func leasesLast(h *history, before, after *fsm.State) {
	for f := range before.Locks("", "") {
		g := after.Fence(f.Resource)
		if g != nil && g.Lock != nil && g.Lock.LeaseID == f.Lock.LeaseID {
			continue
		}
		ended := after.ClockMs() >= f.Lock.DeadlineMs || isDisabled(after, f, f.Lock.Token)
		for event := range after.Events(before.Header().EventSeq) {
			code := event.Decision.Code
			ended = ended || event.Decision.Resource == f.Resource && (code == fsm.Released || code == fsm.Revoked)
		}
		if !ended {
			h.fatalf("the lease of %s ended at %d, before its deadline %d", f.Resource, after.ClockMs(), f.Lock.DeadlineMs)
		}
	}
}

// onceOnly: a request takes effect only once, and not after it was sealed. With a base that holds for
// ever, and otherwise as long as its record is kept.
func (w *witness) onceOnly(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
	note := func(scope string, r fsm.Request, revision uint64) {
		if known := w.appliedAt(scope, r.ID); known > after.Horizon() || r.HasBase && r.Base < known {
			h.fatalf("request %s on %s took effect or was sealed at revision %d, and again at %d", r.ID, scope, known, revision)
		}
		w.applied = append(w.applied, effect{scope, r.ID, revision})
	}
	own := d.Outcome == fsm.OutcomeApplied && e.c.Request.ID != "" && (d.Code == fsm.Sealed || d.Code == fsm.ReplayedCode(e.c.Op.Kind()))
	if own {
		note(fsm.Scope(e.c.Op), e.c.Request, d.Revision)
	}
	for f := range after.Locks("", "") {
		if l := f.Lock; l.Token > before.Token() && (!own || l.Revision != d.Revision) { // a waiter got it
			scope := f.Resource
			for choice := range after.SlotChoices() {
				if choice.Granted == f.Resource {
					scope = choice.Resource
				}
			}
			note(scope, fsm.Request{ID: l.RequestID}, w.tokens[l.Token].from) // l.Revision may be that of its key
		}
	}
}

// appliedAt returns the revision at which a request last took effect or was sealed, or 0.
func (w *witness) appliedAt(scope, id string) uint64 {
	for _, e := range slices.Backward(w.applied) {
		if e.scope == scope && e.id == id {
			return e.revision
		}
	}
	return 0
}

// survives: a node can write the state to a snapshot and start from it, and a backup of the state
// can be restored over it.
func survives(h *history, s *fsm.State) {
	h.same("state after a snapshot", contentsOf(reread(h.t, s)), contentsOf(s))
	if s.Revision() > fsm.MaxNumber/2 {
		return // there are no numbers left to continue with
	}
	if c := s.Counts(); c.Bytes+c.RequestBytes > s.ImageLimit() {
		h.fatalf("the store holds %d bytes and restores at most %d", c.Bytes+c.RequestBytes, s.ImageLimit())
	}
	if _, d := restoring(s, s, "restore", 0); d.Code != fsm.Restored {
		h.fatalf("a backup of this state is refused: %+v", d)
	}
}

// TestNothingStays: nobody has to clean up. A day after every key was deleted and every lock has
// ended, the store is as small as when it was empty.
func TestNothingStays(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		var last *fsm.State
		var at fsm.Position
		run(t, scripts().Draw(t, "history"), func(_ *history, e entry, _, after *fsm.State, _ fsm.Decision) {
			last, at = after, e.at
		})
		if last == nil || last.Revision() > fsm.MaxNumber/2 {
			return
		}
		b := last.Begin()
		clock := last.ClockMs()
		do := func(id string, op fsm.Op) fsm.Decision {
			at.Index++
			c := byRoot(id, op)
			c.Stamp = fsm.Stamp{Term: at.Term, ClockMs: clock}
			return b.Apply(at, c)
		}
		settings := last.Settings()
		settings.MaxSize = 1 << 20 // some histories fill the store; it must be possible to lock it
		do("", &fsm.Configure{Settings: settings})
		clock += fsm.MaxWaitMs // all leases and waits are over
		do("", &fsm.Tick{})
		for _, key := range append([]string{drawnReport, drawnRecord, otherDrawnRecord}, keys...) {
			g := do("lock "+key, &fsm.Acquire{Resource: key, Holder: "cleaner", LeaseID: key, TTLMs: fsm.MinTTLMs})
			if d := do("delete "+key, &fsm.Delete{Key: key, Token: g.Token}); d.Code != fsm.Deleted && d.Code != fsm.KeyNotFound {
				t.Fatalf("delete %s: %+v", key, d)
			}
		}
		for range 3 {
			clock += fsm.TokenLifeMs
			do("", &fsm.Tick{})
		}
		s := b.State()
		left := s.Counts()
		marks := int64(0)
		for resource := range s.Required("", "") {
			marks += fsm.RequiredSize(resource)
		}
		if left.Keys+left.Tombstones+left.Fences+left.Locks+left.Waiters+left.Requests+left.Lifetimes != 0 || left.Bytes != marks || left.RequestBytes != 0 {
			t.Fatalf("left after everything was over: %+v", left)
		}
		if next, some := s.NextCleanup(); some {
			t.Fatalf("an empty store wants to be cleaned up at %d", next)
		}
	})
}
