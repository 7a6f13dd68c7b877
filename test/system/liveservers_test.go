//go:build linux

package system

import (
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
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
	"github.com/fencekv/fencekv/test/kit/harness"
)

var (
	expiringKeys = flag.Int("expiring-keys", 2_000, "leases with keys that expire together")
	noQuorum     = flag.Duration("no-quorum", 7*time.Second, "how long the cluster of TestLiveServers has no quorum")
)

// If this fails, a site that follows the page loses requests because of its store or of a deploy, or sends
// them to dead servers.
func TestLiveServers(t *testing.T) {
	t.Parallel()
	needTools(t, "haproxy", "curl")
	s := startSite(t)
	c := s.cluster
	a, b := s.register("a"), s.register("b")
	s.serves("a", "b")
	stopRequests := s.sendRequests()

	s.enter("a frozen leader")
	frozen := c.Leader()
	frozen.Pause()
	harness.Await(t, "another leader", func() bool {
		return slices.ContainsFunc(c.Others(frozen), func(n *harness.Node) bool { return n.Role() == "leader" })
	})
	s.passTime(2 * time.Second)
	frozen.Resume()

	s.enter("no quorum")
	down := c.Others(c.Leader())
	for _, n := range down {
		n.Kill()
	}
	s.passTime(*noQuorum)
	for _, n := range down {
		n.Start()
	}
	c.AwaitReady()
	s.areListed(a, b)

	s.enter("a restore")
	c.Operator.Run("fencekv backup saved; fencekv restore saved --yes")
	s.areListed(a, b)
	s.serves("a", "b")

	s.enter("a rolling restart")
	newA := s.register("new-a")
	s.serves("a", "b", "new-a") // --drain covers one reload, and not a second one before it
	a.stop()
	s.serves("b", "new-a")
	newB := s.register("new-b")
	s.serves("b", "new-a", "new-b")
	b.stop()
	s.serves("new-a", "new-b")

	s.enter("a pause of fencekv register")
	_ = newB.Signal(syscall.SIGSTOP)
	s.serves("new-a")
	_ = newB.Signal(syscall.SIGCONT)
	s.serves("new-a", "new-b")
	stopRequests()

	newA.Kill()
	s.serves("new-b")
}

// site is a cluster, a load balancer and servers, which run the commands of the page.
type site struct {
	*testing.T
	cluster *harness.Production
	dir     string
	address string // of the load balancer
	page    string

	phase    atomic.Value // what the test does at the moment
	answered atomic.Int64
}

func startSite(t *testing.T) *site {
	p := harness.StartProduction(t)
	s := &site{T: t, cluster: p, dir: p.Operator.Home}
	s.address = s.freeAddress()
	s.page = strings.ReplaceAll(readPage(t, examples+"live-servers/README"), "127.0.0.1:8000", s.address)
	s.cluster.Operator.Write("haproxy.tmpl", s.fromPage("(?s)```text\n(.*?)```"))
	s.start("render", s.fromPage(`(fencekv render (?:.*\\\n)*.*)`))
	harness.Await(t, "render has made the file", func() bool {
		_, err := os.Stat(filepath.Join(s.dir, "haproxy.cfg"))
		_, reloading := os.Stat(filepath.Join(s.dir, ".haproxy.cfg.reload"))
		return err == nil && reloading != nil
	})
	s.start("haproxy", s.fromPage("`(haproxy -W [^`]*)`"))
	s.serves("none")
	return s
}

func (s *site) fromPage(pattern string) string {
	return regexp.MustCompile(pattern).FindStringSubmatch(s.page)[1]
}

func (s *site) freeAddress() string {
	free, err := local.FreeAddresses(1)
	if err != nil {
		s.Fatal(err)
	}
	return free[0]
}

func (s *site) start(name, command string) *local.Process {
	argv := s.cluster.Operator.Argv("bash", "-ec", "exec "+command)
	p := &local.Process{Binary: argv[0], Args: argv[1:], Log: filepath.Join(s.dir, name+".log")}
	if err := p.Start(); err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() {
		_ = p.Signal(syscall.SIGCONT)
		if p.Signal(syscall.SIGTERM) == nil { // it stops its children
			<-p.Ended()
		}
		if s.Failed() {
			s.Logf("%s printed:\n%s", name, p.LogEnd())
		}
	})
	return p
}

// liveServer is fencekv register with its server.
type liveServer struct {
	*local.Process
	key string
}

// register starts a server that responds with its name, and drops its connections at SIGTERM.
func (s *site) register(name string) liveServer {
	address := s.freeAddress()
	s.cluster.Operator.Write(name+".cfg", fmt.Sprintf("frontend f\n mode http\n timeout client 1m\n bind %s\n"+
		" http-request return status 200 content-type text/plain string %s\n", address, name))
	command := strings.NewReplacer(
		"10.0.0.7:8080", address, "localhost:8080", address,
		"-- ./server", "--drain 4s -- haproxy -db -f "+name+".cfg", // a busy machine reloads slowly
	).Replace(s.fromPage(`(fencekv register web/(?:.*\\\n)*.*)`))
	server := liveServer{s.start(name, command), "web/" + address}
	s.areListed(server)
	return server
}

func (l liveServer) stop() {
	_ = l.Signal(syscall.SIGTERM) // if it has ended, requests have failed
	<-l.Ended()
}

func (s *site) areListed(servers ...liveServer) {
	s.Helper()
	for _, server := range servers {
		harness.Await(s, server.key, func() bool {
			a, err := s.cluster.Nodes[0].Try("GET", harness.KV(server.key), nil, nil)
			return err == nil && a.Status == http.StatusOK
		})
	}
}

func (s *site) serves(want ...string) {
	s.Helper()
	harness.Await(s, fmt.Sprintf("HAProxy uses exactly %v", want), func() bool { return slices.Equal(backendsOf(s.address), want) })
}

// sendRequests fails the test at the first request that fails.
func (s *site) sendRequests() (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var sending sync.WaitGroup
	s.phase.Store("the start")
	sending.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			if name, err := askSite(s.address); err != nil || name == "none" {
				s.Errorf("during %s, a request got %q, %v", s.phase.Load(), name, err)
				return
			}
			s.answered.Add(1)
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		sending.Wait()
		s.Logf("%d requests were answered", s.answered.Load())
	})
	s.Cleanup(stop)
	return stop
}

// enter begins a phase, once requests have passed in the last one.
func (s *site) enter(phase string) {
	s.passTime(0)
	s.phase.Store(phase)
}

// passTime lets requests pass for d, and at least some.
func (s *site) passTime(d time.Duration) {
	end, enough := time.Now().Add(d), s.answered.Load()+10
	for time.Now().Before(end) || s.answered.Load() < enough {
		before := s.answered.Load()
		harness.Await(s, "a response", func() bool { return s.Failed() || s.answered.Load() > before })
		if s.Failed() {
			s.FailNow()
		}
	}
}

// askSite returns who answers a request to a load balancer. "none" stands for an error status.
func askSite(address string) (string, error) {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: harness.Patience}
	response, err := web.Get("http://" + address)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "none", nil
	}
	name, err := io.ReadAll(response.Body)
	return string(name), err
}

// backendsOf returns who answers some requests, in order.
func backendsOf(address string) []string {
	seen := map[string]bool{}
	for range 6 {
		name, err := askSite(address)
		if err != nil {
			return nil
		}
		seen[name] = true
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
