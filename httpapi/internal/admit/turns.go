package admit

import (
	"context"
	"net"
)

// Turns is how the work of a connection waits while the node has no processor time for it. The listener makes
// each read wait by itself, but can't know of these kinds of work.
type Turns interface {
	// AwaitWatchTurn comes before the node sends a watcher its new events. One write can wake thousands of watchers.
	AwaitWatchTurn()
	// AwaitCallTurn comes before a call of a link. One read can bring hundreds of calls.
	AwaitCallTurn()
}

type turnsKey struct{}

// WithTurns prepares the context of a connection for TurnsOf.
func WithTurns(ctx context.Context, conn net.Conn) context.Context {
	if turns, ok := conn.(Turns); ok {
		return context.WithValue(ctx, turnsKey{}, turns)
	}
	return ctx
}

// TurnsOf returns those of a request's connection. They never wait if its listener has no queue.
func TurnsOf(ctx context.Context) Turns {
	if turns, ok := ctx.Value(turnsKey{}).(Turns); ok {
		return turns
	}
	return noQueue{}
}

type noQueue struct{}

func (noQueue) AwaitWatchTurn() {}
func (noQueue) AwaitCallTurn()  {}
