//go:build linux

package system

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// If TestChatPage fails, the recipe posts a password, or loses a change while the chat is down.
func TestChatPage(t *testing.T) {
	t.Parallel()
	needTools(t, "curl", "jq")
	var mu sync.Mutex
	var posted []string
	routes := http.NewServeMux()
	routes.HandleFunc("POST /hook", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a part of it fails the comparison
		mu.Lock()
		defer mu.Unlock()
		posted = append(posted, string(body))
	})
	chat := httptest.NewServer(routes)
	defer chat.Close()

	followText(t, readPage(t, "../examples/chat/README")+"```sh"+`
await() { until [ "$(cat sent)" = "$1" ]; do kill -0 $!; sleep 0.05; done; }
await "$(fencekv put cfg/live/a up --ttl 1h -o json | jq .revision)"
kill $!
wait $! || true
fencekv delete cfg/web/db/password >/dev/null
last=$(fencekv put 'cfg/<!here>' hunter3 -o json | jq .revision)
WEBHOOK=$WEBHOOK/gone sh notify.sh # fails
sh notify.sh &
await "$last"
`+"```\n```\n… 404\n```\n", "export WEBHOOK="+chat.URL+"/hook\n")

	want := []string{
		`{"text":"anonymous changed 2 key(s): cfg/web/db/host, cfg/web/db/password"}`,
		`{"text":"anonymous changed 1 key(s): cfg/web/db/password"}`,
		`{"text":"anonymous changed 1 key(s): cfg/_!here_"}`,
	}
	mu.Lock()
	defer mu.Unlock()
	if diff := cmp.Diff(want, posted); diff != "" {
		t.Errorf("the messages (-want +got):\n%s", diff)
	}
}
