package httpapi_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a list at an earlier revision silently misses keys that were deleted since.
func TestListOfThePast(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/app/a", "1").is(201, wire.Applied)
	s.do("PUT", "/v1/kv/app/b", "1").is(201, wire.Applied)
	then := s.node.state.Revision()
	s.do("PUT", "/v1/kv/app/a", "2").is(200, wire.Applied)
	s.do("DELETE", "/v1/kv/app/b", "").is(200, wire.Applied)
	s.do("PUT", "/v1/kv/app/c", "2").is(201, wire.Applied)
	query := "/v1/kv?prefix=app/&values=true&revision=" + wire.FormatNumber(then)
	past := decode[wire.List](s.do("GET", query, "").is(200, ""))
	if len(past.Keys) != 2 || *past.Keys[0].Value.Value != "1" || past.Keys[1].Key != "app/b" || past.StoreRevision != then {
		t.Errorf("%+v", past)
	}
	s.node.pass(fsm.DeletedKeptMs * time.Millisecond)
	s.do("GET", query, "").is(410, "").fails(wire.CodeCompacted)
}

// listReader reads the keys under app/ page by page, while somebody writes one of them all the time.
type listReader struct {
	*site
	revision uint64 // of the first page
}

// newListReader writes the keys app/a, app/b and app/hot, and reads the first page.
func newListReader(t *testing.T, s *site) *listReader {
	for _, key := range []string{"a", "b", "hot"} {
		s.do("PUT", "/v1/kv/app/"+key, "old").is(201, wire.Applied)
	}
	first := decode[wire.List](s.do("GET", "/v1/kv?prefix=app/&limit=1", "").is(200, ""))
	if first.Next != "app/a" {
		t.Fatalf("first page: %+v", first)
	}
	return &listReader{s, first.StoreRevision}
}

// writeHot writes the hot key so often that the store drops the value of the first page.
func (r *listReader) writeHot() {
	r.t.Helper()
	for range 2 * r.node.Settings().History {
		r.do("PUT", "/v1/kv/app/hot", "new").is(200, wire.Applied)
	}
}

// page reads the page after a key.
func (r *listReader) page(after string) *answer {
	r.t.Helper()
	return r.do("GET", "/v1/kv?prefix=app/&values=true&limit=1&after="+after+"&revision="+wire.FormatNumber(r.revision), "")
}

// mustRead reads the page after a key, and checks that it has the value of the first page.
func (r *listReader) mustRead(after, key, next string) {
	r.t.Helper()
	page := decode[wire.List](r.page(after).is(200, ""))
	if len(page.Keys) != 1 || page.Keys[0].Key != key || *page.Keys[0].Value.Value != "old" || page.Next != next || page.StoreRevision != r.revision {
		r.t.Errorf("page after %s: %+v", after, page)
	}
}

// If this fails, one key that is written all the time keeps everybody from reading its prefix. A
// caller has 30 seconds for each page. After that, the memory for the old values is free again.
func TestListWithHotKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newListReader(t, newSite(t))
		r.writeHot()
		time.Sleep(29 * time.Second)
		r.mustRead("app/a", "app/b", "app/b")
		r.writeHot()
		time.Sleep(29 * time.Second)
		r.mustRead("app/b", "app/hot", "")
		r.hasMetric("fencekv_http_list_bytes", true)
		time.Sleep(31 * time.Second)
		r.hasMetric("fencekv_http_list_bytes", false)
		r.page("app/b").fails(wire.CodeCompacted)
	})
}

// hasMetric checks whether a metric is above 0.
func (s *site) hasMetric(name string, positive bool) {
	s.t.Helper()
	if a := s.do("GET", "/metrics", ""); strings.Contains(a.body, name+" 0\n") == positive || !strings.Contains(a.body, name+" ") {
		s.t.Errorf("want %s above 0: %t, in\n%s", name, positive, a.body)
	}
}

// If this fails, callers that read slowly use up the memory of a node while others write. The node
// must drop the oldest list first, also if nobody asks for a page.
func TestListMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, func(cfg *httpapi.Config) { cfg.MaxLists = 1 << 20 })
		keys := []string{"a", "b", "c", "d", "e", "f"}
		for _, key := range keys {
			s.do("PUT", "/v1/kv/large/"+key, strings.Repeat("v", 200<<10))
		}
		replace := func(keys []string) {
			for range s.node.Settings().History + 1 {
				for _, key := range keys {
					s.do("PUT", "/v1/kv/large/"+key, "small")
				}
			}
		}
		r := newListReader(t, s)
		replace(keys[:3])
		r.writeHot()
		second := *r
		second.revision = decode[wire.List](r.do("GET", "/v1/kv?prefix=app/&limit=1", "").is(200, "")).StoreRevision
		r.mustRead("app/b", "app/hot", "")
		replace(keys[3:])
		r.writeHot()
		time.Sleep(2 * time.Second)
		r.page("app/b").fails(wire.CodeCompacted)
		if page := decode[wire.List](second.page("app/b").is(200, "")); len(page.Keys) != 1 {
			t.Errorf("the newer list: %+v", page)
		}
		r.hasMetric("fencekv_http_list_bytes", true)
	})
}

// If this fails, a caller mixes keys from before a restore with the restored ones, or continues to
// read what the restore has replaced.
func TestListDuringRestore(t *testing.T) {
	r := newListReader(t, newSite(t))
	image := r.do("GET", "/v1/backup", "").is(200, "").body
	r.mustRead("app/a", "app/b", "app/b")
	r.do("POST", "/v1/restore", image).is(200, wire.Applied)
	r.page("app/a").fails(wire.CodeCompacted)
}
