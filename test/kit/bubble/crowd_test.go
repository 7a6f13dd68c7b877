package bubble_test

import (
	"crypto/rand"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a service with 512 callers that never retry loses writes with default settings, or one with
// far more keeps another service waiting.
func TestCrowdOfOneService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 20 * time.Millisecond
		admin, web := wire.NewSecret(), wire.NewSecret()
		c := bubble.Start(t, 3, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		addWeb := wire.AccessChange{
			Principals:  []wire.Principal{{Name: "web", Grants: []wire.Grant{{Prefix: "web/", Rights: []string{"read", "write"}}}}},
			Credentials: []wire.Credential{{ID: web.ID, Principal: "web", Sum: web.Sum[:]}},
		}
		kv := limitedAdmin(t, c, admin, wire.PrincipalLimits{})
		if _, err := kv.ChangeAccess(t.Context(), addWeb); err != nil {
			t.Fatal(err)
		}
		c.Net.SetDistance(roundTrip / 2)
		leader := c.Leader()
		for _, n := range []*bubble.Node{leader, c.Others(leader)[0]} {
			if statuses := putAtOnce(t, c, n, admin, 512); statuses[http.StatusOK]+statuses[http.StatusCreated] != 512 {
				t.Errorf("512 callers of %s got %v", n.Name, statuses)
			}
		}

		flooded := make(chan map[int]int, 1)
		go func() { flooded <- putAtOnce(t, c, leader, admin, 1200) }()
		time.Sleep(roundTrip / 2)
		began := time.Now()
		a := leader.Send(t, "PUT", "/v1/kv/web/k", bearer(web), nil)
		if took := time.Since(began); a.Status != http.StatusCreated || took > 6*roundTrip {
			t.Errorf("beside a flood, a write got %d after %s", a.Status, took)
		}
		if statuses := <-flooded; statuses[http.StatusTooManyRequests] == 0 {
			t.Errorf("the flood got %v", statuses)
		}
	})
}

// putAtOnce sends one PUT of each caller, and counts the responses by status.
func putAtOnce(t *testing.T, c *bubble.Cluster, n *bubble.Node, secret wire.Secret, callers int) map[int]int {
	transport := c.Transport()
	transport.DisableKeepAlives = true
	var mu sync.Mutex
	var all sync.WaitGroup
	statuses := map[int]int{}
	for range callers {
		all.Go(func() {
			r, _ := http.NewRequestWithContext(t.Context(), "PUT", n.URL+"/v1/kv/k", strings.NewReader("value"))
			r.Header.Set("Authorization", "Bearer "+secret.Text)
			r.Header.Set(wire.HeaderIdempotencyKey, rand.Text())
			response, err := transport.RoundTrip(r)
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			_, _ = io.Copy(io.Discard, response.Body)
			mu.Lock()
			defer mu.Unlock()
			statuses[response.StatusCode]++
		})
	}
	all.Wait()
	return statuses
}
