package admit

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, the vanished consumers of one service hold up the rollback of another, or the end of their node.
func TestServicesTakeTurnsAtDeliveries(t *testing.T) {
	for name, c := range map[string]struct{ crowd, crowdKey, other string }{
		"by principal": {"batch", "rollouts/%d/@consumers/a", "web"},
		"by layer":     {"", "rollouts/batch/@consumers/%d", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			draining, drain := context.WithCancel(t.Context())
			g, began := NewGate(draining, Limits{}), time.Now()
			for i := range 4 * maxDeliveries {
				go g.BeginDelivery(t.Context(), c.crowd, fmt.Sprintf(c.crowdKey, i))
			}
			synctest.Wait()
			g.BeginDelivery(t.Context(), c.other, "rollouts/web/@consumers/a")
			if waited := time.Since(began); waited != deliveryTimeout {
				t.Errorf("%s: the other service has waited for %s", name, waited)
			}
			drain()
			synctest.Wait()
			if waiting := g.Usage().AwaitingDelivery; waiting != 0 {
				t.Errorf("%s: %d consumers wait at a node that stops", name, waiting)
			}
		})
	}
}
