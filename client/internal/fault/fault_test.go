package fault_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
)

// If this fails, a program that was stopped leaves a healthy node, or one that runs stays at a frozen node.
func TestOnlyPromptTimeoutBlamesTheNode(t *testing.T) {
	for late, want := range map[time.Duration]bool{0: true, 249 * time.Millisecond: true, 250 * time.Millisecond: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			<-ctx.Done()
			<-time.After(late)
			err := fault.Await(ctx, nil, time.Now().Add(time.Hour))
			if got := fault.BlamesNode(ctx, &fault.Error{Err: err}); got != want {
				t.Errorf("noticed %s late: %q blames the node: %t, want %t", late, err, got, want)
			}
		})
	}
}
