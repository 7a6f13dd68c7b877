package cluster_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// guests lets one principal after the other watch all nodes over the HTTP API, and revokes it. It must
// get no event above the revision of that. Its rights never return, because then it could see the past.
func (w *simWorld) guests(rng *rand.Rand, end time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), end)
	defer cancel()
	var checks sync.WaitGroup
	defer checks.Wait()
	for n := 0; ctx.Err() == nil; n++ {
		p, secret := fsm.Principal{Name: fmt.Sprint("guest", n), Grants: []fsm.Grant{{Rights: fsm.RightRead}}}, wire.NewSecret()
		invited := w.changeAccess(rng, "admin-invite-"+p.Name, &fsm.ChangeAccess{
			Principals: []fsm.Principal{p}, Credentials: []fsm.Credential{{ID: secret.ID, Principal: p.Name, Sum: secret.Sum}},
		})
		var revoked uint64
		known := make(chan struct{}) // closed when revoked is set
		for _, name := range w.net.names {
			checks.Go(func() {
				last := w.watchAs(ctx, name, secret, invited)
				if <-known; last > revoked {
					w.t.Errorf("%s was revoked at revision %d, but got revision %d from %s", p.Name, revoked, last, name)
				}
			})
		}
		time.Sleep(time.Duration(rng.IntN(6_000)) * time.Millisecond)
		revoked = w.changeAccess(rng, "admin-revoke-"+p.Name, revocation(rng, p, secret.ID))
		close(known)
	}
}

// watchAs watches a node again and again, until the node refuses the secret or ctx ends. It returns the
// highest revision of any event.
func (w *simWorld) watchAs(ctx context.Context, name string, secret wire.Secret, after uint64) (last uint64) {
	var served *cluster.Node
	var api *httpapi.Handler // of served
	drain := func() {
		if api != nil {
			api.Drain()
		}
	}
	defer drain()
	for query := fmt.Sprint("?after=", after); ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		node := w.net.node(name)
		if node == nil {
			continue
		}
		if node != served {
			drain()
			served, api = node, newAPI(httpapi.Config{Node: node})
		}
		answer := ask(ctx, api, secret, "GET", "/v1/watch"+query)
		switch answer.Code {
		case http.StatusUnauthorized, http.StatusForbidden:
			return last
		case http.StatusGone: // the changes are compacted
			query = ""
		case http.StatusOK:
			for line := range bytes.Lines(answer.Body.Bytes()) {
				var e wire.WatchEvent
				if err := json.Unmarshal(line, &e); err != nil {
					w.t.Errorf("%s sent %q: %v", name, line, err)
				}
				last = max(last, e.Revision)
				if e.Code == wire.CodeUnauthenticated || e.Code == wire.CodeForbidden {
					w.revokedWatches.Add(1)
				}
			}
			query = fmt.Sprint("?after=", last)
		default:
			if answer.Code < http.StatusInternalServerError {
				w.t.Errorf("watch %s: %d %s", name, answer.Code, answer.Body)
			}
		}
	}
	return last
}

// newAPI returns the HTTP API of a node. The caller must drain it.
func newAPI(cfg httpapi.Config) *httpapi.Handler {
	api, err := httpapi.New(cfg)
	if err != nil {
		panic(err)
	}
	return api
}

// ask sends a request without a body, and returns the whole answer.
func ask(ctx context.Context, api http.Handler, secret wire.Secret, method, path string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, nil)
	r.Header.Set("Authorization", "Bearer "+secret.Text)
	r.Header.Set("Accept", wire.TypeLines)
	answer := httptest.NewRecorder()
	api.ServeHTTP(answer, r)
	return answer
}
