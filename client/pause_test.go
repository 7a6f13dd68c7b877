package client_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
)

// If this fails, a program that was stopped during a call leaves a healthy node, and avoids it for minutes.
// Or one whose timers are always late never leaves a frozen node.
func TestOwnPauseIsNoFaultOfTheNode(t *testing.T) {
	for pauses, want := range map[int64]string{1: "n1 n1 n1", 100: "n1 n1 n2 n2"} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{nodes: map[string]node{"n2": script("ok")}}
			c := n.newClient(t, "n1", "n2")
			var writes atomic.Int64
			n.set("n1", func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodGet || writes.Add(1) > pauses {
					return script("ok")(r)
				}
				const pause = client.DefaultTimeout * 2 / 5 // longer than a try
				c.DelayLinkTimers(pause)
				<-time.After(pause)
				<-r.Context().Done()
				return nil, r.Context().Err()
			})
			for range 2 {
				if _, err := c.Put(t.Context(), "k", nil); err != nil {
					t.Fatal(err)
				}
			}
			var hosts []string
			for _, m := range n.mutationsTo("/") {
				hosts = append(hosts, m.host)
			}
			if got := strings.Join(hosts, " "); got != want {
				t.Errorf("after %d pauses the tries went to %s, want %s", pauses, got, want)
			}
		})
	}
}
