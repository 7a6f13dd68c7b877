package httpapi_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program that pages forward through the decisions misses some without noticing.
func TestDecisionsOldestFirst(t *testing.T) {
	s := newSite(t)
	refuse := func(n int) {
		for range n {
			s.node.mu.Lock()
			s.node.apply(fsm.NewCommand(fsm.Request{}, &fsm.Put{Key: "k"}))
			s.node.mu.Unlock()
		}
	}
	type page struct {
		Seqs         []uint64
		Next, Missed uint64
	}
	check := func(query string, want page) {
		t.Helper()
		answer := decode[wire.Decisions](s.do("GET", "/v1/decisions?order=asc&"+query, "").is(200, ""))
		got := page{Next: answer.Next, Missed: answer.Missed}
		for _, d := range answer.Decisions {
			got.Seqs = append(got.Seqs, d.Seq)
		}
		equal(t, query, want, got)
	}
	s.acquire("k", "A")
	refuse(3)
	s.acquire("other", "B")
	check("after=1&limit=3", page{Seqs: []uint64{2, 3, 4}, Next: 4})
	check("after=4&limit=3", page{Seqs: []uint64{5}})
	check("before=3", page{Seqs: []uint64{1, 2}})
	check("outcome=applied&limit=1", page{Seqs: []uint64{1}, Next: 4})
	check("after=9", page{})
	refuse(fsm.MaxEvents - 1) // pushes out 2 and 3
	check("after=0&limit=2", page{Seqs: []uint64{1, 4}, Next: 4, Missed: 2})
	s.do("GET", "/v1/decisions?order=oldest", "").fails(wire.CodeInvalidRequest)
}
