package client_test

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// reportingSite is a site whose client keeps a report.
type reportingSite struct {
	*site
	slowRenewals atomic.Int64 // the time that they take at n1
	renewedAt    atomic.Value // the host of the last one
}

func startReport(s *site) *reportingSite {
	r := &reportingSite{site: s}
	s.set(faults{node: r.respond})
	reporter := s.client.NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}})
	s.Cleanup(reporter.Close)
	reporter.Trying(&client.Tree{Revision: 1})
	return r
}

func (s *reportingSite) respond(r *http.Request) (*http.Response, error) {
	if strings.HasPrefix(r.URL.Path, wire.RouteRenew) {
		if r.Host == "n1" {
			<-time.After(time.Duration(s.slowRenewals.Load()))
		}
		s.renewedAt.Store(r.Host)
	}
	response := answer(http.StatusOK, wire.Granted{LeaseID: "lease", TTLMs: 15_000, RemainingMs: 15_000})
	response.Header.Set(wire.HeaderStore, "store")
	return response, nil
}

// loseFirstNode lets the next call at n1 break off. The handshakes of n2 take some time.
func (s *reportingSite) loseFirstNode(handshake time.Duration) {
	s.set(faults{only: "n2", handshake: handshake, node: func(r *http.Request) (*http.Response, error) {
		if r.Host == "n1" {
			return nil, http.ErrAbortHandler
		}
		return s.respond(r)
	}})
}

func (s *reportingSite) wantRenewal(after time.Duration, host string, dials int) {
	s.Helper()
	<-time.After(after)
	if got := s.renewedAt.Load(); got != host {
		s.Errorf("the last renewal was at %v, want %s", got, host)
	}
	s.wantDials(dials)
}

// If this fails, a fleet leaves a node that is only busy, or rollouts miss the consumers of one that hangs.
func TestReportAtSlowNode(t *testing.T) {
	runAtSites(t, []siteCase{
		{"it stays at a busy node", onlyLinks, 3, func(site *site) {
			s := startReport(site)
			s.slowRenewals.Store(int64(1900 * time.Millisecond))
			s.wantRenewal(19*time.Second, "n1", 1)
			s.wantRenewal(2*time.Minute, "n1", 2) // with the standby
		}},
		{"it leaves a node that only answers pings before it is overdue", onlyLinks, 3, func(site *site) {
			s := startReport(site)
			s.slowRenewals.Store(int64(never))
			s.wantRenewal(7400*time.Millisecond, "n2", 2)
		}},
		{"it gets past that node and a frozen one", onlyLinks, 3, func(site *site) {
			s := startReport(site)
			s.slowRenewals.Store(int64(never))
			s.set(faults{only: "n2", handshake: never, node: s.respond})
			s.wantRenewal(9*time.Second, "n3", 3)
		}},
		{"other calls don't wait for its handshake", onlyLinks, 3, func(site *site) {
			s := startReport(site)
			s.loseFirstNode(never)
			<-time.After(9 * time.Second)
			began := time.Now()
			_, err := s.client.Status(s.Context())
			if took := time.Since(began); err != nil || took > time.Second {
				s.Errorf("got %v after %s", err, took)
			}
		}},
		{"it waits for one handshake after its node has gone down", onlyLinks, 3, func(site *site) {
			s := startReport(site)
			s.loseFirstNode(7 * time.Second)
			s.wantRenewal(19*time.Second, "n2", 2)
			s.wantRenewal(2*time.Minute, "n2", 3) // with the standby
		}},
		{"it leaves a second faulty node before it expires", onlyLinks, 3, func(site *site) {
			s := startReport(site)
			s.loseFirstNode(never)
			s.wantRenewal(14900*time.Millisecond, "n3", 3)
		}},
	})
}

// If this fails, a busy node delays the exit of a program that has refused its keys.
func TestCloseAtBusyNode(t *testing.T) {
	runAtSites(t, []siteCase{{"the last report goes to another node", allProtocols, 2, func(site *site) {
		s := &reportingSite{site: site}
		s.set(faults{node: s.respond})
		reporter := s.client.NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}})
		reporter.Trying(&client.Tree{Revision: 1})
		var stored atomic.Bool
		s.set(faults{node: func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPut && r.Host == "n1" {
				<-time.After(10 * time.Millisecond)
				return problem(wire.CodeOverloaded, wire.Facts{}), nil
			}
			stored.CompareAndSwap(false, r.Method == http.MethodPut)
			return s.respond(r)
		}})
		began := time.Now()
		reporter.Refused(&client.Tree{Revision: 1}, errors.New("no"))
		reporter.Close()
		if took := time.Since(began); !stored.Load() || took > 500*time.Millisecond {
			s.Errorf("stored: %t after %s", stored.Load(), took)
		}
	}}})
}
