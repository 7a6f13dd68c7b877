package follow

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// site is a cluster with the configuration conf/v and web/v, and the live servers web/a and web/b.
type site struct {
	t       *testing.T
	cluster atomic.Pointer[bubble.Cluster]
	backup  []byte
	flags   ConsumerFlags

	mu   sync.Mutex
	seen []string // by the consumer, since the last call of expect
	last string
}

// atSites runs a story with one prefix, and with two.
func atSites(t *testing.T, story func(s *site)) {
	t.Parallel()
	for _, prefixes := range []Layers{{"web/"}, {"conf/", "web/"}} {
		t.Run(fmt.Sprint(len(prefixes), " prefixes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{t: t, flags: ConsumerFlags{Prefix: prefixes, Watch: true, Cache: filepath.Join(t.TempDir(), "cache")}}
				s.cluster.Store(bubble.Start(t, 1))
				s.put("conf/v", "1")
				s.put("web/v", "1")
				s.check(s.store().Backup(t.Context(), func(r io.Reader) (err error) {
					s.backup, err = io.ReadAll(r)
					return err
				}))
				s.register("a", time.Hour)
				s.register("b", time.Hour)
				story(s)
			})
		})
	}
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) store() *client.Client { return s.cluster.Load().Client() }
func (s *site) node() *bubble.Node    { return s.cluster.Load().Nodes[0] }

func (s *site) put(key, value string) {
	s.t.Helper()
	_, err := s.store().Put(s.t.Context(), key, []byte(value))
	s.check(err)
}

// register lists a server once, and returns what makes it leave.
func (s *site) register(name string, ttl time.Duration) (leave func()) {
	s.t.Helper()
	granted, err := s.store().PutWithTTL(s.t.Context(), "web/"+name, nil, ttl)
	s.check(err)
	return func() {
		_, err := s.store().Release(s.t.Context(), "web/"+name, granted.LeaseID)
		s.check(err)
	}
}

func (s *site) restore() {
	s.t.Helper()
	_, err := s.store().Restore(s.t.Context(), client.RestoreSource{Open: func() (io.ReadCloser, int64, error) {
		return io.NopCloser(bytes.NewReader(s.backup)), int64(len(s.backup)), nil
	}})
	s.check(err)
}

// replace puts an empty cluster at the same address.
func (s *site) replace() {
	s.node().Kill()
	s.cluster.Store(bubble.Start(s.t, 1))
}

func (s *site) caller() *cli.Caller {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return s.cluster.Load().Dial(ctx, network, address)
	}
	c, err := client.New(client.Config{Endpoints: s.cluster.Load().Endpoints(), Dial: dial})
	s.check(err)
	s.t.Cleanup(c.Close)
	return &cli.Caller{Client: c}
}

// first starts a consumer, which doesn't follow the keys yet.
func (s *site) first() (first *client.Tree) {
	s.t.Helper()
	s.last = ""
	s.check(s.flags.First(s.t.Context(), &cli.App{Stderr: io.Discard}, s.caller(), func(t *client.Tree) error {
		first = t
		return nil
	}))
	s.see(first)
	return first
}

func (s *site) follow(first *client.Tree) {
	trees := s.flags.Follow(s.t.Context(), &cli.App{Stderr: io.Discard}, s.caller(), first)
	go func() {
		for t := range trees {
			s.see(t)
		}
	}()
}

func (s *site) watch() {
	s.t.Helper()
	s.follow(s.first())
	s.expect(time.Second, "a b v1")
}

func (s *site) see(t *client.Tree) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text := describe(t); text != s.last {
		s.seen, s.last = append(s.seen, text), text
	}
}

func describe(t *client.Tree) string {
	var names []string
	for _, key := range slices.Sorted(maps.Keys(t.Keys)) {
		if name, inside := strings.CutPrefix(key, "web/"); inside {
			names = append(names, name+string(t.Keys[key].Value))
		}
	}
	return strings.Join(names, " ")
}

// expect lets time pass, and checks each list that the consumer has got.
func (s *site) expect(d time.Duration, want ...string) {
	s.t.Helper()
	time.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	if diff := cmp.Diff(want, s.seen); diff != "" {
		s.t.Fatalf("lists (-want +got):\n%s", diff)
	}
	s.seen = nil
}

// If this fails, a dead server gets requests for longer than its TTL.
func TestServersLeaveAtOnce(t *testing.T) {
	atSites(t, func(s *site) {
		s.watch()
		leave := s.register("b", time.Hour)
		s.register("a", 2*time.Second)
		s.expect(4*time.Second, "b v1")
		leave()
		s.expect(100*time.Millisecond, "v1")
	})
}

// If this fails, a restore empties the list of servers, delays other changes, or leaves dead servers in it.
func TestServersOutlastRestore(t *testing.T) {
	atSites(t, func(s *site) {
		s.watch()
		s.put("web/v", "2")
		s.expect(time.Second, "a b v2")
		s.restore()
		s.expect(2*time.Second, "a b v1")
		leave := s.register("a", time.Hour)
		s.put("web/v", "3")
		s.expect(time.Second, "a b v3")
		leave()
		s.expect(100*time.Millisecond, "b v3")
		s.expect(6 * time.Second)
		s.expect(2*time.Second, "v3")
	})
}

// If this fails, the time of an outage uses up the time that servers have to return.
func TestSecondBreak(t *testing.T) {
	atSites(t, func(s *site) {
		s.watch()
		s.restore()
		s.expect(3 * time.Second)
		s.register("a", time.Hour)
		s.expect(3 * time.Second)
		s.restore()
		s.expect(6 * time.Second)
		s.node().Kill()
		s.expect(time.Minute)
		s.node().Start()
		s.expect(9 * time.Second)
		s.register("a", time.Hour)
		s.expect(11*time.Second, "a v1")
	})
}

// If this fails, an outage that breaks no connection and causes no error empties the list of servers.
func TestServersOutlastShortOutage(t *testing.T) {
	atSites(t, func(s *site) {
		s.watch()
		s.register("a", 3500*time.Millisecond) // expires during the outage
		s.register("b", 6*time.Second)         // and just after it
		s.node().Pause(4 * time.Second)
		s.expect(8 * time.Second)
		s.register("b", time.Hour)
		s.expect(5 * time.Second)
		s.expect(3*time.Second, "b v1")
	})
}

// If this fails, a server that stops soon after an outage keeps getting requests.
func TestServerLeavesAfterOutage(t *testing.T) {
	atSites(t, func(s *site) {
		s.watch()
		leave := s.register("a", time.Hour)
		s.node().Pause(4 * time.Second)
		s.expect(6 * time.Second)
		leave()
		s.expect(time.Second, "b v1")
	})
}

// If this fails, a new cluster empties the list of servers, or the servers hide that it has no configuration.
func TestServersOutlastCluster(t *testing.T) {
	atSites(t, func(s *site) {
		s.watch()
		s.replace()
		s.expect(7 * time.Second)
		s.put("conf/v", "2")
		s.put("web/v", "2")
		s.expect(time.Second, "a b v2")
		s.register("b", time.Hour)
		s.expect(10*time.Second, "b v2")
	})
}

func TestAllowEmptyKeepsServers(t *testing.T) {
	atSites(t, func(s *site) {
		s.flags.AllowEmpty = true
		s.watch()
		s.replace()
		s.expect(9*time.Second, "a b")
		s.expect(9*time.Second, "")
	})
}

// If this fails, a proxy that starts at a bad moment has no servers, or each start brings dead ones back.
func TestStartWithCache(t *testing.T) {
	atSites(t, func(s *site) {
		leave := s.register("c", time.Hour)
		s.first()
		leave()
		s.first()
		s.expect(0, "a b c v1", "a b v1")

		s.restore()
		s.first()
		s.follow(s.first()) // from a cache that was saved after the restore
		s.register("a", time.Hour)
		s.expect(9*time.Second, "a b v1", "a b v1")
		s.expect(2*time.Second, "a v1")
	})
}

func TestStartDuringOutage(t *testing.T) {
	atSites(t, func(s *site) {
		s.register("a", 2*time.Second)
		s.first()
		s.node().Kill()
		first := s.first()
		s.node().Start()
		s.expect(5*time.Second, "a b v1", "a b v1")
		s.follow(first)
		s.expect(9 * time.Second)
		s.expect(2*time.Second, "b v1")
	})
}

// Without --watch, nothing corrects the first list. It must neither lack live servers nor have dead ones.
func TestSingleRunWaitsForServers(t *testing.T) {
	atSites(t, func(s *site) {
		s.flags.Watch = false
		s.first()
		s.restore()
		time.AfterFunc(2*time.Second, func() { s.register("a", time.Hour) })
		s.first()
		s.expect(0, "a b v1", "a v1")
	})
}

// A turn reads the keys by itself. If this fails, that drops the servers that Follow keeps, or keeps them
// for ever.
func TestTurnKeepsServers(t *testing.T) {
	tree := func(revision uint64, v string, servers ...string) *client.Tree {
		made := &client.Tree{Revision: revision, Keys: map[string]client.TreeKey{"web/v": {Value: []byte(v)}}}
		for _, name := range servers {
			made.Keys["web/"+name] = client.TreeKey{Leased: true}
		}
		return made
	}
	o := (&ConsumerFlags{Prefix: Layers{"web/"}}).NewTreeOrder(tree(1, "1", "a", "b"))
	if got := describe(o.AcceptRead(tree(9, "3", "b"))); got != "a b v3" {
		t.Errorf("the turn has %q", got)
	}
	if got := o.AcceptFollowed(tree(5, "2", "a", "b")); got != nil {
		t.Errorf("an older tree gives %q", describe(got))
	}
	if got := describe(o.AcceptFollowed(tree(5, "2"))); got != "b v3" {
		t.Errorf("the end of the grace time gives %q", got)
	}
}
