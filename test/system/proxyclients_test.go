//go:build linux

package system

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/stall"
)

var realWaits = flag.Bool("proxy.real-waits", false, "wait for longer than nginx does, and run TestWaitersOutlastFrozenLeader")

// plainNginx starts nginx with its defaults and a few more directives.
func plainNginx(t *testing.T, directives string, urls ...string) balancer {
	t.Helper()
	servers := ""
	for _, url := range urls {
		servers += "server " + strings.TrimPrefix(url, "http://") + ";"
	}
	return startBalancer(t, "nginx", `upstream localhost {`+servers+`}
map $http_prefer $sooner { "respond-async, wait=5" "respond-async, wait=1"; }
server { listen LISTEN; location / { proxy_pass http://localhost; `+directives+` } }`)
}

// If this fails, standbys that wait for a lock make nginx drop all nodes, or lose their places.
func TestWaitersBehindNginx(t *testing.T) {
	t.Parallel()
	needPrograms(t, "nginx", "python3", "node")
	c := harness.Start(t, 3)
	directives, rounds, shortWait := "proxy_set_header Prefer $sooner;", 2, 3*time.Second
	if *realWaits {
		directives, rounds, shortWait = "", 14, 70*time.Second
	}
	b := plainNginx(t, directives, endpoints(c)...)
	url, node := "http://"+b.address, c.Nodes[0]
	held := harness.Decode[wire.Granted](t, node.Acquire(t, "job", nil, wire.Acquire{Holder: "holder", TTLMs: 600_000}))
	node.Acquire(t, "busy", nil, wire.Acquire{Holder: "holder", TTLMs: 600_000})

	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	tokens := make([]string, len(ourClients))
	for i, name := range ourClients {
		all.Go(func() { tokens[i] = callWith(t, name, url, "lock", "job", time.Hour) })
		harness.Await(t, name+" to wait", func() bool { return node.Status(t).Counts.Waiters == int64(i+1) })
	}
	for round := 1; round <= rounds; round++ {
		harness.Await(t, fmt.Sprintf("each waiter to get %d answers", round), func() bool {
			log, _ := os.ReadFile(filepath.Join(b.dir, "access.log"))
			answers, waiters := map[string]int{}, 0
			for line := range strings.Lines(string(log)) {
				if answers[line]++; strings.HasPrefix(line, "202 ") && answers[line] == round {
					waiters++
				}
			}
			return waiters == len(ourClients)
		})
	}
	for _, name := range ourClients {
		all.Go(func() {
			if verdict := callWith(t, name, url, "lock", "busy", shortWait); verdict != string(wire.CodeLockHeld) {
				t.Errorf("the wait of %s ended with %s", name, verdict)
			}
		})
	}
	node.Release(t, "job", nil, held.LeaseID)
	all.Wait()
	var want []string
	for i := range ourClients {
		want = append(want, strconv.FormatUint(held.Token+2+uint64(i), 10))
	}
	if !slices.Equal(tokens, want) {
		t.Errorf("%s got the tokens %q, want %q", ourClients, tokens, want)
	}
}

// If this fails, a leader that freezes costs those who wait there over HTTP their places. They have only a
// few seconds to spare, so this needs an idle machine.
func TestWaitersOutlastFrozenLeader(t *testing.T) {
	if !*realWaits {
		t.Skip("needs -proxy.real-waits")
	}
	needPrograms(t, "python3", "node")
	c := harness.Start(t, 3)
	leader := c.Leader()
	others := c.Others(leader)
	held := harness.Decode[wire.Granted](t, leader.Acquire(t, "job", nil, wire.Acquire{Holder: "holder", TTLMs: 600_000}))
	urls := leader.URL + "," + others[0].URL + "," + others[1].URL
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	waiters := []string{"go", "python", "javascript"} // the command line has a link
	for i, name := range waiters {
		all.Go(func() { callWith(t, name, urls, "lock", "job", time.Hour) })
		harness.Await(t, name+" to wait", func() bool { return leader.Status(t).Counts.Waiters == int64(i+1) })
	}
	leader.Pause()
	defer leader.Resume()
	harness.Await(t, "another leader", func() bool { return others[0].Role() == "leader" || others[1].Role() == "leader" })
	over := others[0].Status(t).ClockMs + fsm.AbsenceMs + 2000
	harness.Await(t, "the time to come back to end", func() bool {
		others[0].Put(t, "clock", "moves", nil)
		status := others[0].Status(t)
		if status.Counts.Waiters != int64(len(waiters)) {
			t.Fatalf("%d waiters are left", status.Counts.Waiters)
		}
		return status.ClockMs > over
	})
	others[0].Release(t, "job", nil, held.LeaseID)
	all.Wait()
}

// If this fails, a client says "not applied" about a write that was applied, because a proxy has sent it
// again and passed on only the second answer.
func TestVerdictsThroughResendingProxy(t *testing.T) {
	t.Parallel()
	needPrograms(t, "python3", "node")
	const most = 40
	node := harness.Start(t, 1, "--max-per-address", strconv.Itoa(most)).Nodes[0]
	address := node.Flag("--http")
	crowded := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 78)}}
	for range most {
		conn, err := crowded.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
			t.Fatal(err)
		}
	}
	relay := func(dialer *net.Dialer) http.Handler {
		return &httputil.ReverseProxy{
			Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", address },
			Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true},
		}
	}
	// The first copy of a write is applied, and its answer lost. All others are refused for a limit.
	serving, refusing := relay(new(net.Dialer)), relay(crowded)
	var seen sync.Map
	flaky := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Upgrade")
		if r.Method == http.MethodGet {
			serving.ServeHTTP(w, r)
		} else if _, again := seen.LoadOrStore(r.URL.Path, true); again {
			refusing.ServeHTTP(w, r)
		} else {
			serving.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(flaky.Close)
	upstream := flaky.Listener.Addr().String()
	for program, config := range map[string]string{
		"nginx": fmt.Sprintf(`upstream localhost { server %s max_fails=0; server %[1]s max_fails=0; }
server { listen LISTEN; location / { proxy_pass http://localhost; } }`, upstream),
		"haproxy": "listen kv\nmode http\nbind LISTEN\noption http-server-close\nretries 1\nretry-on empty-response\nserver n1 " + upstream,
	} {
		t.Run(program, func(t *testing.T) {
			url := "http://" + startBalancer(t, program, config).address
			var all sync.WaitGroup
			for _, name := range ourClients {
				all.Go(func() {
					runs := 0
					err := stall.Retry(t, stall.Noticeable, func() error { // a stall may use up the time before the write is sent
						runs++
						key := fmt.Sprintf("%s/%s/%d", program, name, runs)
						verdict := callWith(t, name, url, "put", key, 2*time.Second)
						if a, err := node.Try("GET", harness.KV(key), nil, nil); err != nil || a.Status != http.StatusOK {
							return fmt.Errorf("%s wrote nothing: %s", name, verdict)
						}
						if verdict != string(wire.Unknown) { // no stall excuses this
							t.Errorf("%s says %s about a write that was applied", name, verdict)
						}
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
		})
	}
}
