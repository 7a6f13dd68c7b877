// Package fault says why a try got no response from a node, and who is to blame.
//
// Every layer of the client reports such a try as an [Error], so that one set of rules can decide about retries and
// outcomes. A timeout is the node's fault only if this process was running, so wait with [Await] or pass the error
// of a context through [BlamePause].
package fault

import (
	"context"
	"errors"
)

// Error says why a try got no response from a fencekv node.
type Error struct {
	Err   error
	Sent  bool // the request may have reached the store
	Final bool // another try at this target would fail in the same way
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

var (
	// ErrSilent means that a node owes a response, and has sent nothing for too long.
	ErrSilent = errors.New("the node has stopped sending")
	// ErrSlow means that a try was not sent, because the client may open no further connection.
	ErrSlow = errors.New("the client still waits for a node that is slow")
	// ErrLoginToken marks a failure to get a token, which says nothing about a node.
	ErrLoginToken = errors.New("read the login token")
)

// BlamesNode reports whether a try has failed, and not because of this process.
func BlamesNode(ctx context.Context, err error) bool {
	if err == nil || errors.Is(err, context.Canceled) {
		return false
	}
	// net/http returns the cause of a cancellation instead.
	canceled := errors.Is(ctx.Err(), context.Canceled) && !errors.Is(err, ErrSilent)
	return !canceled && !errors.Is(err, ErrPaused) && !errors.Is(err, ErrSlow)
}
