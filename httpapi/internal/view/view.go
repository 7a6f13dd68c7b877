// Package view turns the records of the store into the types of package wire.
package view

import (
	"cmp"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// HideForeign removes the name of the resource to which a refused token belongs, unless the caller may
// know it. Otherwise callers could find out the names of all locks by trying one token after the other.
func HideForeign(d *fsm.Decision, state *fsm.State, who fsm.Who) {
	if d.IssuedFor != "" && !state.Allows(who, fsm.RightRead|fsm.RightLock, d.IssuedFor) {
		d.IssuedFor = ""
	}
}

// AuthorName returns the name for the author of a request, which is empty if the request had
// no credential.
func AuthorName(author string) string { return cmp.Or(author, wire.Anonymous) }

// Facts returns the facts behind a decision, for a problem or the evidence log. They never
// include the lease ID, because whoever knows it can release the lock.
func Facts(d *fsm.Decision) wire.Facts {
	f := wire.Facts{
		Resource: d.Resource, Token: d.Token, MaxToken: d.MaxToken,
		EnforcedBy: Enforcement(d.EnforcedBy), Issued: d.Issued, IssuedFor: d.IssuedFor,
		RequestID: d.RequestID,
		Holder:    d.Holder, TTLMs: d.TTLMs, RemainingMs: d.RemainingMs, Ahead: d.Ahead, Continuity: d.Continuity,
		Expected: d.Expected, Horizon: d.Horizon, Limit: d.Limit, Bound: d.Bound,
		Restored: Restoration(d.Restored),
		Version:  d.Version, Revision: d.Revision, ClockMs: d.ClockMs, At: wire.FormatTime(d.WallMs),
	}
	if d.Key != d.Resource {
		f.Key = d.Key
	}
	if d.TTLMs != 0 {
		f.Fence = d.Mode.String()
	}
	if d.Applied != nil {
		f.Applied = &wire.AppliedAt{Revision: d.Applied.Revision, Version: d.Applied.Version, Token: d.Applied.Token}
	}
	if d.Code == fsm.RevisionMismatch {
		f.Current = new(d.Current)
	}
	if d.Op == fsm.KindTxn && d.Outcome == fsm.OutcomeRefused && d.Key != "" && !strings.HasSuffix(d.Key, "/") {
		f.FailedOp = new(d.FailedOp)
	}
	return f
}

// Enforcement says why older tokens are refused. It is nil if e is.
func Enforcement(e *fsm.Enforcement) *wire.Enforcement {
	if e == nil {
		return nil
	}
	return &wire.Enforcement{
		Resource: e.Resource, Holder: e.Holder, Token: e.Token, At: wire.FormatTime(e.WallMs),
		Revision: e.Revision, Cause: e.Cause.String(),
	}
}

// Restoration says what a restore has changed. It is nil if r is.
func Restoration(r *fsm.Restoration) *wire.Restoration {
	if r == nil {
		return nil
	}
	w := wire.Restoration(*r)
	return &w
}

// Meta describes a value without its bytes.
func Meta(v *fsm.Value) wire.ValueMeta {
	return wire.ValueMeta{
		Revision: v.Revision, Version: v.Version, Deleted: v.Deleted, Leased: v.Leased, Expired: v.Origin == fsm.OriginExpiry,
		ContentType: v.ContentType, Kind: v.Kind, Size: len(v.Data),
		Token: v.Token, Holder: v.Holder, RequestID: v.RequestID,
		Author: AuthorName(v.Author), Person: PersonOf(v.Person), Reason: v.Reason, At: wire.FormatTime(v.WallMs),
	}
}

// PersonOf returns a person on record, or the zero value for none.
func PersonOf(p fsm.PersonRef) wire.Person { return wire.Person{ID: p.ID(), Name: p.Name()} }

// Fate turns the recorded decision on a request into an answer for who.
func Fate(d *fsm.Decision, state *fsm.State, who fsm.Who, read wire.Read) *wire.Fate {
	fate := &wire.Fate{
		Scope: d.Resource, RequestID: d.RequestID, State: wire.RequestApplied, Op: d.Op.String(),
		Revision: d.Revision, Version: d.Version, Created: d.Created, Token: d.Token, Holder: d.Holder, Read: read,
	}
	switch d.Code {
	case fsm.Sealed:
		if fate.State = wire.RequestSealed; d.Horizon != 0 {
			fate.State = wire.RequestUnknown
		}
	case fsm.RevisionMismatch, fsm.KeyNotFound:
		fate.State, fate.Code = wire.RequestRefused, wire.Code(d.Code)
		// The keys of a transaction don't have to be under its resource.
		if d.Key == d.Resource || state.Allows(who, fsm.RightRead, d.Key) {
			fate.Key, fate.Current = d.Key, new(d.Current)
		}
	}
	return fate
}

// RemainingMs returns the time until a deadline. That may have passed while many leases end.
func RemainingMs(state *fsm.State, deadlineMs int64) int64 { return max(0, deadlineMs-state.ClockMs()) }
