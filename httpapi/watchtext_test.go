package httpapi_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, Python's requests garbles the text of a watch, or cuts an event in two. It reads a text
// type without a charset as Latin-1, and splits at every line break of Unicode.
func TestWatchTextForStockLibraries(t *testing.T) {
	const breaks = "\r\u0085\u2028\u2029"
	const text = "Å日本😀" + breaks
	s := newSite(t)
	s.do("PUT", "/v1/kv/%C3%85", text, "Change-Reason: Größe").is(201, wire.Applied)
	for accept, want := range map[string]string{"Accept: */*": "text/event-stream; charset=utf-8", lines: wire.TypeLines} {
		f := s.follow("?after=0", accept)
		if got := f.answer.Header.Get("Content-Type"); got != want {
			t.Errorf("the type is %q, want %q", got, want)
		}
		change := f.next().Changes[0]
		if change.Key != "Å" || *change.Value.Value != text || strings.ContainsAny(f.lines.Text(), breaks) {
			t.Errorf("%s: the event is %q", accept, f.lines.Text())
		}
		f.stop()
	}
}
