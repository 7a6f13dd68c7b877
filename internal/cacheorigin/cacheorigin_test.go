package cacheorigin

import (
	"strings"
	"testing"
)

// If this fails, a program refuses its own cache during an outage, or accepts that of another cluster.
func TestCheck(t *testing.T) {
	for _, c := range []struct {
		saved, own string
		matches    bool
	}{
		{"", "http://a:8700", true},
		{"http://a:8700 http://b:8700", "http://c:8700 http://b:8700", true},
		{"http://A.example.:8700/", "https://a.example:8700", true},
		{"https://a:443", "https://a", true},
		{"http://[::1]:8700", "http://127.0.0.1:8700", true},
		{"http://[fd00::80]", "http://[FD00::80]:80", true},
		{"http://a:8700", "http://a:8701", false},
		{"http://a:8080", "http://a", false},
		{"http://a.prod:8700", "http://a:8700", false},
		{"damaged", "http://a:8700", false},
	} {
		if err := Check(strings.Fields(c.saved), strings.Fields(c.own)); (err == nil) != c.matches {
			t.Errorf("%q in the cache and %q in the client give the error %v", c.saved, c.own, err)
		}
	}
}
