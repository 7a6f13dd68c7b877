package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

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
)

// startForward is start on a follower.
func (p *proposer) startForward(deadline time.Time, c *fsm.Command, done decided) Call {
	err := fsm.Validate(c)
	if err == nil {
		err = p.members.checkBuilds(c.Op, p.store.head.Load())
	}
	if err != nil {
		done(nil, err)
		return refused{}
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		if d, err := p.forward(ctx, time.Until(deadline), c); err != nil {
			done(nil, err)
		} else {
			done(&d, nil)
		}
	}()
	return forwarded(cancel)
}

type forwarded func(error)

// Withdraw implements Call.
func (f forwarded) Withdraw(reason error) { f(reason) }

// forward sends a command to the leader and returns what was decided there. If the command
// certainly never arrived, the *Error says no_leader.
func (p *proposer) forward(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error) {
	if op, ok := c.Op.(*fsm.Acquire); ok && op.WaitMs > 0 {
		// The leader must notice when the caller hangs up, so the caller has to connect to it.
		return fsm.Decision{}, p.members.noLeader()
	}
	leader, known := p.members.otherLeader()
	if !known {
		return fsm.Decision{}, p.members.noLeader()
	}
	ctx, cancel := p.succession.whileLeads(ctx, NameOf(leader.ID))
	defer cancel()
	return p.forwardTo(ctx, patience, leader, c)
}

func (p *proposer) forwardTo(ctx context.Context, patience time.Duration, leader raft.Server, c *fsm.Command) (fsm.Decision, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	command := fsm.Encode(c)
	e := codec.Encoder{Bytes: make([]byte, 0, 16+len(command))}
	e.Int(patience.Milliseconds())
	e.Blob(command)
	reply, err := p.peers.call(ctx, leader, methodPropose, e.Bytes)
	var notSent *transport.NotSentError
	switch {
	case errors.Is(err, transport.ErrBusy):
		return fsm.Decision{}, &Error{Reason: Overloaded, RetryAfter: time.Second, Err: err}
	case errors.As(err, &notSent):
		return fsm.Decision{}, &Error{Reason: NoLeader, RetryAfter: time.Second, Err: err}
	case err != nil && ctx.Err() != nil:
		return fsm.Decision{}, &Error{Reason: TimedOut, Unknown: true, Err: err}
	case err != nil:
		return fsm.Decision{}, &Error{Reason: Lost, Unknown: true, Err: err}
	}
	return decodeReply(reply)
}

// serveForwarded commits a command that another node has checked. If this node does not lead,
// it refuses: a command is forwarded only once.
func (p *proposer) serveForwarded(ctx context.Context, payload []byte) ([]byte, error) {
	d := codec.NewDecoder(payload)
	patience := time.Duration(d.Int()) * time.Millisecond
	entry := d.Blob(transport.MaxPayload)
	if err := d.Close(); err != nil {
		return nil, err
	}
	c, err := fsm.Decode(entry)
	if err != nil {
		return nil, err
	}
	switch c.Op.(type) {
	case *fsm.Stage:
		if refusal, err := p.checkUploader(&c.Request); refusal != nil || err != nil {
			return encodeReply(refusal, err)
		}
	case *fsm.Unstage: // must work after the uploader has lost the right
	default:
		if fsm.Needs(c.Op) == nil {
			return nil, fmt.Errorf("only the leader itself may propose a %s", c.Op.Kind())
		}
	}
	decision, err := p.commit(ctx, min(patience, maxPatience), c)
	return encodeReply(&decision, err)
}

// checkUploader refuses a forwarded part of an image unless its caller may restore.
func (p *proposer) checkUploader(r *fsm.Request) (*fsm.Decision, error) {
	if !p.members.leads() { // only the leader is sure to know all credentials
		return nil, p.members.noLeader()
	}
	who := fsm.Who{Principal: r.Author, Credential: r.Credential, Issued: r.Issued, At: p.wall().UnixMilli()}
	code := p.store.head.Load().Access.CheckAccess(who, fsm.Need{Right: fsm.RightRestore})
	if code == "" {
		return nil, nil
	}
	return &fsm.Decision{Op: fsm.KindStage, Outcome: fsm.OutcomeRefused, Code: code, Right: fsm.RightRestore}, nil
}

// encodeReply encodes an answer for decodeReply. An error that does not say whether the command
// was applied is returned as it is.
func encodeReply(decision *fsm.Decision, err error) ([]byte, error) {
	e := codec.Encoder{Bytes: make([]byte, 0, 256)}
	var failed *Error
	switch {
	case err == nil:
		e.Byte(replyDecision)
		fsm.EncodeDecision(&e, decision)
	case errors.As(err, &failed):
		e.Byte(replyError)
		e.String(string(failed.Reason))
		e.Bool(failed.Unknown)
		e.Int(failed.RetryAfter.Milliseconds())
	default:
		return nil, err
	}
	return e.Bytes, nil
}

// decodeReply decodes the leader's answer. The outcome is unknown if the answer cannot be read,
// as if there had been none.
func decodeReply(reply []byte) (fsm.Decision, error) {
	d := codec.NewDecoder(reply)
	var decision *fsm.Decision
	failed := &Error{}
	switch tag := d.Byte(); tag {
	case replyDecision:
		decision = fsm.DecodeDecision(d)
	case replyError:
		failed.Reason, failed.Unknown = Reason(d.String(maxReason)), d.Bool()
		failed.RetryAfter = time.Duration(d.Int()) * time.Millisecond
	default:
		d.Fail(fmt.Errorf("answer of kind %d", tag))
	}
	if err := d.Close(); err != nil {
		return fsm.Decision{}, &Error{Reason: Lost, Unknown: true, Err: err}
	}
	if decision == nil {
		return fsm.Decision{}, failed
	}
	return *decision, nil
}
