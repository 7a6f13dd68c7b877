package main

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// If this fails, each put of a word waits for round trips that tell it nothing new.
func TestPutReadsItsKeyOnce(t *testing.T) {
	inService(t, func(s *service) {
		for _, c := range []struct{ before, after string }{{"warn", "info"}, {"true", "off"}} {
			s.run("put other/"+c.before+" "+c.before, "", 0, "")
			var mu sync.Mutex
			var requests []string
			l := s.newLine()
			l.hold.Store(new(func(r *http.Request) bool {
				mu.Lock()
				defer mu.Unlock()
				requests = append(requests, r.Method+" "+strings.TrimSuffix(r.URL.Path, "/other/"+c.before))
				return false
			}))
			s.withoutToken(l.url).run("put other/"+c.before+" "+c.after, "", 0, "")
			want := []string{"GET /v1/access/whoami", "GET /v1/link", "GET /v1/kv", "GET /v1/status", "GET /v1/kv", "GET /v1/fenced", "PUT /v1/kv"}
			if c.after == "off" { // a switch needs the earlier value even if that is audited
				want = slices.Delete(want, 3, 4)
			}
			if diff := cmp.Diff(want, requests); diff != "" {
				s.t.Errorf("%s over %s (-want +got):\n%s", c.after, c.before, diff)
			}
		}
	})
}
