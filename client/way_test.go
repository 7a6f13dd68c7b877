package client_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The budget has four connections, or two for following. It gets one more every 15 s.

// If this fails, a fleet sends overloaded nodes more handshakes than they can serve, or never finishes one.
func TestOpeningLinks(t *testing.T) {
	runAtSites(t, []siteCase{
		{"a slow attempt doubles the next timeout", onlyLinks, 1, func(s *site) {
			s.set(faults{handshake: 8 * time.Second})
			s.must(s.retry(client.Urgent, 15*time.Second))
			s.wantDials(2)
		}},
		{"another attempt costs budget", onlyLinks, 3, func(s *site) {
			s.set(faults{handshake: never})
			s.tryEach(client.Prompt, 3, time.Second)
			s.retry(client.Prompt, 10*time.Second)
			s.wantDials(3)
		}},
		{"a second handshake at a time costs budget", onlyLinks, 7, func(s *site) {
			s.set(faults{handshake: never})
			s.tryEach(client.Urgent, 7, time.Second)
			s.wantDials(1 + 4)
		}},
		{"a follower's second link costs budget", onlyLinks, 7, func(s *site) {
			s.set(faults{handshake: 1500 * time.Millisecond})
			s.tryEach(client.Prompt, 7, 2*time.Second)
			s.wantDials(1 + 2)
		}},
		{"a quick handshake is refunded", onlyLinks, 7, func(s *site) {
			s.set(faults{only: "n1", handshake: never})
			s.tryEach(client.Urgent, 7, time.Second)
			s.wantDials(7)
		}},
		{"a dial that reaches no server is refunded", onlyLinks, 7, func(s *site) {
			s.must(s.try(client.Prompt, 0, time.Second))
			s.set(faults{firewall: true})
			s.tryEach(client.Prompt, 7, 3*time.Second)
			s.wantDials(7)
		}},
		{"two dropped handshakes make a follower pause", onlyLinks, 1, func(s *site) {
			s.set(faults{handshake: 2 * time.Second, dropped: true})
			for len(s.dialed()) < 3 {
				s.try(client.Patient, 0, never)
				<-time.After(100 * time.Millisecond)
			}
			lines := s.dialed()
			if pause := lines[2].dialedAt.Sub(lines[1].dialedAt) - 2*time.Second; pause < 5*time.Second {
				s.Errorf("got a pause of %s, want at least 5s", pause)
			}
		}},
		{"no fallback follows a slow handshake", onlyLinks, 1, func(s *site) {
			s.set(faults{handshake: 4 * time.Second, noUpgrade: true})
			s.retry(client.Ordinary, 10*time.Second)
			s.wantDials(3)
		}},
		{"a slow handshake gives the Upgrade more time", onlyLinks, 1, func(s *site) {
			s.set(faults{handshake: time.Second, upgrade: 3 * time.Second})
			s.must(s.retry(client.Ordinary, 5*time.Second))
			s.wantDials(1)
		}},
		{"the fallback costs budget", onlyLinks, 5, func(s *site) {
			s.set(faults{upgrade: never})
			s.tryEach(client.Ordinary, 5, 3*time.Second)
			s.wantDials(5 + 4)
		}},
	})
}

// If this fails, a program floods a node that is only slow, or has no budget left when its lock needs some.
func TestBudgetForReplacements(t *testing.T) {
	runAtSites(t, []siteCase{
		{"replacing a link that was slow to open costs budget", onlyLinks, 1, func(s *site) {
			s.set(faults{handshake: time.Second, node: func(*http.Request) (*http.Response, error) {
				return problem(wire.CodeNoLeader, wire.Facts{}), nil
			}})
			s.retry(client.Ordinary, 15*time.Second)
			s.wantDials(1 + 4)
		}},
		{"the last connection is for another target", onlyLinks, 2, func(s *site) {
			s.must(s.retry(client.Urgent, 0))
			s.forget()
			s.set(faults{only: "n1", handshake: never})
			s.retry(client.Urgent, 3*time.Second)
			s.wantDials(1 + 3)
			s.must(s.try(client.Urgent, 1, time.Second))
		}},
		{"a replacement that a node serves quickly is refunded", allProtocols, 1, func(s *site) {
			for range 10 {
				s.must(s.retry(client.Urgent, 0))
				s.forget()
				s.try(client.Urgent, 0, 1100*time.Millisecond)
			}
		}},
		{"a replacement that serves no call is not refunded", allProtocols, 1, func(s *site) {
			s.set(faults{node: respondsAfter(never)})
			for range 10 {
				s.try(client.Urgent, 0, 1100*time.Millisecond)
			}
			s.wantDials(1 + 4)
		}},
		{"a proxy's own response is no refund", []protocol{http1}, 1, func(s *site) {
			for range 10 {
				s.set(faults{node: respondsAfter(never)})
				s.try(client.Urgent, 0, 1100*time.Millisecond)
				s.set(faults{node: badGateway})
				s.retry(client.Urgent, 0)
			}
			s.wantDials(1 + 4)
		}},
		{"a proxy's errors share one replacement", []protocol{http1}, 1, func(s *site) {
			s.set(faults{node: respondsAfter(never)})
			s.try(client.Urgent, 0, 1100*time.Millisecond)
			s.set(faults{node: badGateway})
			s.retry(client.Urgent, 3*time.Second)
			s.set(faults{})
			s.must(s.retry(client.Urgent, 0))
			s.wantDials(2)
		}},
		{"ordinary calls leave half of the budget", []protocol{http2}, 1, func(s *site) {
			s.set(faults{node: respondsAfter(never)})
			s.retry(client.Ordinary, 10*time.Second)
			s.wantDials(1 + 2)
		}},
		{"a handshake outlasts a timeout", plainHTTP, 1, func(s *site) {
			s.set(faults{handshake: 2 * time.Second})
			s.try(client.Urgent, 0, time.Second)
			<-time.After(2 * time.Second)
			s.must(s.retry(client.Urgent, 0))
			s.wantDials(1)
		}},
		{"an urgent request keeps its connection after a timeout", []protocol{http1}, 1, func(s *site) {
			s.set(faults{node: respondsAfter(2 * time.Second)})
			s.try(client.Urgent, 0, time.Second)
			<-time.After(2 * time.Second)
			s.must(s.try(client.Urgent, 0, never))
			s.wantDials(1)
		}},
	})
}

// If this fails, a program loses its lock or its calls at a healthy cluster, because NAT has forgotten it.
func TestSilentConnections(t *testing.T) {
	runAtSites(t, []siteCase{
		{"a lock is kept, again and again", allProtocols, 1, func(s *site) {
			lease := s.lock(faults{})
			for range 12 {
				<-time.After(8 * time.Second)
				s.forget()
			}
			s.must(context.Cause(lease.Context()))
		}},
		{"a lock is kept while a proxy loses most renewals", plainHTTP, 1, func(s *site) {
			lease := s.lock(faults{})
			serve := s.faultsAt("n1").node
			var renewals atomic.Int64
			s.set(faults{node: func(r *http.Request) (*http.Response, error) {
				if strings.HasPrefix(r.URL.Path, wire.RouteRenew) && renewals.Add(1)%7 != 2 {
					<-time.After(never)
				}
				return serve(r)
			}})
			<-time.After(90 * time.Second)
			s.must(context.Cause(lease.Context()))
		}},
		{"idle siblings are retired", allProtocols, 1, func(s *site) {
			s.set(faults{node: respondsAfter(100 * time.Millisecond)})
			s.burst(8)
			forgotten := s.forget()
			s.must(s.put())
			<-time.After(5 * time.Second)
			for i, l := range forgotten {
				if !l.closed.Load() {
					s.Errorf("connection %d is still open", i)
				}
			}
		}},
		{"many calls share a replacement", []protocol{links, http2}, 1, func(s *site) {
			s.must(s.put())
			s.forget()
			s.set(faults{handshake: 100 * time.Millisecond})
			s.try(client.Ordinary, 0, time.Second)
			s.burst(8)
			s.wantDials(2)
		}},
		{"a slow call outlasts its connection's retirement", allProtocols, 1, func(s *site) {
			s.set(faults{node: respondsAfter(3 * time.Second)})
			slow := make(chan error, 1)
			go func() { slow <- s.try(client.Ordinary, 0, never) }()
			s.try(client.Urgent, 0, 1100*time.Millisecond)
			s.set(faults{})
			s.must(s.retry(client.Urgent, 0))
			s.must(<-slow)
		}},
		{"it stays in use if there is no other", []protocol{http2}, 1, func(s *site) {
			s.set(faults{node: respondsAfter(never)})
			s.try(client.Ordinary, 0, time.Second)
			s.set(faults{firewall: true})
			s.must(s.retry(client.Ordinary, time.Second))
		}},
	})
}

// If this fails, trouble with DNS stops a program, or sends its data to an address that is somebody else's by now.
func TestLookups(t *testing.T) {
	failure, removed := &net.DNSError{Err: "server failure"}, &net.DNSError{Err: "no such host", IsNotFound: true}
	reconnects := func(scheme string, f faults, want bool) func(*site) {
		return func(s *site) {
			s.connect(scheme, 1)
			s.must(s.put())
			<-time.After(2 * time.Minute) // the connection closes
			s.set(f)
			if err := s.put(); (err == nil) != want {
				s.Errorf("got %v, want success: %t", err, want)
			}
		}
	}
	keepsLock := func(s *site) {
		lease := s.lock(faults{lookup: 5 * time.Second})
		<-time.After(time.Minute)
		s.must(context.Cause(lease.Context()))
	}
	runAtSites(t, []siteCase{
		{"a slow lookup serves the next try", allProtocols, 1, keepsLock},
		{"slow lookups run side by side", allProtocols, 5, keepsLock},
		{"old addresses outlast a failure", allProtocols, 1, reconnects("https://", faults{lookupError: failure}, true)},
		{"old addresses outlast silence", allProtocols, 1, reconnects("https://", faults{lookup: never}, true)},
		{"old addresses need TLS", onlyLinks, 1, reconnects("http://", faults{lookupError: failure}, false)},
		{"old addresses end with the name", onlyLinks, 1, reconnects("https://", faults{lookupError: removed}, false)},
	})
}

// If this fails, writes take seconds behind a firewall, or never go directly to the leader.
func TestUnlistedLeader(t *testing.T) {
	writesAt := func(want string, f faults) func(*site) {
		return func(s *site) {
			var last atomic.Value
			f.only, f.node = "n2", func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodPut {
					last.Store(r.Host)
				}
				return nodeOf("ours", "https://n2")(r)
			}
			s.set(f)
			for range 5 {
				began := time.Now()
				s.must(s.put())
				if took := time.Since(began); took > 0 {
					s.Errorf("a put took %s", took)
				}
				<-time.After(900 * time.Millisecond)
			}
			if last.Load() != want {
				s.Errorf("the last put went to %s, want %s", last.Load(), want)
			}
			s.wantDials(2)
		}
	}
	runAtSites(t, []siteCase{
		{"no call waits for it", allProtocols, 1, writesAt("n1", faults{firewall: true})},
		{"it is used once it works", allProtocols, 1, writesAt("n2", faults{handshake: 1500 * time.Millisecond})},
		{"a lock opens one connection to it", allProtocols, 1, func(s *site) {
			s.set(faults{only: "n2", handshake: 400 * time.Millisecond, node: nodeOf("ours", "https://n2")})
			_, err := s.client.Lock(s.Context(), "k", client.LockOptions{TTL: 3 * time.Second})
			s.must(err)
			<-time.After(10 * time.Second)
			s.wantDials(2)
		}},
	})
}

// If this fails, each change sends a part of the fleet to other nodes, because a new report cancels a renewal.
func TestCanceledRenewal(t *testing.T) {
	runAtSites(t, []siteCase{{"it is no fault of the node", allProtocols, 2, func(s *site) {
		var renewals atomic.Int64
		s.set(faults{node: func(r *http.Request) (*http.Response, error) {
			if r.Host != "n1" {
				s.Errorf("%s went to %s", r.URL.Path, r.Host)
			}
			if strings.HasPrefix(r.URL.Path, wire.RouteRenew) {
				renewals.Add(1)
				<-time.After(time.Second)
			}
			return answer(http.StatusOK, wire.Granted{LeaseID: "lease", TTLMs: 15_000, RemainingMs: 15_000}), nil
		}})
		reporter := s.client.NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}})
		defer reporter.Close()
		for revision := range uint64(3) {
			reporter.Healthy(&client.Tree{Revision: revision + 1})
			<-time.After(5500 * time.Millisecond)
		}
		if got := renewals.Load(); got != 3 {
			s.Errorf("got %d renewals, want 3", got)
		}
	}}})
}

// tryEach makes one try at each of the first endpoints.
func (s *site) tryEach(t client.Traffic, endpoints int, limit time.Duration) {
	for endpoint := range endpoints {
		s.try(t, endpoint, limit)
	}
}

// burst makes many tries at once, which must all succeed.
func (s *site) burst(tries int) {
	var all sync.WaitGroup
	for range tries {
		all.Go(func() {
			if err := s.try(client.Ordinary, 0, time.Second); err != nil {
				s.Error(err)
			}
		})
	}
	all.Wait()
}

func (s *site) put() error {
	_, err := s.client.Put(s.Context(), "k", nil)
	return err
}

// lock takes a lock with the default TTL.
func (s *site) lock(f faults) *client.Lease {
	f.node = (&lockServer{ttl: client.DefaultTTL}).play
	s.set(f)
	lease, err := s.client.Lock(s.Context(), "k", client.LockOptions{})
	s.must(err)
	return lease
}

// badGateway plays a proxy that responds itself.
func badGateway(*http.Request) (*http.Response, error) {
	return answer(http.StatusBadGateway, strings.Repeat("an error page ", 20), wire.HeaderNode+": "), nil
}
