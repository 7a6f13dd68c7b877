package schema

import (
	"context"
	"math"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// noRevision is a revision that no schema can have. The store never applies a put that names it.
const noRevision = math.MaxUint64

// proposeRefused answers a write with a value that was refused. Usually refusal is the answer, and the
// write stays out of the log. But the store checks some rules before the schema, and only the log can
// record a late write or answer a resend. Such a write goes there in a form that can't be applied.
func proposeRefused(ctx context.Context, node Node, patience time.Duration, command *fsm.Command, newest *fsm.State, refusal error) (fsm.Decision, error) {
	txn := asTxn(command.Op)
	_, getsToken := fsm.WriteOf(command.Op) // the key of a lease needs none before
	if (getsToken || !isTokenRefused(newest, command.Request, txn)) && !mayBeResend(newest, command) {
		return fsm.Decision{}, refusal
	}
	for _, op := range txn.Ops {
		if put, ok := op.(*fsm.Put); ok {
			put.Schema = noRevision
		}
	}
	decision, err := node.Propose(ctx, patience, command)
	if err == nil && decision.Code == fsm.SchemaChanged {
		return fsm.Decision{}, refusal
	}
	return decision, err
}

// asTxn returns a transaction with the puts, deletes and tokens of op, which must have a write.
func asTxn(op fsm.Op) *fsm.Txn {
	write, _ := fsm.WriteOf(op)
	if txn, ok := write.(*fsm.Txn); ok {
		return txn
	}
	txn := &fsm.Txn{Resource: fsm.Scope(write), Ops: []fsm.Op{write}}
	if token, _ := fsm.TokenAndSequence(write); token != 0 {
		txn.Tokens = []uint64{token}
	}
	return txn
}

// isTokenRefused reports whether s refuses txn because a token is missing or not valid.
func isTokenRefused(s *fsm.State, r fsm.Request, txn *fsm.Txn) bool {
	if len(txn.Tokens) == 0 { // Refusals would not check them
		for key := range fsm.Writes(txn) {
			if s.NeedsToken(key) {
				return true
			}
		}
		return false
	}
	for first := range s.Refusals(r, txn) {
		return first.Token != 0
	}
	return false
}

// mayBeResend reports whether s does not take command for the next new write: it knows or may have
// forgotten its request ID, or expects another sequence number.
func mayBeResend(s *fsm.State, command *fsm.Command) bool {
	r := &command.Request
	if r.ID != "" && (s.Record(fsm.Scope(command.Op), r.ID) != nil || s.MayHaveForgotten(fsm.Scope(command.Op), &command.Request)) {
		return true
	}
	token, sequence := fsm.TokenAndSequence(command.Op)
	return sequence != 0 && sequence != lastSequence(s, fsm.Scope(command.Op), token)+1
}

// lastSequence returns the sequence number of the newest write with a token for key, or 0.
func lastSequence(s *fsm.State, key string, token uint64) uint64 {
	if l := s.Lifetime(key); l != nil && l.Sequence != nil && l.Sequence.Token == token {
		return l.Sequence.Number
	}
	for end := 1; end <= len(key); end++ {
		if resource := key[:end]; fsm.Covers(resource, key) {
			if f := s.Fence(resource); f != nil && f.Sequence != nil && f.Sequence.Token == token {
				return f.Sequence.Number
			}
		}
	}
	return 0
}
