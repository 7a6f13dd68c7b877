//go:build linux

package system

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// A node that forwards its own removal is cut off from the leader, at times before the response. If this
// fails, members remove then ends with an unknown outcome, although it knows other nodes.
func TestRemovalAvoidsTheRemovedNode(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3, harness.Steady)
	removed := c.Others(c.Leader())[0]
	forward := proxy.HTTP(removed.URL)
	losing := httptest.NewServer(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	})))
	defer losing.Close()
	addresses := []string{losing.URL}
	for _, n := range c.Others(removed) {
		addresses = append(addresses, n.URL)
	}

	remove := exec.Command(os.Getenv(harness.BinaryVariable), "members", "remove", removed.Name, "--yes", "--timeout", "1m")
	remove.Env = append(os.Environ(), "FENCEKV_ADDR="+strings.Join(addresses, ","), "FENCEKV_AUTH_TOKEN="+removed.Secret)
	if printed, err := remove.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, printed)
	}
	removed.AwaitEnd()
	c.Drop(removed)
}
