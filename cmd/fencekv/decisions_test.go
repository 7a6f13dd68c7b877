package main

import (
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, the command that an alert recommends is useless until all nodes are upgraded.
func TestLateWritesAtAnOlderNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		node := s.store.Nodes[0].Proxy()
		older := s.withoutToken(s.store.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !r.URL.Query().Has("late") {
				node.ServeHTTP(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/problem+json")
			w.Header().Set(wire.HeaderNode, "n1")
			w.WriteHeader(http.StatusBadRequest)
			json.NewEncoder(w).Encode(wire.Problem{Status: http.StatusBadRequest, Code: wire.CodeInvalidRequest, Field: "late"})
		}))))
		s.run("put job v --fence-token 999", "", wire.ExitStaleOwner, "token_not_issued")
		s.run("put job v --if-revision 999", "", 4, "revision_mismatch")
		older.run("decisions --late", "", 0, `\ALINE.*\n.* token_not_issued .*\n\z`)
	})
}
