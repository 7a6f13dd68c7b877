package cli

import (
	"context"
	"fmt"
)

// Interruptible returns the result of work, or the error of ctx as soon as that ends. It is for work
// that can't be cancelled and changes nothing, such as parsing a large file. After an interruption
// work keeps running until the program exits.
func Interruptible[T any](ctx context.Context, work func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	if ctx.Err() == nil { // otherwise earlier work may still be running
		go func() {
			value, err := work()
			done <- result{value, err}
		}()
	}
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, fmt.Errorf("the command was interrupted: %w\nNothing was changed", ctx.Err())
	}
}
