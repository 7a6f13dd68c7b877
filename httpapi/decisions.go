package httpapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxSince is only there to refuse nonsense.
const maxSince = 100_000 * time.Hour

// listDecisions returns a page of the evidence log, newest first unless order=asc.
func (h *Handler) listDecisions(w http.ResponseWriter, c *call) error {
	wanted, err := decisionFilter(c)
	if err != nil {
		return err
	}
	after, polls, afterErr := c.queryNumber("after")
	before, paged, beforeErr := c.queryNumber("before")
	limit, limitErr := c.queryLimit()
	if err := cmp.Or(afterErr, beforeErr, limitErr); err != nil {
		return err
	}
	order := c.query.Get("order")
	if c.query.Has("order") && order != "asc" && order != "desc" {
		return invalid("order", "must be asc or desc")
	}
	state, read, err := h.states.read(w, c)
	if err != nil {
		return err
	}
	page := wire.Decisions{Decisions: []wire.Decision{}, Newest: state.NewestEvent(), Read: read}
	addDeprecatedToDecisions(&page, state)
	// The page covers the numbers above after, up to and including top.
	top, kept := page.Newest, uint64(0)
	if paged {
		top = min(top, max(before, 1)-1)
	}
	list, request := jsonList{call: c}, c.query.Get("request")
	events := state.EventsDownFrom(top)
	if order == "asc" {
		events = state.Events(after)
	}
	for e := range events {
		if e.Seq <= after || e.Seq > top {
			break
		}
		if wanted(e.Decision) && (request == "" || showsRequest(e.Decision, request, state, c.who)) {
			if list.items == limit && order == "asc" {
				page.Next, top = e.Seq-1, e.Seq-1
				break
			}
			if list.items == limit {
				page.Next, after = e.Seq+1, e.Seq
				break
			}
			if err := list.add(decisionOf(e, state, c.who)); err != nil {
				return err
			}
		}
		kept++
	}
	if polls && top > after {
		page.Missed = top - after - kept
	}
	list.send(w, &page)
	return nil
}

// decisionFilter returns a function that reports whether the query asks for a decision.
func decisionFilter(c *call) (func(*fsm.Decision) bool, error) {
	resource, err := c.queryPrefix("resource")
	if err != nil {
		return nil, err
	}
	since, err := c.queryDuration("since", maxSince)
	if err != nil {
		return nil, err
	}
	outcome := wire.Outcome(c.query.Get("outcome"))
	if outcome != "" && outcome != wire.Applied && outcome != wire.Refused {
		return nil, invalid("outcome", "must be applied or refused")
	}
	const maxCodes = 64
	codes := strings.FieldsFunc(c.query.Get("code"), func(r rune) bool { return r == ',' })
	if len(codes) > maxCodes {
		return nil, invalid("code", "must have at most %d codes", maxCodes)
	}
	earliest := time.Now().Add(-since).UnixMilli()
	return func(d *fsm.Decision) bool {
		return (len(codes) == 0 || slices.Contains(codes, string(d.Code))) &&
			(outcome == "" || (outcome == wire.Refused) == (d.Outcome == fsm.OutcomeRefused)) &&
			(resource == "" || isAbout(d, resource)) &&
			(since == 0 || d.WallMs >= earliest)
	}, nil
}

// showsRequest reports whether d has this request ID, and who may see that. Otherwise callers could
// guess the IDs that decisionOf hides.
func showsRequest(d *fsm.Decision, id string, state *fsm.State, who fsm.Who) bool {
	return d.RequestID == id && state.Allows(who, fsm.RightRead, d.Resource)
}

// isAbout reports whether d is about resource or something under it.
func isAbout(d *fsm.Decision, resource string) bool {
	return fsm.Covers(resource, d.Resource) || fsm.Covers(resource, d.Key)
}

// decisionOf returns what who may see of e. A decision about one of their keys can come from a request
// with a larger resource, or from a transaction with any resource. Its ID and reason are only for those
// who may read that resource, and so is the name of a transaction's resource.
func decisionOf(e *fsm.Event, state *fsm.State, who fsm.Who) wire.Decision {
	outcome := wire.Applied
	if e.Decision.Outcome == fsm.OutcomeRefused {
		outcome = wire.Refused
	}
	d := *e.Decision
	hideForeign(&d, state, who)
	if !state.Allows(who, fsm.RightRead, d.Resource) {
		d.Reason, d.RequestID = "", ""
		if d.Op == fsm.KindTxn {
			d.Resource = d.Key
		}
	}
	facts := factsOf(&d)
	facts.FailedOp = nil // it would tell how many other keys the transaction had, and Key is enough
	if hasForeignKey(&d, state, who) {
		facts = wire.Facts{Resource: facts.Resource, RequestID: facts.RequestID, Revision: facts.Revision, ClockMs: facts.ClockMs, At: facts.At}
	}
	shown := wire.Decision{
		Seq: e.Seq, Index: e.Index, Op: d.Op.String(), Code: wire.Code(d.Code),
		Outcome: outcome, Author: authorOf(&d), Reason: d.Reason, Names: d.Names, Facts: facts,
	}
	if d.Resource == fsm.AccessScope && !state.Allows(who, fsm.RightAccess, "") {
		shown.Author, shown.Reason, shown.Names = "", "", nil // as GET /v1/access would refuse to list them
	}
	return shown
}

// hasForeignKey reports whether d refuses a transaction because of a key that who may not read. The
// keys of a transaction don't have to be under its resource.
func hasForeignKey(d *fsm.Decision, state *fsm.State, who fsm.Who) bool {
	return d.Op == fsm.KindTxn && d.Key != "" && !state.Allows(who, fsm.RightRead, d.Key)
}

// hideForeign removes the name of the resource to which a refused token belongs, unless the caller may
// know it. Otherwise callers could find out the names of all locks by trying one token after the other.
func hideForeign(d *fsm.Decision, state *fsm.State, who fsm.Who) {
	if d.IssuedFor != "" && !state.Allows(who, fsm.RightRead|fsm.RightLock, d.IssuedFor) {
		d.IssuedFor = ""
	}
}

// authorOf returns who sent the request that caused d. It returns "" if time caused it,
// somebody else's release, or the cluster itself.
func authorOf(d *fsm.Decision) string {
	switch d.Code {
	case fsm.Expired, fsm.WaitOver, fsm.Withdrawn, fsm.Granted, fsm.Recorded:
		return d.Author
	}
	return authorName(d.Author)
}

// authorName returns the name for the author of a request, which is empty if the request had
// no credential.
func authorName(author string) string { return cmp.Or(author, wire.Anonymous) }

// factsOf returns the facts behind a decision, for a problem or the evidence log. They never
// include the lease ID, because whoever knows it can release the lock.
func factsOf(d *fsm.Decision) wire.Facts {
	f := wire.Facts{
		Resource: d.Resource, Token: d.Token, MaxToken: d.MaxToken,
		EnforcedBy: enforcement(d.EnforcedBy), Issued: d.Issued, IssuedFor: d.IssuedFor,
		RequestID: d.RequestID,
		Holder:    d.Holder, TTLMs: d.TTLMs, RemainingMs: d.RemainingMs, Ahead: d.Ahead, Continuity: d.Continuity,
		Expected: d.Expected, Horizon: d.Horizon, Limit: d.Limit, Bound: d.Bound,
		Restored: restoration(d.Restored),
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
		f.Current = &d.Current
	}
	if d.Op == fsm.KindTxn && d.Outcome == fsm.OutcomeRefused && d.Key != "" && !strings.HasSuffix(d.Key, "/") {
		f.FailedOp = &d.FailedOp
	}
	return f
}

func enforcement(e *fsm.Enforcement) *wire.Enforcement {
	if e == nil {
		return nil
	}
	return &wire.Enforcement{
		Resource: e.Resource, Holder: e.Holder, Token: e.Token, At: wire.FormatTime(e.WallMs),
		Revision: e.Revision, Cause: e.Cause.String(),
	}
}
