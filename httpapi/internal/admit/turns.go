package admit

import (
	"context"
	"net"
)

// watchQueue is a connection whose listener shares the processors between requests and watchers.
type watchQueue interface{ AwaitWatchTurn() }

type watchQueueKey struct{}

// WithWatchQueue prepares the context of a connection for AwaitWatchTurn.
func WithWatchQueue(ctx context.Context, conn net.Conn) context.Context {
	if queue, ok := conn.(watchQueue); ok {
		return context.WithValue(ctx, watchQueueKey{}, queue)
	}
	return ctx
}

// AwaitWatchTurn returns when the node has time to send a watcher its new events. One write can wake thousands
// of watchers, and Raft and all requests would otherwise wait behind them.
func AwaitWatchTurn(ctx context.Context) {
	if queue, ok := ctx.Value(watchQueueKey{}).(watchQueue); ok {
		queue.AwaitWatchTurn()
	}
}
