package httpapi_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
)

// stalledBody is a body that doesn't arrive. It counts the requests that the node has accepted.
type stalledBody struct {
	accepted *atomic.Int64
	end      <-chan struct{}
}

func (b stalledBody) Read([]byte) (int, error) {
	b.accepted.Add(1)
	<-b.end
	return 0, io.ErrUnexpectedEOF
}

// oneOfMembers is a node in a cluster of some size.
type oneOfMembers struct {
	httpapi.Node
	voters, replicas int
}

func (n oneOfMembers) Members() []cluster.MemberStatus {
	return append(make([]cluster.MemberStatus, n.voters), slices.Repeat([]cluster.MemberStatus{{Replica: true}}, n.replicas)...)
}

// If this fails, a service with many callers gets 429 from an idle node. Or it exceeds the limit that an
// administrator has set, or takes the places or the memory of others.
func TestSparePlaces(t *testing.T) {
	for name, test := range map[string]struct {
		inFlight, maxRequests, memory, body int64
		voters, replicas                    int

		accepted []int64 // of two principals that send too much, one after the other
	}{
		"default":        {body: 256, accepted: []int64{1024, 256}},
		"explicit limit": {inFlight: 256, body: 256, accepted: []int64{256, 256}},
		"four replicas":  {voters: 3, replicas: 4, body: 256, accepted: []int64{682, 256}},
		"five voters":    {voters: 5, body: 256, accepted: []int64{614, 256}},
		"few places":     {maxRequests: 1024, body: 256, accepted: []int64{256, 256}},
		"small node":     {memory: 200 << 20, body: 256, accepted: []int64{800, 256}},
		"long bodies":    {memory: 200 << 20, body: 16 << 10, accepted: []int64{275, 256}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				usual := debug.SetMemoryLimit(-1)
				if test.memory > 0 {
					debug.SetMemoryLimit(test.memory)
				}
				g := newGuarded(t, func(c *httpapi.Config) {
					c.MaxRequests = test.maxRequests
					c.Node = oneOfMembers{c.Node, test.voters, test.replicas}
				})
				debug.SetMemoryLimit(usual)
				for i, who := range []string{"bill", "web"} {
					g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{
						{Name: who, Grants: []fsm.Grant{{Rights: everything}}, Limits: fsm.PrincipalLimits{InFlight: test.inFlight, Rate: 1e6}},
					}})
					accepted, refusal := g.stallUntilRefused(who, test.body, t.Context().Done())
					equal(t, "requests of "+who, test.accepted[i], accepted)
					equal(t, "status of the next", http.StatusTooManyRequests, refusal)
				}
			})
		})
	}
}

// stallUntilRefused opens PUTs that last until end. It returns their number, and the status of the next one.
func (g *guarded) stallUntilRefused(who string, length int64, end <-chan struct{}) (int64, int) {
	var accepted atomic.Int64
	for before := int64(0); ; before++ {
		r := httptest.NewRequest("PUT", "/v1/kv/k", stalledBody{&accepted, end})
		r.Host, r.ContentLength = "localhost", length
		r.Header.Set("Authorization", "Bearer "+g.secrets[who].Text)
		status := make(chan int, 1)
		go func() {
			w := httptest.NewRecorder()
			g.handler.ServeHTTP(w, r)
			status <- w.Code
		}()
		synctest.Wait()
		if accepted.Load() == before {
			return before, <-status
		}
	}
}
