//go:build linux

package system

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, nginx resends the write of a traced caller without a request ID, or replaces a chosen one.
func TestNginxReplacesIDOfTracer(t *testing.T) {
	t.Parallel()
	needPrograms(t, "nginx", "curl")
	shipped, err := os.ReadFile("../../deploy/nginx/fencekv.conf")
	if err != nil {
		t.Fatal(err)
	}
	maps := regexp.MustCompile(`(?ms)^map .*?^}`).FindAllString(string(shipped), -1)
	b := startBalancer(t, "nginx", strings.Join(maps, "\n")+`server { listen LISTEN; return 200 $fencekv_request_id; }`)
	const generated = "[0-9a-f]{32}"
	for _, row := range []struct{ id, base, want string }{
		{"", "", generated},
		{"|a.1.", "", generated},
		{"00-" + strings.Repeat("a", 32) + "-" + strings.Repeat("b", 16) + "-01", "", generated},
		{"own", "", "own"},
		{"|a.1.", "7", `\|a\.1\.`},
	} {
		got := printedBy(t, "curl", "-sXPUT", "-HRequest-Id: "+row.id, "-HRequest-Base: "+row.base, "http://"+b.address+harness.KV("k"))
		if !regexp.MustCompile("^" + row.want + "$").MatchString(got) {
			t.Errorf("%+v: nginx sends %q", row, got)
		}
	}
}
