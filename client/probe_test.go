package client_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a target on a slow line never recovers from one timeout: each later try begins with a probe, and
// then has too little time left.
func TestProbeOnSlowLine(t *testing.T) {
	const roundTrip = 2 * time.Second
	// fail makes both targets doubtful, and then slows the line.
	fail := func(s *site, play node) {
		s.set(faults{node: badGateway})
		s.tryEach(client.Ordinary, 2, time.Second)
		s.set(faults{node: ofStoreAfter(roundTrip, play)})
	}
	runAtSites(t, []siteCase{
		{"a write keeps its time", plainHTTP, 2, func(s *site) {
			s.set(faults{node: ofStoreAfter(0, script("ok"))})
			s.must(s.put())
			fail(s, script("ok"))
			s.must(s.put())
		}},
		{"a renewal needs none at a known node", plainHTTP, 2, func(s *site) {
			server := &lockServer{ttl: 5 * time.Second}
			s.set(faults{node: ofStoreAfter(0, server.play)})
			lease, err := s.client.Lock(s.Context(), "k", client.LockOptions{TTL: server.ttl})
			s.must(err)
			fail(s, server.play)
			<-time.After(3 * server.ttl)
			s.must(context.Cause(lease.Context()))
		}},
	})
}

// ofStoreAfter plays a node that names its store, and whose responses take d to arrive.
func ofStoreAfter(d time.Duration, play node) node {
	return func(r *http.Request) (*http.Response, error) {
		response, err := play(r)
		response.Header.Set(wire.HeaderStore, "store")
		<-time.After(d)
		return response, err
	}
}
