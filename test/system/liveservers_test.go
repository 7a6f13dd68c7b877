//go:build linux

package system

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/harness"
)

var expiringKeys = flag.Int("expiring-keys", 2_000, "leases with keys that expire together")

// If this fails, a load balancer that follows the page sends requests to dead servers, or none to
// live ones.
func TestLiveServers(t *testing.T) {
	t.Parallel()
	needTools(t, "haproxy")
	free, err := local.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	dir, node := t.TempDir(), harness.Start(t, 1).Nodes[0]
	page := strings.ReplaceAll(readPage(t, "how-to/live-servers"), "127.0.0.1:8000", free[0])
	fromPage := func(pattern string) string { return regexp.MustCompile(pattern).FindStringSubmatch(page)[1] }
	start := func(name, command string) *local.Process {
		setup := fmt.Sprintf("cd '%s'; export FENCEKV_ADDR=%s PATH=$PWD:$PATH; exec ", dir, node.URL)
		p := &local.Process{Binary: "bash", Args: []string{"-ec", setup + command}, Log: filepath.Join(dir, name+".log")}
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = p.Signal(syscall.SIGCONT)
			if p.Signal(syscall.SIGTERM) == nil { // it stops its children
				<-p.Ended()
			}
			if t.Failed() {
				t.Logf("%s printed:\n%s", name, p.LogEnd())
			}
		})
		return p
	}
	// The backends outlive their registration, so that only the list decides who gets requests.
	register := func(name string) *local.Process {
		backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) }))
		t.Cleanup(backend.Close)
		return start(name, strings.NewReplacer(
			"10.0.0.7:8080", backend.Listener.Addr().String(), "./server", "tail -f /dev/null --pid=$$",
		).Replace(fromPage(`(fencekv lock web/.*)`)))
	}
	serve := func(want ...string) {
		t.Helper()
		harness.Await(t, fmt.Sprintf("HAProxy uses exactly %v", want), func() bool { return slices.Equal(backendsOf(free[0]), want) })
	}
	if err := os.Symlink(os.Getenv(harness.BinaryVariable), filepath.Join(dir, "fencekv")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "haproxy.tmpl"), []byte(fromPage("(?s)```text\n(.*?)```")), 0o600); err != nil {
		t.Fatal(err)
	}
	start("render", fromPage(`(fencekv render .*\n.*)`))
	harness.Await(t, "render has made the file", func() bool {
		_, err := os.Stat(filepath.Join(dir, "haproxy.cfg"))
		_, reloading := os.Stat(filepath.Join(dir, ".haproxy.cfg.reload"))
		return err == nil && reloading != nil
	})
	start("haproxy", fromPage("`(haproxy -W [^`]*)`"))
	serve("none")

	a := register("a")
	serve("a")
	b, c := register("b"), register("c")
	serve("a", "b", "c")
	a.Kill()
	_ = b.Signal(syscall.SIGSTOP)
	serve("c")
	_ = b.Signal(syscall.SIGCONT)
	harness.Await(t, "b has stopped its server", func() bool { return !b.Runs() })
	register("d")
	serve("c", "d")
	if token := node.Entry(t, "web/0/address").Token; token == 0 || node.Entry(t, "web/0/address").Deleted {
		t.Error("d has not got the lowest free slot")
	}
	_ = c.Signal(syscall.SIGTERM)
	serve("d")
}

// backendsOf returns who answers some requests to a load balancer, in order. "none" stands for status 503.
func backendsOf(address string) []string {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: harness.Patience}
	seen := map[string]bool{}
	for range 6 {
		response, err := web.Get("http://" + address)
		if err != nil {
			return nil
		}
		name, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode == http.StatusServiceUnavailable {
			name = []byte("none")
		}
		seen[string(name)] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

// If this fails, a watcher still lists servers of a fleet that has died. The test prints how long other
// writes take meanwhile.
func TestKeysExpireTogether(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	store, n := dial(t, endpoints(c)...), *expiringKeys
	// All leases end at the same moment, which is late enough to grant them.
	end := time.Now().Add(2*time.Second + time.Duration(n)*400*time.Microsecond)
	begun, err := store.Put(t.Context(), "other", nil)
	if err != nil {
		t.Fatal(err)
	}
	var deleted atomic.Int64
	go func() {
		live := map[string]bool{}
		for event, err := range store.Watch(t.Context(), "live/", begun.Revision) {
			if err != nil {
				return // the count below stays short
			}
			for _, change := range event.Changes {
				if change.Deleted && live[change.Key] {
					deleted.Add(1)
				}
				live[change.Key] = !change.Deleted
			}
		}
	}()
	var writers sync.WaitGroup
	for first := range 64 {
		writers.Go(func() {
			for i := first; i < n && !t.Failed(); i += 64 {
				_, err := store.PutWithTTL(t.Context(), fmt.Sprint("live/", i), []byte("10.0.0.1:80"), max(time.Until(end), client.MinTTL))
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	left := time.Until(end)
	var took []time.Duration
	for limit := end.Add(10 * harness.Patience); deleted.Load() < int64(n); time.Sleep(time.Millisecond) {
		sent := time.Now()
		if _, err := store.Put(t.Context(), "other", nil); err != nil || sent.After(limit) {
			t.Fatalf("the watcher has seen %d of %d keys come and go: %v", deleted.Load(), n, err)
		}
		if time.Now().After(end) {
			took = append(took, time.Since(sent))
		}
	}
	if slices.Sort(took); len(took) > 0 {
		t.Logf("%d keys were written %s before their end, and seen gone %s after it. %d other writes meanwhile: p99 %s, longest %s",
			n, left, time.Since(end), len(took), took[len(took)*99/100], took[len(took)-1])
	}
}
