package client_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program can't read a prefix with a key that is written all the time. Only the
// node of the first page still has that revision, so the client must ask it for the others, even
// after it has heard of the leader. If the node dies, the client must ask another one.
func TestAllStaysAtOneNode(t *testing.T) {
	n := &network{nodes: map[string]node{}}
	asked := ""
	for _, host := range []string{"n1", "n2"} {
		n.set(host, func(r *http.Request) (*http.Response, error) {
			after := r.URL.Query().Get("after")
			if host == "n1" && after == "kkk" {
				return nil, io.ErrUnexpectedEOF
			}
			asked += host + " "
			page := wire.List{Keys: []wire.ListedKey{{Key: after + "k"}}, Next: after + "k", Read: wire.Read{StoreRevision: 7}}
			if len(after) == 4 {
				page.Next = ""
			}
			return answer(http.StatusOK, page, wire.HeaderLeader+": http://n2"), nil
		})
	}
	keys := 0
	for _, err := range n.newClient(t, "n1", "n2").All(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		keys++
	}
	if want := "n1 n1 n1 n2 n2"; strings.TrimSpace(asked) != want || keys != 5 {
		t.Errorf("got %d keys from %s, want 5 from %s", keys, asked, want)
	}
}
