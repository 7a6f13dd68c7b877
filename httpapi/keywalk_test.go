package httpapi_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the tree or the search of the console misses keys, or shows a folder twice.
func TestShallowListAndSearch(t *testing.T) {
	s := newSite(t)
	for key := range strings.FieldsSeq("a a/1 a/2 a/Web/x a/Web/y a/\U0010ffff a0 gone/1 web/1 web/2") {
		s.do("PUT", "/v1/kv/"+wire.KeyPath(key), "v").is(201, wire.Applied)
	}
	s.do("DELETE", "/v1/kv/a/1", "").is(200, wire.Applied)
	s.do("DELETE", "/v1/kv/gone/1", "").is(200, wire.Applied)
	for query, want := range map[string]string{
		"shallow=true":              "a a/2 a0 web/1",
		"shallow=true&prefix=a/":    "a/2 a/Web/x a/\U0010ffff",
		"contains=wEB":              "a/Web/x a/Web/y web/1 web/2",
		"contains=web&prefix=a/":    "a/Web/x a/Web/y",
		"contains=web&shallow=true": "a/Web/x web/1",
	} {
		for _, limit := range []string{"1", "2", "100"} {
			var keys []string
			for after := ""; len(keys) < 20; {
				path := "/v1/kv?" + query + "&limit=" + limit + "&after=" + url.QueryEscape(after)
				page := decode[wire.List](s.do("GET", path, "").is(200, ""))
				for _, k := range page.Keys {
					keys = append(keys, k.Key)
				}
				if after = page.Next; after == "" {
					break
				}
			}
			if got := strings.Join(keys, " "); got != want {
				t.Errorf("%s, %s on a page: got %q, want %q", query, limit, got, want)
			}
		}
	}
}
