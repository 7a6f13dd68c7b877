package httpapi_test

import (
	"compress/gzip"
	"crypto/tls"
	"io"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/console"
)

// A node accepts the host name of another voter, but not because that voter claims the name. If
// this fails, a website under a claimed name can use a node that trusts its network.
func TestHostsOfMembers(t *testing.T) {
	s := newSite(t)
	s.node.do(t, &fsm.SetMember{Member: fsm.Member{Name: "n9", ServerID: "n9-1", HTTPAddress: "http://rogue.example:8700"}})
	if a := s.do("GET", "/v1/cluster", "", "Host: rogue.example:8700"); a.status != 421 {
		t.Errorf("under the name of a member that has not answered there: %d", a.status)
	}
	if a := s.do("GET", "/v1/cluster", "", "Host: voter.example:8700"); a.status != 200 {
		t.Errorf("under the name of a voter: %d", a.status)
	}
}

// Only the node's own pages may write. If this fails, either the console can't, or another site can
// write with the client certificate that the browser adds.
func TestOrigins(t *testing.T) {
	s := newSite(t)
	s.do("PUT", "/v1/kv/k", "v").is(201, "applied")
	for _, c := range []struct {
		origin     string
		plain, tls int
	}{
		{"https://127.0.0.1:8700", 200, 200},
		{"http://127.0.0.1:8700", 200, 403},
		{"https://127.0.0.1:8710", 403, 403},
		{"https://127.0.0.1", 403, 403},
		{"https://127.0.0.1:8700.evil.example", 403, 403},
		{"null", 403, 403},
		{"", 403, 403},
	} {
		for state, want := range map[*tls.ConnectionState]int{nil: c.plain, {}: c.tls} {
			s.tls = state
			if a := s.do("PUT", "/v1/kv/k", "v", "Origin: "+c.origin); a.status != want {
				t.Errorf("origin %q, TLS %t: status %d, want %d", c.origin, state != nil, a.status, want)
			}
		}
	}
}

// If this fails, the console loads three times the bytes, or a caller gets a file that it can't read.
func TestConsoleFilesAreCompressed(t *testing.T) {
	s := newSite(t)
	for _, path := range []string{"/ui/", "/ui/main.js", "/ui/fencekv.js", "/ui/main.js"} {
		plain := s.do("GET", path, "", "Accept-Encoding: gzip;q=0").is(200, "").has("Content-Encoding", "")
		packed := s.do("GET", path, "", "Accept-Encoding: br, gzip").is(200, "").has("Content-Encoding", "gzip")
		r, err := gzip.NewReader(strings.NewReader(packed.body))
		if err != nil {
			t.Fatal(path, err)
		}
		if got, err := io.ReadAll(r); string(got) != plain.body || err != nil {
			t.Errorf("%s unpacks to %d bytes (%v), want its %d", path, len(got), err, len(plain.body))
		}
	}
}

// Any site may link to the console, but none may frame it, and no stored value may run in it.
func TestConsoleFiles(t *testing.T) {
	s := newSite(t)
	link := []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}
	s.do("GET", "/ui", "", link...).is(302, "").has("Location", "/ui/")
	s.do("GET", "/ui/", "", link...).is(200, "").has("Content-Security-Policy", console.Policy)
	s.do("GET", "/ui/", "", link[0], link[1], "Sec-Fetch-Dest: iframe").is(403, "")
	for _, name := range []string{"lib", "lib/", "../console.go", "..%2Fv1/kv/k", "nothing.js"} {
		s.do("GET", "/ui/"+name, "").is(404, "")
	}
	s.do("GET", "/ui/fencekv.js", "", "Sec-Fetch-Dest: script").is(200, "")
	for _, use := range []string{"script", "style", "serviceworker"} {
		s.do("GET", "/v1/kv/k", "", "Sec-Fetch-Dest: "+use).is(403, "")
	}
}
