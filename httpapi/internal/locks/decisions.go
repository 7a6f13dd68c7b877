package locks

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ListDecisions returns a page of the evidence log, newest first unless order=asc.
func (h *Handlers) ListDecisions(w http.ResponseWriter, c *call.Call) error {
	wanted, err := decisionFilter(c, h.Now())
	if err != nil {
		return err
	}
	after, polls, afterErr := c.QueryNumber("after")
	before, paged, beforeErr := c.QueryNumber("before")
	limit, limitErr := c.QueryLimit()
	if err := cmp.Or(afterErr, beforeErr, limitErr); err != nil {
		return err
	}
	order := c.Query.Get("order")
	if c.Query.Has("order") && order != "asc" && order != "desc" {
		return problem.Invalid("order", "must be asc or desc")
	}
	state, read, err := h.States.Read(w, c)
	if err != nil {
		return err
	}
	page := wire.Decisions{Decisions: []wire.Decision{}, Newest: state.NewestEvent(), Read: read}
	// The page covers the numbers above after, up to and including top.
	top, kept := page.Newest, uint64(0)
	if paged {
		top = min(top, max(before, 1)-1)
	}
	list, request := call.JsonList{Call: c}, c.Query.Get("request")
	events := state.EventsDownFrom(top)
	if order == "asc" {
		events = state.Events(after)
	}
	for e := range events {
		if e.Seq <= after || e.Seq > top {
			break
		}
		if wanted(e.Decision) && (request == "" || showsRequest(e.Decision, request, state, c.Who)) {
			if list.Items == limit && order == "asc" {
				page.Next, top = e.Seq-1, e.Seq-1
				break
			}
			if list.Items == limit {
				page.Next, after = e.Seq+1, e.Seq
				break
			}
			if err := list.Add(decisionOf(e, state, c.Who)); err != nil {
				return err
			}
		}
		kept++
	}
	if polls && top > after {
		page.Missed = top - after - kept
	}
	list.Send(w, &page)
	return nil
}

// decisionFilter returns a function that reports whether the query asks for a decision.
func decisionFilter(c *call.Call, now time.Time) (func(*fsm.Decision) bool, error) {
	resource, err := c.QueryPrefix("resource")
	if err != nil {
		return nil, err
	}
	since, err := c.QueryDuration("since", call.MaxSince)
	if err != nil {
		return nil, err
	}
	outcome := wire.Outcome(c.Query.Get("outcome"))
	if outcome != "" && outcome != wire.Applied && outcome != wire.Refused {
		return nil, problem.Invalid("outcome", "must be applied or refused")
	}
	onlyLate, err := c.QueryFlag("late")
	if err != nil {
		return nil, err
	}
	const maxCodes = 64
	codes := strings.FieldsFunc(c.Query.Get("code"), func(r rune) bool { return r == ',' })
	if len(codes) > maxCodes {
		return nil, problem.Invalid("code", "must have at most %d codes", maxCodes)
	}
	earliest := now.Add(-since).UnixMilli()
	return func(d *fsm.Decision) bool {
		return (len(codes) == 0 || slices.Contains(codes, string(d.Code))) &&
			(outcome == "" || (outcome == wire.Refused) == (d.Outcome == fsm.OutcomeRefused)) &&
			(!onlyLate || view.IsLateWrite(d)) &&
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
	view.HideForeign(&d, state, who)
	if !state.Allows(who, fsm.RightRead, d.Resource) {
		d.Reason, d.RequestID = "", ""
		if d.Op == fsm.KindTxn {
			d.Resource = d.Key
		}
	}
	facts := view.Facts(&d)
	facts.FailedOp = nil // it would tell how many other keys the transaction had, and Key is enough
	if hasForeignKey(&d, state, who) {
		facts = wire.Facts{Resource: facts.Resource, RequestID: facts.RequestID, Revision: facts.Revision, ClockMs: facts.ClockMs, At: facts.At}
	}
	shown := wire.Decision{
		Seq: e.Seq, Index: e.Index, Op: d.Op.String(), Code: wire.Code(d.Code), Write: d.Op.Writes(), Late: view.IsLateWrite(&d),
		Outcome: outcome, Author: authorOf(&d), Person: view.PersonOf(d.Person), Reason: d.Reason, Names: d.Names, Facts: facts,
	}
	if d.Resource == fsm.AccessScope && !state.Allows(who, fsm.RightAccess|fsm.RightAudit, "") {
		shown.Author, shown.Reason, shown.Names = "", "", nil // as GET /v1/access would refuse to list them
		shown.Person = wire.Person{}
	}
	return shown
}

// hasForeignKey reports whether d refuses a transaction because of a key that who may not read. The
// keys of a transaction don't have to be under its resource.
func hasForeignKey(d *fsm.Decision, state *fsm.State, who fsm.Who) bool {
	return d.Op == fsm.KindTxn && d.Key != "" && !state.Allows(who, fsm.RightRead, d.Key)
}

// authorOf returns who sent the request that caused d. It returns "" if time caused it,
// somebody else's release, or the cluster itself.
func authorOf(d *fsm.Decision) string {
	switch d.Code {
	case fsm.Expired, fsm.WaitOver, fsm.Withdrawn, fsm.Granted, fsm.Recorded:
		return d.Author
	}
	return view.AuthorName(d.Author)
}
