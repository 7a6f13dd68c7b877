package httpapi

import (
	"context"
	"net"
	"net/http"

	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

type surplusKey struct{}

var errSurplus = &problem.Problem{
	Code:   wire.CodeOverloaded,
	Detail: "the node has too many connections, in all or from this address. Use another node, or have its operator raise --max-connections or --max-per-address",
}

// withSurplus notes in the context of a connection that it exceeds a limit of its listener. It stays open only
// for a probe, or so that its caller learns that nothing was applied.
func withSurplus(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(interface{ IsSurplus() bool }); ok && c.IsSurplus() {
		return context.WithValue(ctx, surplusKey{}, true)
	}
	return ctx
}

func isSurplus(r *http.Request) bool { return r.Context().Value(surplusKey{}) != nil }
