package httpapi_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a caller that knows revisions of an earlier cluster misses changes, mixes the keys of
// two clusters, or has a request run that the store can't know to be new.
func TestRevisionsOfAnotherStore(t *testing.T) {
	const other = "Fence-Store: 0123456789abcdef"
	s := newSite(t)
	s.node.do(t, &fsm.FoundCluster{ClusterID: "c1", Above: 1000})
	id := s.do("PUT", "/v1/kv/k", "v", "Request-Id: first").is(201, wire.Applied).header.Get(wire.HeaderStore)
	if id == "" || id == "c1" {
		t.Fatalf("the store's ID is %q, want one that keeps the cluster's ID from strangers", id)
	}
	own := wire.HeaderStore + ": " + id
	for _, target := range []string{"/v1/kv?revision=1001", "/v1/kv/k?revision=1001", "/v1/locks?after=a", "/v1/decisions?after=1"} {
		s.do("GET", target, "", own).is(200, "").has(wire.HeaderStore, id)
		s.do("GET", target, "", other).has(wire.HeaderStore, id).fails(wire.CodeCompacted)
	}
	s.do("GET", "/v1/kv/k?wait=1s", "", `If-None-Match: "1001"`, other).fails(wire.CodeCompacted)
	equal(t, "status of a watch", 410, s.connect(t.Context(), "/v1/watch?after=1001", other).StatusCode)

	s.do("PUT", "/v1/kv/k", "v", "Request-Id: second", "Request-Base: 5000", other).fails(wire.CodeRequestExpired)
	s.do("PUT", "/v1/kv/k", "v", "Request-Id: first", "Request-Base: 5000", other).is(201, wire.Replayed)
	s.do("PUT", "/v1/kv/k", "v", "Request-Id: third", "Request-Base: 1001", own).is(200, wire.Applied)
}

// If this fails, a caller without Fence-Store continues in a new cluster, and never learns that the keys of
// the old one are gone.
func TestForeignRevisionsWithoutStoreID(t *testing.T) {
	s := newSite(t)
	s.node.do(t, &fsm.Raise{Level: fsm.KnownLevel()})
	s.node.do(t, &fsm.FoundCluster{ClusterID: "c1", Above: 1000})
	s.do("PUT", "/v1/kv/k", "v").is(201, wire.Applied)
	for after, want := range map[string]int{"0": 200, "1": 410, "999": 410, "1000": 200, "1001": 200} {
		equal(t, "status of a watch after "+after, want, s.connect(t.Context(), "/v1/watch?after="+after).StatusCode)
	}
	equal(t, "status of a browser's watch", 410, s.connect(t.Context(), "/v1/watch?after=0", "Last-Event-ID: 999").StatusCode)
	s.do("GET", "/v1/kv?revision=999&after=a", "").fails(wire.CodeCompacted)
	s.do("GET", "/v1/kv/k?revision=999", "").fails(wire.CodeCompacted)
	s.do("GET", "/v1/kv?revision=1000", "").is(200, "")
}
