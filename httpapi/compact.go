package httpapi

import (
	"context"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/keys"
	"github.com/fencekv/fencekv/httpapi/internal/locks"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// This file is the shortcut for compact calls that succeed. It needs no goroutine, timer, header or
// JSON, and never words a refusal. A call that is not admitted, or that has to wait, continues in
// the code for HTTP.

// startCompact starts a call. It returns false if the call must begin again as an HTTP request.
// Then nothing was counted for it.
func (c *linkCall) startCompact(compact *link.Call) bool {
	h, own := c.conn.h, &c.call
	c.op, c.start = compact.Op, time.Now()
	*own = h.newCall(c.conn.compactRequest(c.op))
	own.Route, own.Traits, own.Arg, own.RequestID = own.URL.Path, h.links.routes[c.op].traits, compact.Key, compact.RequestID
	var err error
	if own.Needs, err = h.links.routes[c.op].needs(own); err != nil {
		return false
	}
	var op fsm.Op
	if c.op != link.Get {
		if op = c.operation(compact); op == nil || !call.IsReason(compact.Reason) {
			return false
		}
	}
	c.counted.Store(true)
	delay, err := h.access.Admit(own, h.access.RequireAtOnce)
	if !own.Ticket.Entered() {
		c.release()
		return false
	}
	if op != nil {
		c.command = fsm.NewCommand(own.NewRequest(compact.Base, compact.HasBase, compact.Reason), op)
	}
	if err == nil {
		err = own.Ticket.HoldBody(int64(len(compact.Value)))
	}
	switch {
	case err != nil:
		c.fail(err)
	case compact.Stale:
		c.state, c.ageMs = h.states.Stale()
		c.conn.addFinished(c)
	case c.op == link.Get:
		c.pending = h.node.StartRead(c.start.Add(call.ReadTimeout), c.setState)
	case delay > 0 || schema.Concerns(h.node, c.command.Op) || h.answers.Writes.Concerns(op):
		c.proposeAfter(delay)
	default:
		c.pending = h.node.StartPropose(c.start.Add(call.ProposeTimeout), c.command, c.setDecision)
	}
	return true
}

// operation returns what compact asks for. It returns nil for anything unusual.
func (c *linkCall) operation(compact *link.Call) (op fsm.Op) {
	_, err := wire.ParseRequestID(wire.FormatRequestID(compact.RequestID))
	identified := err == nil || compact.RequestID == "" && compact.Sequence != 0
	if !identified || compact.HasToken && compact.Token == 0 || !utf8.ValidString(compact.Holder) || !utf8.ValidString(compact.LeaseID) {
		return nil
	}
	condition := fsm.Condition{Exists: compact.If == link.IfExists, Absent: compact.If == link.IfAbsent}
	if compact.If == link.IfRevision {
		condition = call.IfRevision(compact.Revision)
	}
	switch c.op {
	case link.Put:
		if int64(len(compact.Value)) > c.conn.h.node.Settings().MaxValue {
			return nil
		}
		put := &fsm.Put{Key: compact.Key, Value: compact.Value, If: condition, Token: compact.Token, Sequence: compact.Sequence}
		put.ContentType, err = call.StoredType(compact.ContentType, compact.ContentType != "")
		op = put
	case link.Delete:
		return &fsm.Delete{Key: compact.Key, If: condition, Token: compact.Token, Sequence: compact.Sequence}
	case link.Acquire:
		body := compact.Acquire()
		op, err = c.conn.h.locks.Acquire(compact.Key, &body)
	case link.Renew:
		op, err = locks.Renew(compact.Key, &wire.Renew{LeaseID: compact.LeaseID})
	case link.Release:
		op, err = locks.Release(compact.Key, &wire.Release{LeaseID: compact.LeaseID})
	}
	if err != nil {
		return nil
	}
	return op
}

func (c *linkCall) setState(state *fsm.State, err error) {
	c.state, c.err = state, err
	c.conn.addFinished(c)
}

func (c *linkCall) setDecision(d *fsm.Decision, err error) {
	if c.decision = d; err != nil {
		c.err = problem.WithOutcome(err)
	}
	c.conn.addFinished(c)
}

// finishCompact returns the result of a call that the cluster has finished. If there is none, the
// call continues in the code for HTTP.
func (c *linkCall) finishCompact() (result link.Result, ok bool) {
	defer c.containPanic()
	switch {
	case c.err != nil:
		c.fail(c.err)
	case c.op == link.Get:
		ok = c.readResult(&result)
	default:
		ok = c.changeResult(&result)
	}
	if ok {
		c.conn.h.links.routes[c.op].duration.Observe(time.Since(c.start).Seconds())
		c.release()
	}
	return result, ok
}

func (c *linkCall) readResult(r *link.Result) bool {
	h, key := c.conn.h, c.call.Arg
	entry := c.state.Entry(key)
	if h.access.Check(&c.call, fsm.AccessOf(c.state)) != nil || entry == nil || entry.Now.Deleted || len(entry.Now.Data) > link.MaxValue {
		c.continueInHTTP(func(w http.ResponseWriter, own *call.Call) error {
			state, read, err := h.states.Describe(w, own, c.state, c.ageMs)
			if err != nil {
				return err
			}
			return keys.SendCurrent(w, own, key, state, read)
		})
		return false
	}
	v := entry.Now
	h.answers.Reads.AddValue(&c.call, key, v)
	*r = link.Result{
		Revision: c.state.Revision(), ValueRevision: v.Revision, Version: v.Version, Token: v.Token, ContentType: v.ContentType, Value: v.Data,
	}
	if r.MaxToken, _ = c.state.Enforced(key); c.ageMs != nil {
		r.AgeMs = *c.ageMs
	}
	return true
}

func (c *linkCall) changeResult(r *link.Result) bool {
	answers, d := c.conn.h.answers, c.decision
	switch {
	case d.Code == fsm.SchemaChanged: // the key got a schema after the call began
		c.proposeAfter(0)
		return false
	case d.Outcome != fsm.OutcomeApplied:
		decision := *d // SendDecision changes it
		c.continueInHTTP(func(w http.ResponseWriter, own *call.Call) error { return answers.SendDecision(w, own, &decision) })
		return false
	}
	answers.Audit.AddDecision(&c.call, d)
	*r = link.Result{
		Created: d.Created, Continuity: d.Continuity, Revision: d.Revision, Version: d.Version, Token: d.Token, MaxToken: d.MaxToken,
		ClockMs: d.ClockMs, WallMs: d.WallMs, TTLMs: d.TTLMs, RemainingMs: d.RemainingMs, Holder: d.Holder, LeaseID: d.LeaseID,
	}
	if c.op == link.Acquire {
		r.Fence = d.Mode.String()
	}
	return true
}

// proposeAfter continues a change that must wait for its principal's rate or for a schema, or that is audited.
func (c *linkCall) proposeAfter(delay time.Duration) {
	c.continueInHTTP(func(w http.ResponseWriter, own *call.Call) error {
		if err := admit.Sleep(own.Context(), delay); err != nil {
			return err
		}
		return c.conn.h.submitter.Propose(w, own, c.command)
	})
}

func (c *linkCall) fail(err error) {
	c.continueInHTTP(func(http.ResponseWriter, *call.Call) error { return err })
}

// continueInHTTP lets serve answer a call that is counted already.
func (c *linkCall) continueInHTTP(serve call.Handler) {
	c.respond(0, func(ctx context.Context, w *linkResponse) {
		defer c.release()
		answers, own := c.conn.h.answers, &c.call
		own.Request = own.WithContext(ctx)
		answers.SetCommonHeaders(w, own.Method)
		answers.EndCall(w, own, own.Method, c.start, serve(answers.Reads.Follow(w, own), own))
	})
}

func (c *linkCall) release() {
	if c.counted.Swap(false) {
		c.call.Release()
	}
}

// containPanic keeps a panic on the shortcut from ending the node or using up its places. It closes
// the link, because nobody knows whether the call will still be answered. Call it with defer.
func (c *linkCall) containPanic() {
	if p := recover(); p != nil {
		c.logPanic(p)
		c.conn.frames.Close()
		c.release()
		c.conn.remove(c)
	}
}
