package httpapi_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// slowRestorer receives a backup, and then waits like a change of members.
type slowRestorer struct{ *fakeNode }

func (n slowRestorer) Restore(ctx context.Context, r io.Reader, o cluster.RestoreOrder) (fsm.Decision, error) {
	image, _ := io.ReadAll(r)
	if err := n.ask(ctx, "restore"); err != nil {
		return fsm.Decision{}, err
	}
	return n.fakeNode.Restore(ctx, bytes.NewReader(image), o)
}

// impatientProxy wants a heartbeat each second. It calls heard when the head of an answer arrives.
type impatientProxy struct{ heard func() }

func (p impatientProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(wire.HeaderPrefer, strings.Replace(r.Header.Get(wire.HeaderPrefer), "heartbeat=10", "heartbeat=1", 1))
	defer p.heard()
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

// If this fails, a proxy gives up on a restore or a change of the cluster, and drops the node for everybody.
func TestSlowChangeIsNeverSilent(t *testing.T) {
	backup := newSite(t).do("GET", "/v1/backup", "").body
	var all sync.WaitGroup
	defer all.Wait()
	for _, row := range []struct {
		method, path, body string
		want               wire.Code
	}{
		{"POST", wire.RouteRestore, backup, ""},
		{"POST", wire.RouteRestore, "no backup", wire.CodeImageDamaged},
		{"POST", wire.RouteMembers, `{"name":"n3"}`, ""},
		{"DELETE", wire.RouteMembers + "/n3", "", ""},
		{"POST", wire.RouteTransfer, `{"to":"n2"}`, ""},
		{"POST", wire.RouteFinalize, "", ""},
	} {
		hold := make(chan struct{}) // the node is silent until the caller has heard from it
		_, follower := pair(t, func(c *httpapi.Config, _ *http.Server) {
			node := c.Node.(*fakeNode)
			node.hold, c.Node = hold, slowRestorer{node}
		})
		proxy := impatientProxy{sync.OnceFunc(func() { close(hold) })}
		c, err := client.New(client.Config{Endpoints: []string{follower.url}, Transport: proxy, Timeout: 90 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		all.Go(func() {
			defer c.Close()
			a, err := c.Do(t.Context(), client.Call{Method: row.method, Path: row.path, Body: []byte(row.body), AtMostOnce: true})
			if a == nil || client.CodeOf(err) != row.want {
				t.Errorf("%s %s: %v, want the code %q", row.method, row.path, err, row.want)
			} else if outcome := a.Header.Get(wire.HeaderOutcome); row.want == "" && (a.Status != http.StatusOK || outcome != string(wire.Applied)) {
				t.Errorf("%s %s: %d %s %s", row.method, row.path, a.Status, outcome, a.Body)
			}
		})
	}
}

// If this fails, the wish for a heartbeat changes an answer that comes at once.
func TestQuickChangeHasNoHeartbeat(t *testing.T) {
	s := newSite(t)
	s.do("POST", "/v1/restore", s.do("GET", "/v1/backup", "").body, "Prefer: heartbeat=3600").is(200, wire.Applied)
	s.do("POST", "/v1/restore", "no backup", "Prefer: heartbeat=3600").fails(wire.CodeImageDamaged)
}
