package format1

import (
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// convert fits the records to today's rules. No token that the old store refused may pass afterwards.
func (s *Store) convert() {
	s.convertRequests()
	s.convertPoints()
	s.convertAbsents()
	s.convertForeignTokens()
	s.startLifetimes()
	s.hideAcquires()
}

// pointsPrefix begins the keys in which format 1 keeps the reports of enforcement points:
// _points/RESOURCE/POINT, with the resource escaped as one segment.
const pointsPrefix = "_points/"

// convertPoints moves the reports of enforcement points into the fences of their resources. A
// report stays a key if today's store would refuse it.
func (s *Store) convertPoints() {
	var keys []string
	for key := range s.entries {
		if strings.HasPrefix(key, pointsPrefix) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys) // and so are the points of each resource
	for _, key := range keys {
		v := s.entries[key].Now
		report := parseReport(key, v.Token)
		if report == nil || v.Deleted || len(v.Data) > 0 {
			continue
		}
		f := s.fences[report.Resource]
		if f == nil || v.Token > f.Issued || len(f.Points) == fsm.MaxPoints {
			continue
		}
		f.Points = append(f.Points, fsm.Point{Name: report.Point, Token: v.Token, Revision: v.Revision, WallMs: v.WallMs})
		delete(s.entries, key)
		if own := s.fences[key]; own != nil && own.foreign {
			delete(s.fences, key)
		}
	}
}

// parseReport returns the report that a write to key stands for, or nil.
func parseReport(key string, token uint64) *fsm.Report {
	rest, found := strings.CutPrefix(key, pointsPrefix)
	escaped, point, _ := strings.Cut(rest, "/")
	resource, err := url.PathUnescape(escaped)
	if !found || err != nil || url.PathEscape(resource) != escaped {
		return nil
	}
	report := &fsm.Report{Resource: resource, Point: point, Token: token}
	if fsm.Validate(fsm.NewCommand(fsm.Request{ID: "report"}, report)) != nil {
		return nil
	}
	return report
}

// convertAbsents makes each purged prefix a required resource, with a fence that enforces its floor.
// Without the fence, an expired token of a prefix could write a key whose newer token was purged.
// The floor is never above the token of a lock that is held.
func (s *Store) convertAbsents() {
	for _, a := range s.absents {
		f := s.fences[a.prefix]
		if f == nil {
			f = &fence{Fence: fsm.Fence{Resource: a.prefix}}
			s.fences[a.prefix] = f
		}
		f.required = true
		if a.floor > f.MaxToken {
			f.MaxToken, f.Enforced = a.floor, a.by
			f.Tokens = slices.DeleteFunc(f.Tokens, func(t fsm.IssuedToken) bool { return t.Token < a.floor })
		}
	}
}

// maxForeignToken is the highest token of another issuer above which the store continues. A higher
// one would use up the numbers of all other resources. The release had the same limit.
const maxForeignToken = 900_000_000_000_000

// convertForeignTokens ends all tokens of other issuers. Their keys stay fenced, and the store's
// next token is above them. So it is not stale there, nor anywhere else that has seen them.
func (s *Store) convertForeignTokens() {
	h := &s.Header
	continueAbove := func(token uint64) {
		if token <= maxForeignToken {
			h.Token = max(h.Token, token)
		}
	}
	next := h.Token + 1 // a revoke enforces it before it is issued
	for _, f := range s.fences {
		if f.foreign {
			s.Foreign = append(s.Foreign, f.Resource)
		}
		if f.foreign || f.MaxToken > next {
			continueAbove(f.MaxToken)
		}
		// An acquire that adopted a foreign token listed it without a holder. The store may
		// have issued the same number for another resource.
		f.Tokens = slices.DeleteFunc(f.Tokens, func(t fsm.IssuedToken) bool { return t.Holder == "" })
	}
	slices.Sort(s.Foreign)
	for v := range s.values {
		continueAbove(v.Token)
	}
	for v := range s.values {
		if v.Token > h.Token {
			v.Token = 0
		}
	}
	for _, f := range s.fences {
		f.MaxToken = min(f.MaxToken, h.Token+1)
	}
}

// values yields the current and earlier values of all keys.
func (s *Store) values(yield func(*fsm.Value) bool) {
	for _, e := range s.entries {
		if !yield(e.Now) || slices.ContainsFunc(e.Earlier, func(v *fsm.Value) bool { return !yield(v) }) {
			return
		}
	}
}

// startLifetimes starts the time for which deleted keys, fences and the tokens of ended leases are
// kept. Format 1 kept them for ever. No fence is forgotten before all of those tokens have ended.
func (s *Store) startLifetimes() {
	now := s.Header.ClockMs
	for _, e := range s.entries {
		if e.Now.Deleted {
			e.DeletedMs = now
		}
	}
	for _, f := range s.fences {
		f.KeptUntilMs = now + fsm.TokenLifeMs
		for i, t := range f.Tokens {
			if f.Lock == nil || t.Token != f.Lock.Token {
				f.Tokens[i].EndMs = f.KeptUntilMs
			}
		}
	}
}

// hideAcquires removes the request IDs of acquires from the evidence log. Whoever sends an acquire
// again gets its lease.
func (s *Store) hideAcquires() {
	for _, e := range s.events {
		d := e.Decision
		f := s.fences[d.Resource]
		holds := f != nil && f.Lock != nil && f.Lock.RequestID == d.RequestID
		if holds || d.Op == fsm.KindAcquire || d.Op == fsm.KindWithdraw {
			d.RequestID, d.Fingerprint = "", [32]byte{}
		}
	}
}
