package httpapi_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, nobody can read a list of several pages after a restore, or gets values from a past that
// the restore has replaced.
func TestReadAtRevisionOfRestore(t *testing.T) {
	for _, from := range []string{"this cluster", "another cluster"} {
		t.Run(from, func(t *testing.T) {
			source := newSite(t)
			s := source
			if from == "another cluster" {
				s = newSite(t)
				source.node.do(t, &fsm.FoundCluster{ClusterID: "lost"})
			}
			source.do("PUT", "/v1/kv/app/a", "old").is(201, wire.Applied)
			source.do("PUT", "/v1/kv/app/b", "old").is(201, wire.Applied)
			image := source.do("GET", "/v1/backup", "").is(200, "").body
			for range 5 {
				s.do("PUT", "/v1/kv/app/b", "bad")
			}
			replaced := s.node.state.Revision()
			s.do("POST", "/v1/restore", image).is(200, wire.Applied)
			at := func(revision uint64) *answer {
				return s.do("GET", fmt.Sprint("/v1/kv/app/b?revision=", revision), "")
			}

			first := decode[wire.List](s.do("GET", "/v1/kv?prefix=app/&limit=1", "").is(200, ""))
			r := &listReader{s, first.StoreRevision}
			r.mustRead("app/a", "app/b", "")
			s.do("PUT", "/v1/kv/app/b", "new").is(200, wire.Applied)
			r.mustRead("app/a", "app/b", "")
			equal(t, "value at the restore", "old", at(r.revision).is(200, "").body)
			if e := s.follow(fmt.Sprint("?after=", r.revision), lines).next(); e.Revision != r.revision+1 {
				t.Errorf("a watch from the restore begins with %+v", e)
			}
			at(r.revision - 1).fails(wire.CodeCompacted)
			at(replaced).fails(wire.CodeCompacted)

			s.do("POST", "/v1/restore", s.do("GET", "/v1/backup", "").body).is(200, wire.Applied)
			equal(t, "value at the earlier restore", "old", at(r.revision).is(200, "").body)
			r.page("app/a").fails(wire.CodeCompacted)
			at(replaced).fails(wire.CodeCompacted)
		})
	}
}
