package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program with tracing can't read, loses writes, or shares a lock with itself.
func TestRequestIDOfTracer(t *testing.T) {
	trace, span := strings.Repeat("5e", 16), strings.Repeat("7a", 8)
	for _, id := range []string{
		"|" + trace + "." + span + ".", "|" + trace + "." + span, "|Zk+3/Q=.1f_2.", "00-" + trace + "-" + span + "-01",
		"|9c-41." + strings.Repeat("1.", 200),
	} {
		traced, ctx := "Request-Id: "+id, t.Context()
		leader, follower := pair(t)
		leader.send(ctx, "PUT", "/v1/kv/k", "on", traced).is(201, wire.Applied)
		for _, h := range []*house{leader, follower} {
			h.send(ctx, "PUT", "/v1/kv/k", "off", traced).is(200, wire.Applied)
			h.send(ctx, "PUT", "/v1/kv/k", "on", traced).is(200, wire.Applied)
		}
		const acquire = `{"holder":"A","ttlMs":60000}`
		follower.send(ctx, "POST", "/v1/acquire/job", acquire, traced).is(201, wire.Applied)
		follower.send(ctx, "POST", "/v1/acquire/job", acquire, traced).fails(wire.CodeLockHeld)

		follower.send(ctx, "PUT", "/v1/kv/k", "v", traced, "Idempotency-Key: own").is(200, wire.Applied)
		follower.send(ctx, "PUT", "/v1/kv/k", "v", "Request-Id: any other", "Idempotency-Key: own").is(200, wire.Replayed)
		follower.send(ctx, "PUT", "/v1/kv/k", "v", traced, "Request-Id: own", "Request-Base: 0").is(200, wire.Replayed)
		for _, path := range []string{"/healthz", "/metrics", "/v1/kv/k", "/v1/kv?prefix=k"} {
			leader.send(ctx, "GET", path, "", traced, "Request-Id: any other").is(200, "")
		}
	}
}

// If this fails, a retry runs twice because its request ID happens to look like that of a tracer.
func TestChosenIDLikeTracers(t *testing.T) {
	leader, follower := pair(t)
	follower.send(t.Context(), "PUT", "/v1/kv/k", "v", "Idempotency-Key: |a.1.").is(201, wire.Applied)
	for _, h := range []*house{leader, follower} {
		h.send(t.Context(), "PUT", "/v1/kv/k", "v", `Request-Id: "|a.1."`).is(201, wire.Replayed)
		h.send(t.Context(), "PUT", "/v1/kv/k", "v", "Request-Id: |a.1.", "Request-Base: 0").is(201, wire.Replayed)
	}
}
