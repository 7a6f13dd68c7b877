package call

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Handlers write to the map of headers directly. net/http finds only names in its own spelling.
func TestHeaderNames(t *testing.T) {
	for _, name := range append([]string{
		wire.HeaderOutcome, wire.HeaderRevision, wire.HeaderVersion, wire.HeaderMaxToken, wire.HeaderReplayed,
		wire.HeaderRequestWindowMs, wire.HeaderAgeMs, wire.HeaderLeader, wire.HeaderNode, HeaderETag,
	}, protocolHeaders...) {
		if canonical := http.CanonicalHeaderKey(name); canonical != name {
			t.Errorf("%s should be %s", name, canonical)
		}
	}
}

// Headers share an array for their values. Each must keep its own, however many there are, and
// even if something is added to another.
func TestHeaderValues(t *testing.T) {
	header := http.Header{}
	var v headerValues
	name := func(i int) string { return "Name-" + strconv.Itoa(i) }
	for i := range 2 * len(v.values) {
		v.SetNumber(header, name(i), uint64(i))
		header[name(i)] = append(header[name(i)], "more")
	}
	for i := range 2 * len(v.values) {
		if got := header[name(i)]; len(got) != 2 || got[0] != strconv.Itoa(i) || got[1] != "more" {
			t.Errorf("%s: %q", name(i), got)
		}
	}
}
