package httpapi_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// agingNode is a node that was last current at some time.
type agingNode struct {
	*fakeNode
	current time.Time
}

func (n agingNode) Age() time.Duration { return time.Since(n.current) }

// newAgingSite returns a site whose node is current now, and never again.
func newAgingSite(t *testing.T) *site {
	return newSite(t, func(cfg *httpapi.Config) { cfg.Node = agingNode{cfg.Node.(*fakeNode), time.Now()} })
}

// If this fails, watchers stay at a node that gets no changes, or an election ends their watches.
func TestWatchLeavesOutdatedNode(t *testing.T) {
	for name, c := range map[string]struct {
		leader cluster.Peer
		want   string
	}{
		"behind the leader": {cluster.Peer{Name: "other"}, "bookmark after 0s, end not_ready after 5s, "},
		"without a leader":  {cluster.Peer{}, "bookmark after 0s, end no_leader after 15s, "},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, s := time.Now(), newAgingSite(t)
				s.node.follow(c.leader)
				client := &http.Client{Transport: &http.Transport{DialContext: s.serve().dial}, Timeout: time.Minute}
				defer client.CloseIdleConnections()
				r, _ := http.NewRequest("GET", "http://127.0.0.1:8700/v1/watch", nil)
				r.Header.Set("Accept", wire.TypeLines)
				answer, err := client.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer answer.Body.Close()
				got := ""
				for stream := bufio.NewScanner(answer.Body); stream.Scan(); {
					var e wire.WatchEvent
					if err := json.Unmarshal(stream.Bytes(), &e); err != nil {
						t.Fatal(err)
					}
					if got += string(e.Type); e.Code != "" {
						got += " " + string(e.Code)
					}
					got += fmt.Sprintf(" after %s, ", time.Since(began).Truncate(time.Second))
				}
				equal(t, "events", c.want, got)
			})
		})
	}
}

// If this fails, callers wait for changes at a node that gets none, instead of trying another one.
func TestOutdatedNodeRefusesToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, s := time.Now(), newAgingSite(t)
		etag := s.do("PUT", "/v1/kv/k", "1").is(201, wire.Applied).header.Get("ETag")
		polled := make(chan *answer)
		go func() { polled <- s.do("GET", "/v1/kv/k?wait=10m", "", "If-None-Match: "+etag) }()
		synctest.Wait()
		s.node.mu.Lock()
		s.node.away = true
		s.node.mu.Unlock()
		(<-polled).is(503, "")
		equal(t, "end of the long poll", 7*time.Second, time.Since(began).Truncate(time.Second))

		began = time.Now()
		s.do("GET", "/v1/watch", "").is(503, "")
		equal(t, "refusal of a watch", 2*time.Second, time.Since(began).Truncate(time.Second))

		s.do("GET", "/v1/kv/k?wait=1m&consistency=stale", "", "If-None-Match: "+etag).is(304, "")
	})
}
