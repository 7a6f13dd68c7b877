package answer

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, callers fill the memory of a node with refusals that wait.
func TestDelayedRefusalsAreBounded(t *testing.T) { synctest.Test(t, testDelayedRefusalsAreBounded) }

func testDelayedRefusalsAreBounded(t *testing.T) {
	const most = 8192
	draining, drain := context.WithCancel(t.Context())
	drain() // so that no refusal really waits
	a := &Sender{gate: admit.NewGate(draining, admit.Limits{})}
	for _, refusal := range []error{admit.ErrStrangers, problem.New(wire.CodeOverloaded)} { // each has its own limit
		var done func()
		for i := range most {
			var delayed bool
			if delayed, done = a.gate.DelayRefusal(refusal, func() {}); !delayed {
				t.Fatalf("%v: refusal %d is not delayed", refusal, i)
			}
		}
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.ProtoMajor = 2
		a.RefuseLater(w, &call.Call{Request: r}, refusal)
		if got := w.Header().Get("Connection"); got != "close" || w.Code != http.StatusTooManyRequests {
			t.Errorf("%v: one too many gets status %d and Connection %q, want 429 and close", refusal, w.Code, got)
		}
		done()
		if delayed, _ := a.gate.DelayRefusal(refusal, func() {}); !delayed {
			t.Errorf("%v: not delayed after another one was sent", refusal)
		}
	}
}
