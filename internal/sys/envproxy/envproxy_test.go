package envproxy

import (
	"errors"
	"net/http/httptrace"
	"net/url"
	"testing"
)

// If this fails, an error shows a password, or blames a proxy for what a node did.
func TestExplain(t *testing.T) {
	const advice = ". To connect directly, add kv to NO_PROXY"
	for _, c := range []struct {
		proxy, scheme string
		connected     bool
		want          string
	}{
		{"http://kim:sesame@proxy:3128", "https", false, "no, through the proxy http://proxy:3128" + advice},
		{"socks5://token@proxy", "http", true, "no, through the proxy socks5://proxy" + advice},
		{"http://kim:123/sesame@proxy", "https", false, "no, through the proxy with a malformed URL" + advice},
		{"http://proxy", "https", true, "no"},
	} {
		proxy, err := url.Parse(c.proxy)
		if err != nil {
			t.Fatal(err)
		}
		var route Route
		route.hop.Store(&hop{proxy, &url.URL{Scheme: c.scheme, Host: "kv:8700"}})
		if c.connected {
			httptrace.ContextClientTrace(route.Track(t.Context())).GotConn(httptrace.GotConnInfo{})
		}
		cause := errors.New("no")
		if err := route.Explain(cause); err.Error() != c.want || !errors.Is(err, cause) {
			t.Errorf("%s: got %q, want %q", c.proxy, err, c.want)
		}
	}
}
