package follow

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// If this fails, a URL without its scheme protects nothing without a word, or a check that used to run is refused.
func TestAddressWithAmpersand(t *testing.T) {
	const passes, either = "always passes", "always passes or always fails"
	verdict := regexp.MustCompile(`^fencekv: warning: --health (.*), because it is an address without http://.*\n$`)
	for check, want := range map[Check]string{
		"host:8080/healthz?a=1&b=2":      passes,
		" 10.0.0.7:80?a=1&b=&c=x,y\n":    passes,
		"[::1]:8080/?a=1&b=2":            passes,
		":8080/healthz?a=1&":             passes,
		"${HOST}:$PORT/healthz?a=1&b=2":  passes,
		"host:8080/healthz?a=1&verbose":  either,
		"host:8080/healthz?a=1&no-db=1":  either,
		"http://host:8080/?a=1&b=2":      "",
		"curl -f 'host:8080/?a=1&b=2'":   "",
		"./probe&&./other":               "",
		"host:8080/healthz && ./another": "",
	} {
		var log strings.Builder
		check.WarnIfItCannotFail(&cli.App{Stderr: &log}, "--health")
		if got := verdict.ReplaceAllString(log.String(), "$1"); got != want {
			t.Errorf("%q: the warning says %q, want %q", check, got, want)
		}
		if flaw := check.FindFlaw(proc.Local); flaw != nil {
			t.Errorf("%q has the flaw %v, so exec would refuse it as --check", check, flaw)
		}
		if want == passes && exec.Command("sh", "-c", string(check)).Run() != nil {
			t.Errorf("%q fails, although the warning says that it always passes", check)
		}
	}
}
