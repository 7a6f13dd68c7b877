package fsm_test

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// check checks the promises that are about a place, however it was reached. It runs once for each form,
// so the form must contain all that it expects.
func (p *place) check(h *history) {
	p.w.tokensCount(h, p.at, p.s)
	p.w.marksStay(h, p.at, p.s)
}

// checkAccess checks the move that led to p. A worker that is disabled or has no credential is refused,
// and gets no lock that it waited for.
func (p *place) checkAccess(h *history, m move, before *fsm.State, d *fsm.Decision) {
	for _, w := range p.workers {
		asked := m.request.Author == w.name && d.Op != fsm.KindWithdraw // which the leader sends
		if asked && w.isShutOut() != (d.Code == fsm.Unauthenticated) {
			h.fatalf("%s gets %s (disabled: %t, no credential: %t)", w.name, d.Code, w.disabled, w.noCredential)
		}
		if !w.isShutOut() {
			continue
		}
		for token, t := range p.w.tokens {
			if token > before.Token() && t.holder == w.name {
				h.fatalf("%s is shut out and gets token %d", w.name, token)
			}
		}
	}
}

// probes returns short series of moves that the explorer makes and checks, but does not continue from.
func (p *place) probes() [][]move {
	return slices.Concat(p.wrongTokens(), p.lateCopies(), p.aroundDeadlines(), p.confirmations())
}

// refused returns a move that must be refused with one of the codes.
func refused(op fsm.Op, r fsm.Request, codes ...fsm.Code) move {
	return move{op: op, request: r, note: func(_ *place, d *fsm.Decision) {
		if d.Outcome != fsm.OutcomeRefused || !slices.Contains(codes, d.Code) {
			panic(fmt.Sprintf("the request %s gets %s %s, want one of %v", r.ID, d.Outcome, d.Code, codes))
		}
	}}
}

// wrongTokens writes with tokens that were never issued, are forgotten, or belong to somebody else.
func (p *place) wrongTokens() (all [][]move) {
	put := func(by, id string, token uint64, codes ...fsm.Code) {
		all = append(all, []move{refused(&fsm.Put{Key: theKey, Token: token}, p.requestOf(by, id, p.s.Revision()), codes...)})
	}
	for _, token := range slices.Compact([]uint64{p.w.last, p.w.newest[theKey].token, p.s.Token() + 1}) {
		if p.store.level >= fsm.Level3 && token <= p.s.Token() {
			continue // it may be that of a TTL, see ttlsShutOut
		}
		if token > 0 && p.w.tokens[token] == nil {
			put("root", "forged", token, fsm.TokenNotIssued, fsm.StaleOwner)
		}
	}
	for _, token := range p.goodTokens() {
		for _, w := range p.workers {
			if p.store.access && !w.isShutOut() && w.name != p.w.tokens[token].holder {
				put(w.name, "stolen", token, fsm.TokenNotYours)
			}
		}
	}
	return all
}

// goodTokens returns the tokens that must be able to write the key.
func (p *place) goodTokens() []uint64 {
	return slices.DeleteFunc(p.w.known(), func(token uint64) bool {
		t := p.w.tokens[token]
		disabled := slices.ContainsFunc(p.workers, func(w worker) bool { return w.name == t.holder && w.disabled })
		return disabled || !t.mayStillWork(p.clock) || token < p.w.newest[theKey].token
	})
}

// lateCopies sends an acquire after its seal, and the writes that the store has forgotten. These have
// good tokens, so that only their age can be the reason for the refusal.
func (p *place) lateCopies() [][]move {
	sealed := p.requestOf("root", "sealed", p.s.Revision())
	all := [][]move{{
		{op: &fsm.Seal{Scope: theKey}, request: sealed},
		refused(&fsm.Acquire{Resource: theKey, Holder: "root", LeaseID: "sealed", TTLMs: shortMs}, sealed, fsm.RequestSealed),
	}}
	for _, r := range p.requests {
		if r.op == nil || !p.isForgotten(&r) {
			continue
		}
		tokens := p.goodTokens()
		if !p.s.NeedsToken(theKey) {
			tokens = append(tokens, 0)
		}
		for _, token := range tokens {
			for _, op := range writesOf(r.id) { // the form does not say which it was
				all = append(all, []move{refused(withToken(op, token), p.requestOf("root", r.id, r.base), fsm.RequestExpired)})
			}
		}
	}
	return all
}

// aroundDeadlines lets time pass until a millisecond before each deadline, and until the deadline.
// Then it writes without a token, and the witness knows whether that may pass.
func (p *place) aroundDeadlines() (all [][]move) {
	for _, afterMs := range p.deadlines() {
		for _, early := range []int64{1, 0} {
			all = append(all, []move{{op: &fsm.Put{Key: theKey}, request: p.requestOf("root", "", 0), afterMs: afterMs - early}})
		}
	}
	return all
}

// confirmations lets the lock pass to a waiter with a key, who then renews the lease or asks again.
func (p *place) confirmations() (all [][]move) {
	for _, w := range p.workers {
		a := w.acquire
		if a == nil || a.Put == nil || p.s.Waiter(a.Resource, w.id) == nil {
			continue
		}
		for f := range p.s.Locks("", "") {
			free := move{op: &fsm.Release{Resource: f.Resource, LeaseID: f.Lock.LeaseID}, request: p.requestOf("root", "free", p.s.Revision())}
			renew := move{op: &fsm.Renew{Resource: a.Resource, LeaseID: a.LeaseID}, request: p.requestOf(w.name, "confirm", p.s.Revision())}
			all = append(all, []move{free, renew}, []move{free, p.resends(w)[0]})
		}
	}
	return all
}

// deadlines returns how long it is until each lease, TTL, token and fence ends, in order.
func (p *place) deadlines() (all []int64) {
	for _, t := range p.w.tokens {
		all = append(all, t.lifeLeft(p.clock))
	}
	for l := range p.s.Lifetimes() {
		all = append(all, l.DeadlineMs-p.clock)
	}
	for f := range p.s.Fences("", "") {
		all = append(all, f.KeptUntilMs-p.clock)
		if f.Lock != nil {
			all = append(all, f.Lock.DeadlineMs-p.clock)
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(afterMs int64) bool { return afterMs <= 0 })
}

// lifeLeft returns what is left of the day after the lease ended, or 0 if there is no such day.
func (t *issued) lifeLeft(clockMs int64) int64 {
	if t.endedMs == 0 {
		return 0
	}
	return max(0, t.endedMs+fsm.TokenLifeMs-clockMs)
}
