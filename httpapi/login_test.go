package httpapi_test

import (
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a stranger can try tokens as fast as the node responds.
func TestFailedLoginsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t, func(c *httpapi.Config) { c.MaxFailures = 2 })
		g.do("POST", wire.RouteLogin, "").is(401, wire.NotApplied)
		g.do("POST", wire.RouteLogin, "", "Authorization: Bearer a.b.c").is(401, wire.NotApplied)
		g.do("POST", wire.RouteLogin, "", "Authorization: Bearer a.b.c").is(429, wire.NotApplied)
	})
}
