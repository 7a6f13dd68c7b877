//go:build linux

package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// What registrants count.
const (
	leaseKeyHeld     = "key of a running lease"
	leaseKeyReleased = "key of a released lease"
	leaseKeyExpired  = "key of an expired lease"
)

// registrant is a server that announces itself with a key that ends with its lease. It is alone with that
// key, so its responses need no search for an order. Each call goes to any node.
type registrant struct {
	run    *run
	key    string
	random *rand.Rand
}

func (g *registrant) work() {
	for round := 0; !g.run.over(); round++ {
		g.register(fmt.Sprintf("%s-%d", g.key, round))
		g.run.wait(100 * time.Millisecond)
	}
}

// register checks that the key has the value for as long as the lease was promised, and not after its end.
func (g *registrant) register(value string) {
	const ttl = 2 * time.Second
	begin := g.run.now()
	acquire := wire.Acquire{Holder: "registrant", TTLMs: ttl.Milliseconds(), Value: &value}
	a := g.send("POST", "/v1/acquire/"+g.key, harness.Header{"Request-Id": value}, acquire)
	if a.Status != http.StatusCreated {
		return
	}
	granted := harness.Decode[wire.Granted](g.run.t, a)
	if has, known := g.has(value); known && g.run.now() < begin+(ttl-time.Millisecond).Microseconds() && !g.run.restoredSince(begin) {
		if g.run.count(leaseKeyHeld); !has {
			g.run.fail("the key of lease %s is missing while the lease runs", value)
		}
	}
	if g.random.IntN(3) > 0 && g.send("POST", "/v1/release/"+g.key, nil, wire.Release{LeaseID: granted.LeaseID}).Status == http.StatusOK {
		if has, known := g.has(value); has {
			g.run.fail("the key of lease %s exists after its release", value)
		} else if known {
			g.run.count(leaseKeyReleased)
		}
	} else if !g.awaitExpiry(value) {
		return
	}
	late := harness.Header{"Fence-Token": wire.FormatNumber(granted.Token)}
	if a := g.send("PUT", harness.KV(g.key), late, value); a.Status/100 == 2 {
		g.run.fail("the token of lease %s has brought its key back", value)
	}
}

// awaitExpiry reports whether the key has ended. Elections make leases longer, so it allows for many.
func (g *registrant) awaitExpiry(value string) bool {
	defer g.run.beginWait()()
	for end := time.Now().Add(settleLimit); !g.run.over(); g.run.wait(200 * time.Millisecond) {
		switch has, known := g.has(value); {
		case known && !has:
			g.run.count(leaseKeyExpired)
			return true
		case has && time.Now().After(end):
			g.run.fail("the key of lease %s still exists after %s", value, settleLimit)
			return false
		}
	}
	return false
}

// has reports whether a linearizable read shows the value, and whether there was a response.
func (g *registrant) has(value string) (has, known bool) {
	a := g.send("GET", harness.KV(g.key), nil, nil)
	found := a.Status == http.StatusOK
	return found && string(a.Body) == value, found || a.Status == http.StatusNotFound
}

// send sends a call once. Without a response, the status is 0.
func (g *registrant) send(method, path string, header harness.Header, body any) harness.Answer {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	a, err := g.run.http[g.random.IntN(len(g.run.http))].Do(ctx, method, path, header, body)
	if err != nil {
		return harness.Answer{}
	}
	return a
}

// restoredSince reports whether a restore may have ended all leases since a time.
func (r *run) restoredSince(since int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.restores, func(e *event) bool { return e.Call.Op == opRestore && e.end() >= since })
}
