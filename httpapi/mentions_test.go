package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, fencekv gc deletes a file that a kept version still names.
func TestMentions(t *testing.T) {
	s := newSite(t)
	for _, write := range []string{"a=file-1", "a=file-2", "a=other", "b=other", "c=file-1", "d=file-3"} {
		key, value, _ := strings.Cut(write, "=")
		s.do("PUT", "/v1/kv/"+key, value)
	}
	s.do("DELETE", "/v1/kv/c", "").is(200, wire.Applied)

	const search = "/v1/kv?values=true&mentions=file-&limit=1"
	page := decode[wire.List](s.do("GET", search, "").is(200, ""))
	keys, revision := page.Keys, page.StoreRevision
	for range 10 { // pushes file-3 out of the history
		s.do("PUT", "/v1/kv/d", "other").is(200, wire.Applied)
	}
	for page.Next != "" {
		path := fmt.Sprintf("%s&revision=%d&after=%s", search, revision, page.Next)
		page = decode[wire.List](s.do("GET", path, "").is(200, ""))
		keys = append(keys, page.Keys...)
	}
	var got []string
	for _, k := range keys {
		got = append(got, k.Key+"="+*k.Value.Value)
	}
	equal(t, "versions", []string{"a=file-2", "a=file-1", "c=file-1", "d=file-3"}, got)

	for query, status := range map[string]int{
		fmt.Sprintf("mentions=file-&revision=%d", revision+1): 410,
		"mentions=":                   400,
		"mentions=file-&shallow=true": 400,
	} {
		equal(t, query, status, decode[wire.Problem](s.do("GET", "/v1/kv?"+query, "")).Status)
	}
}
