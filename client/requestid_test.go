package client_test

import (
	"net/http"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a node takes a chosen request ID for a tracer's, and a retry runs twice.
func TestIDLikeTracersIsQuoted(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]string{"job-7": "job-7", `|a."`: `"|a.\""`, "00-a": `"00-a"`} {
		n := &network{nodes: map[string]node{"n1": script("ok")}}
		call := client.Call{Method: http.MethodPut, Path: "/v1/kv/k", RequestID: id}
		if _, err := n.newClient(t).Do(t.Context(), call); err != nil {
			t.Fatal(err)
		}
		if got := n.mutationsTo(call.Path)[0].header.Get(wire.HeaderRequestID); got != want {
			t.Errorf("sent %s, want %s", got, want)
		}
	}
}
