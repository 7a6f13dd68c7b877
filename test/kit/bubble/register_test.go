package bubble_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// site is a cluster in which servers register under web/.
type site struct {
	*testing.T
	*bubble.Cluster
	reached atomic.Pointer[bubble.Cluster] // by the servers
	want    map[string]string
}

// atBothLevels runs a story with keys that are plain keys, and with keys that have a lock behind them.
func atBothLevels(t *testing.T, story func(*site)) {
	for level, changes := range map[uint64][]func(*server.Options){fsm.KnownLevel(): nil, fsm.Level2: {bubble.AmongPeersOf(fsm.Level2)}} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 3, changes...)
				if got := s.Leader().Status(t).Level; got != level {
					t.Fatalf("the cluster is at level %d", got)
				}
				story(s)
			})
		})
	}
}

// If this fails, nobody can change a tree until all servers under it have restarted after an upgrade.
func TestRegistrationsFromBeforeFinalize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3, bubble.AmongPeersOf(fsm.Level2))
		s.startServers()
		ctx, c := t.Context(), s.connect(client.Config{})
		before, err := c.Tree(ctx, "web/")
		s.check(err)
		if _, err := c.Lock(ctx, "web/", client.LockOptions{}); client.CodeOf(err) != wire.CodeLockHeld {
			t.Fatalf("at level 2, the lock of the tree gets %v", err)
		}
		_, err = s.Connect(client.Config{Endpoints: []string{s.Leader().URL}}).FinalizeUpgrade(ctx)
		s.check(err)
		lease, err := c.Lock(ctx, "web/", client.LockOptions{Wait: 2 * time.Second})
		s.check(err)
		s.check(lease.Release(ctx))
		time.Sleep(20 * time.Second)
		after, err := c.Tree(ctx, "web/")
		s.check(err)
		if diff := cmp.Diff(before.Keys, after.Keys); diff != "" {
			t.Errorf("the list (-before +after):\n%s", diff)
		}
	})
}

func newSite(t *testing.T, nodes int, changes ...func(*server.Options)) *site {
	s := &site{T: t, Cluster: bubble.Start(t, nodes, changes...), want: map[string]string{}}
	s.reached.Store(s.Cluster)
	return s
}

// connect returns a client of a server.
func (s *site) connect(cfg client.Config) *client.Client {
	cfg.Endpoints = s.Endpoints()
	cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		return s.reached.Load().Dial(ctx, network, address)
	}
	c, err := client.New(cfg)
	s.check(err)
	s.Cleanup(c.Close)
	return c
}

func (s *site) register(c *client.Client, value string, o client.RegisterOptions) *client.Registration {
	r, err := c.Register("web/", []byte(value), o)
	s.check(err)
	context.AfterFunc(s.Context(), func() { _ = r.Close() }) // before any cluster ends
	s.want["web/"+value] = value
	return r
}

// startServers registers servers of all sorts, whose renewals are due at different times.
func (s *site) startServers() {
	for i, ttl := range []time.Duration{0, 0, 0, 0, time.Hour, time.Hour} {
		r := s.register(s.connect(client.Config{PlainHTTP: i%2 == 1}), fmt.Sprint("server-", i), client.RegisterOptions{TTL: ttl})
		s.check(r.Wait(s.Context()))
		time.Sleep(rand.N(time.Second))
	}
	s.listsWithin(0)
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// listsWithin checks the list after d.
func (s *site) listsWithin(d time.Duration) {
	s.Helper()
	time.Sleep(d)
	node := s.Leader()
	got := map[string]string{}
	tree, err := s.Connect(client.Config{Endpoints: []string{node.URL}}).Tree(s.Context(), "")
	s.check(err)
	for key, k := range tree.Keys {
		got[key] = string(k.Value)
	}
	if diff := cmp.Diff(s.want, got); diff != "" {
		s.Fatalf("the list after %s (-want +got):\n%s", d, diff)
	}
}

func (s *site) revision(key string) uint64 { return s.Leader().Entry(s.T, key).Revision }

// If this fails, live servers drop out of a load balancer whenever the store has an election.
func TestRegistrationsOutlastFrozenLeader(t *testing.T) {
	atBothLevels(t, func(s *site) {
		s.startServers()
		before := s.revision("web/server-0")
		s.Leader().Pause(10 * time.Second)
		time.Sleep(12 * time.Second)
		s.listsWithin(0)
		watching, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		seen := 0
		for event, err := range s.Client().Watch(watching, "", before) {
			if err != nil {
				break
			}
			if seen++; event.Changes[0].Deleted {
				s.Errorf("%s was deleted", event.Changes[0].Key)
			}
		}
		if seen < len(s.want)-1 {
			s.Errorf("the watch has seen only %d changes", seen)
		}
	})
}

// If this fails, an outage of the store becomes a lasting outage of the site.
func TestRegistrationsReturn(t *testing.T) {
	for name, disaster := range map[string]func(*site){
		"no quorum": func(s *site) {
			down := s.Others(s.Nodes[rand.N(3)])
			for _, n := range down {
				n.Kill()
			}
			time.Sleep(20 * time.Second)
			s.restart(down)
		},
		"all nodes down": func(s *site) {
			for _, n := range s.Nodes {
				n.Kill()
			}
			time.Sleep(time.Minute)
			s.restart(s.Nodes)
		},
		"cut off": func(s *site) { // the keys expire meanwhile
			s.Net.Silence(bubble.Clients)
			time.Sleep(20*time.Second + rand.N(5*time.Second))
			s.Net.Heal()
		},
		"restore": func(s *site) {
			backup := s.Leader().Send(s.T, "GET", wire.RouteBackup, nil, nil).Body
			_, err := s.Client().Restore(s.Context(), client.RestoreSource{Open: func() (io.ReadCloser, int64, error) {
				return io.NopCloser(bytes.NewReader(backup)), int64(len(backup)), nil
			}})
			s.check(err)
		},
		"new cluster": func(s *site) {
			for _, n := range s.Nodes {
				n.Kill()
			}
			time.Sleep(rand.N(10 * time.Second))
			s.Cluster = bubble.Start(s.T, 3)
			s.reached.Store(s.Cluster)
		},
	} {
		t.Run(name, func(t *testing.T) {
			atBothLevels(t, func(s *site) {
				s.startServers()
				disaster(s)
				s.listsWithin(2 * time.Second)
				s.listsWithin(7 * time.Second) // and they are renewed
			})
		})
	}
}

// restart returns as soon as there is a leader.
func (s *site) restart(nodes []*bubble.Node) {
	for _, n := range nodes {
		n.Start()
	}
	s.Leader()
}

// If this fails, a server can't start before the store, keeps an old value, or stays listed after it has stopped.
func TestRegistrationFromStartToClose(t *testing.T) {
	atBothLevels(t, func(s *site) {
		s.Net.Isolate(bubble.Clients)
		troubles := make(chan error, 10)
		r := s.register(s.connect(client.Config{}), "a", client.RegisterOptions{OnError: func(err error) { troubles <- err }})
		waiting, cancel := context.WithTimeout(s.Context(), 30*time.Second)
		defer cancel()
		err := r.Wait(waiting)
		if _, explained := errors.AsType[*client.UnavailableError](err); !explained || len(troubles) != 1 {
			s.Errorf("without a store, Wait returns %v, after %d calls of OnError", err, len(troubles))
		}
		s.Net.Heal()
		s.listsWithin(2 * time.Second)

		for _, value := range []string{"b", "", "c"} {
			r.Update([]byte("overtaken"))
			r.Update([]byte(value))
			s.check(r.Wait(s.Context()))
			s.want[r.Key()] = value
			s.listsWithin(0)
		}
		written := s.revision(r.Key())
		r.Update([]byte("c"))
		s.listsWithin(20 * time.Second)
		if now := s.revision(r.Key()); now != written {
			s.Errorf("the key was written again at revision %d", now)
		}

		s.Leader().Pause(500 * time.Millisecond)
		r.Update([]byte("under way"))
		synctest.Wait()
		s.check(r.Close())
		r.Update([]byte("too late"))
		clear(s.want)
		s.listsWithin(0)
		s.listsWithin(3 * time.Second)
		if r.Wait(s.Context()) == nil || r.Close() != nil {
			s.Error("after Close, Wait must fail and another Close must not")
		}
	})
}

// If this fails, a server that stops stays listed because a response was lost, or can't stop without the store.
func TestCloseOfRegistrationInTrouble(t *testing.T) {
	atBothLevels(t, func(s *site) {
		c := s.connect(client.Config{})
		known := s.register(c, "known", client.RegisterOptions{})
		s.check(known.Wait(s.Context()))
		deaf := time.Now().Add(1200 * time.Millisecond)
		s.Net.SetRule(func(m sim.Message) (time.Duration, bool) {
			if m.To == bubble.Clients {
				return max(0, time.Until(deaf)), false
			}
			return 0, false
		})
		doubtful := s.register(c, "doubtful", client.RegisterOptions{TTL: time.Hour})
		time.Sleep(500 * time.Millisecond)
		s.check(doubtful.Close())
		delete(s.want, doubtful.Key())
		s.listsWithin(0)

		s.Net.Silence(bubble.Clients)
		began := time.Now()
		if err := known.Close(); err == nil || time.Since(began) > 3100*time.Millisecond {
			s.Errorf("without a store, Close returns %v after %s", err, time.Since(began))
		}
		s.Net.Heal()
		clear(s.want)
		s.listsWithin(3 * time.Second)
	})
}

// If this fails, a server without rights is silently missing, floods the audit log, or stays away once it has them.
func TestRegistrationNeedsRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin, web := wire.NewSecret(), wire.NewSecret()
		s := newSite(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		operator := s.connect(client.Config{AuthToken: admin.Text})
		grant := func(rights ...string) {
			_, err := operator.ChangeAccess(t.Context(), wire.AccessChange{
				Principals:  []wire.Principal{{Name: "web", Grants: []wire.Grant{{Prefix: "web/", Rights: rights}}}},
				Credentials: []wire.Credential{{ID: web.ID, Principal: "web", Sum: web.Sum[:]}},
			})
			s.check(err)
		}
		grant("read")
		var puts atomic.Int64
		counting := s.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
				puts.Add(1)
			}
			s.Nodes[0].Proxy().ServeHTTP(w, r)
		}))
		c := s.Connect(client.Config{Endpoints: []string{counting}, OnlyEndpoints: true, PlainHTTP: true, AuthToken: web.Text})
		refusals := make(chan error, 100)
		r := s.register(c, "a", client.RegisterOptions{OnError: func(err error) { refusals <- err }})
		for range 2 {
			puts.Store(0)
			time.Sleep(2 * time.Minute)
			if n := len(refusals); n != 1 || client.CodeOf(<-refusals) != wire.CodeForbidden || puts.Load() > 20 {
				t.Fatalf("%d calls of OnError and %d puts, want one refusal and a few", n, puts.Load())
			}
			grant("write", "lock")
			harness.Await(t, "the key", func() bool {
				_, err := operator.Get(t.Context(), r.Key())
				return err == nil
			})
			grant("read")
		}
	})
}

// If this fails, a bad new value takes a server out of the list, or holds up the next good one.
func TestRefusedUpdateKeepsRegistration(t *testing.T) {
	atBothLevels(t, func(s *site) {
		refusals := make(chan error, 100)
		r := s.register(s.Client(), "a", client.RegisterOptions{OnError: func(err error) { refusals <- err }})
		s.check(r.Wait(s.Context()))
		r.Update(make([]byte, 2<<20))
		s.listsWithin(time.Minute)
		if len(refusals) != 1 {
			s.Errorf("%d calls of OnError, want 1", len(refusals))
		}
		r.Update([]byte("b"))
		s.want[r.Key()] = "b"
		s.listsWithin(time.Second)
	})
}

// If this fails, the registrations of one large program keep each other from returning.
func TestManyRegistrationsReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		c := s.connect(client.Config{})
		for i := range 600 {
			s.register(c, fmt.Sprint(i), client.RegisterOptions{})
		}
		s.listsWithin(time.Second)
		s.Net.Silence(bubble.Clients)
		time.Sleep(7 * time.Second)
		s.Net.Heal()
		s.listsWithin(2 * time.Second)
	})
}

// If this fails, the registrations of one program overload a store that was slow for a moment, and keep it so.
func TestRegistrationsSpareASilentStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		var dials atomic.Int64 // each try that gets no response costs a connection
		c, err := client.New(client.Config{Endpoints: s.Endpoints(), PlainHTTP: true, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return s.Dial(ctx, network, address)
		}})
		s.check(err)
		t.Cleanup(c.Close)
		for i := range 40 {
			s.register(c, fmt.Sprint(i), client.RegisterOptions{})
		}
		s.listsWithin(time.Second)
		node := s.Leader()
		node.Pause(20 * time.Second)
		time.Sleep(10 * time.Second)
		dials.Store(0)
		time.Sleep(10 * time.Second)
		if n := dials.Load(); n > 20 {
			t.Errorf("%d connections in ten seconds", n)
		}
		s.listsWithin(2 * time.Second)
	})
}

// slowReader gets the responses one by one while slow is set.
type slowReader struct {
	net.Conn
	slow *atomic.Bool
}

func (r slowReader) Read(p []byte) (int, error) {
	if r.slow.Load() {
		time.Sleep(5 * time.Millisecond)
		p = p[:min(len(p), 6)]
	}
	return r.Conn.Read(p)
}

// If this fails, a client multiplies its renewals just when a node has too many of them.
func TestBusyNodeGetsNoCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		var slow atomic.Bool
		c, err := client.New(client.Config{Endpoints: s.Endpoints(), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := s.Dial(ctx, network, address)
			if slow.Load() { // a copy would get through
				return conn, err
			}
			return slowReader{conn, &slow}, err
		}})
		s.check(err)
		t.Cleanup(c.Close)
		const servers = 30
		for i := range servers {
			s.register(c, fmt.Sprint(i), client.RegisterOptions{})
		}
		s.listsWithin(time.Second)
		slow.Store(true)
		before := s.Leader().Status(t).Revision
		s.listsWithin(1500 * time.Millisecond)
		slow.Store(false)
		if renewals := s.Leader().Status(t).Revision - before; renewals != servers {
			t.Errorf("%d servers were renewed %d times", servers, renewals)
		}
	})
}
