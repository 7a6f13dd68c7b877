package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// A follower checks a write and forwards it to the leader as an encoded command. It does not
// forward the HTTP request, so the leader has no HTTP to parse or to answer.
//
//	call:    | patience, ms | command without a stamp |
//	answer:  | 0 | decision |   or   | 1 | reason | unknown | retry after, ms |
const (
	replyDecision byte = 0
	replyError    byte = 1

	maxPatience = time.Minute // for which the leader works on a forwarded command
	maxReason   = 64          // bytes

	// filesLostMark stands for ErrFilesLost, in the place of the retry time of a NotReady. A reply has no field
	// for the cause, and a follower takes one with a further field for an unknown outcome.
	filesLostMark = 999
)

// startForward is start on a follower. If the command certainly never reached the leader, the
// *Error says no_leader.
func (p *proposer) startForward(deadline time.Time, c *fsm.Command, done decided) lifetime.Call {
	if err := p.checkForward(c); err != nil {
		done(nil, err)
		return lifetime.Refused{}
	}
	if leader, known := p.members.OtherLeader(); known {
		if tenure, leads := p.succession.tenure(NameOf(leader.ID)); leads {
			return p.forwardTo(tenure, leader, deadline, c, done)
		}
	}
	done(nil, noLeader(p.members))
	return lifetime.Refused{}
}

func (p *proposer) checkForward(c *fsm.Command) error {
	if err := fsm.Validate(c); err != nil {
		return err
	}
	if mayWaitForLock(c) {
		// The leader must notice when the caller hangs up, so the caller has to connect to it.
		return noLeader(p.members)
	}
	return CheckLevel(c.Op, p.store.Head.Load().Level) // the leader may have an older build
}

func mayWaitForLock(c *fsm.Command) bool {
	op, ok := c.Op.(*fsm.Acquire)
	return ok && op.WaitMs > 0
}

func (p *proposer) forwardTo(tenure context.Context, leader raftfix.Server, deadline time.Time, c *fsm.Command, done decided) lifetime.Call {
	patience := maxPatience
	if !deadline.IsZero() {
		patience = max(time.Until(deadline), 0)
	}
	f := &forwarded{tenure: tenure}
	f.pending = p.peers.Start(leader, roster.MethodPropose, encodeForwarded(c, patience), func(reply []byte, err error) {
		p.life.Calls.Finish(&f.Deadline)
		done(f.outcome(reply, err))
	})
	p.life.Calls.Add(&f.Deadline, f, deadline)
	f.withdrawIfReplaced()
	return f
}

// forwarded is a command that waits for the leader's answer.
type forwarded struct {
	lifetime.Deadline
	tenure    context.Context // of that leader
	pending   transport.Pending
	withdrawn atomic.Bool
}

// Withdraw implements Call.
func (f *forwarded) Withdraw(reason error) {
	f.withdrawn.Store(true)
	f.pending.Abandon(cmp.Or(reason, context.Canceled))
}

func (f *forwarded) withdrawIfReplaced() {
	if f.tenure.Err() != nil {
		f.Withdraw(errReplaced)
	}
}

func (f *forwarded) outcome(reply []byte, err error) (*fsm.Decision, error) {
	_, notSent := errors.AsType[*transport.NotSentError](err)
	switch {
	case errors.Is(err, transport.ErrBusy):
		return nil, &Error{Reason: Overloaded, RetryAfter: time.Second, Err: err}
	case notSent:
		return nil, &Error{Reason: NoLeader, RetryAfter: time.Second, Err: err}
	case err != nil && f.withdrawn.Load():
		return nil, &Error{Reason: TimedOut, Unknown: true, Err: err}
	case err != nil:
		return nil, &Error{Reason: Lost, Unknown: true, Err: err}
	}
	return decodeReply(reply)
}

// serveForwarded commits a command that another node has checked. If this node does not lead,
// it refuses: a command is forwarded only once.
func (p *proposer) serveForwarded(payload []byte, answer transport.Answer) {
	done := func(d *fsm.Decision, err error) { answer(encodeReply(d, err)) }
	c, entry, patience, err := decodeForwarded(payload)
	if err != nil {
		answer(nil, err)
		return
	}
	switch c.Op.Kind().Forwarding() {
	case fsm.Forwarded:
	case fsm.ForwardedIfMayRestore:
		if refusal, err := p.checkUploader(&c.Request); refusal != nil || err != nil {
			done(refusal, err)
			return
		}
	default:
		answer(nil, fmt.Errorf("only the leader itself may propose a %s", c.Op.Kind()))
		return
	}
	if err := p.checkCommit(c); err != nil {
		done(nil, err)
		return
	}
	if p.needsTurn(c) {
		go p.serveInTurn(min(patience, maxPatience), c, done)
		return
	}
	p.enqueue(time.Now().Add(min(patience, maxPatience)), c.Op, entry, done)
}

func encodeForwarded(c *fsm.Command, patience time.Duration) []byte {
	entry := fsm.Encode(c)
	head := codec.Encoder{Bytes: make([]byte, 0, 16)}
	head.Int(patience.Milliseconds())
	head.Uint(uint64(len(entry)))
	return slices.Insert(entry, 0, head.Bytes...) // entry usually has the capacity
}

// decodeForwarded also returns the log entry of the command, which is a part of payload.
func decodeForwarded(payload []byte) (c *fsm.Command, entry []byte, patience time.Duration, err error) {
	d := codec.NewDecoder(payload)
	patience = time.Duration(d.Int()) * time.Millisecond
	entry = d.View(transport.MaxPayload)
	if err = d.Close(); err == nil {
		c, err = fsm.Decode(entry)
	}
	return c, entry, patience, err
}

// checkUploader refuses a forwarded part of an image unless its caller may restore.
func (p *proposer) checkUploader(r *fsm.Request) (*fsm.Decision, error) {
	if !p.members.Leads() { // only the leader is sure to know all credentials
		return nil, noLeader(p.members)
	}
	who := fsm.Who{Principal: r.Author, Credential: r.Credential, Issued: r.Issued, At: p.wall().UnixMilli()}
	code := p.store.Head.Load().Access.CheckAccess(who, fsm.Need{Right: fsm.RightRestore})
	if code == "" {
		return nil, nil
	}
	return &fsm.Decision{Op: fsm.KindStage, Outcome: fsm.OutcomeRefused, Code: code, Right: fsm.RightRestore}, nil
}

// encodeReply encodes an answer for decodeReply. An error that does not say whether the command
// was applied is returned as it is.
func encodeReply(decision *fsm.Decision, err error) ([]byte, error) {
	e := codec.Encoder{Bytes: make([]byte, 0, 256)}
	failed, known := errors.AsType[*Error](err)
	switch {
	case err == nil:
		e.Byte(replyDecision)
		fsm.EncodeDecision(&e, decision)
	case known:
		e.Byte(replyError)
		e.String(string(failed.Reason))
		e.Bool(failed.Unknown)
		if errors.Is(failed, ErrFilesLost) {
			e.Int(filesLostMark)
		} else {
			e.Int(failed.RetryAfter.Milliseconds())
		}
	default:
		return nil, err
	}
	return e.Bytes, nil
}

// decodeReply decodes the leader's answer. The outcome is unknown if the answer cannot be read,
// as if there had been none.
func decodeReply(reply []byte) (*fsm.Decision, error) {
	d := codec.NewDecoder(reply)
	var decision *fsm.Decision
	failed := &Error{}
	switch tag := d.Byte(); tag {
	case replyDecision:
		decision = fsm.DecodeDecision(d)
	case replyError:
		failed.Reason, failed.Unknown = Reason(d.String(maxReason)), d.Bool()
		if ms := d.Int(); ms == filesLostMark && failed.Reason == NotReady {
			failed.RetryAfter, failed.Err = time.Second, ErrFilesLost
		} else {
			failed.RetryAfter = time.Duration(ms) * time.Millisecond
		}
	default:
		d.Fail(fmt.Errorf("response of kind %d", tag))
	}
	if err := d.Close(); err != nil {
		return nil, &Error{Reason: Lost, Unknown: true, Err: err}
	}
	if decision == nil {
		return nil, failed
	}
	return decision, nil
}
