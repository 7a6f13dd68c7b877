package sql_test

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/servers"
)

// TestRedis runs the script of docs/develop/other-stores.md. Goal: a late token writes
// nothing, not even if the new holder has only read. An equal or newer one does.
func TestRedis(t *testing.T) {
	_, port, err := net.SplitHostPort(start(t, servers.Redis))
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/develop/other-stores.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(page), "```lua\n")
	script, _, _ = strings.Cut(script, "```")
	ask := func(args ...string) string {
		output, _ := exec.Command("redis-cli", append([]string{"-p", port, "--no-raw"}, args...)...).CombinedOutput()
		return strings.TrimSpace(string(output))
	}
	for _, step := range []struct {
		token, value  string // without a value it reads
		answer, holds string
	}{
		{"", "no token", `(error) NO_TOKEN given`, `(nil)`},
		{"null", "no token", `(error) NO_TOKEN given`, `(nil)`},
		{"9", "A", `"A"`, `"A"`},
		{"10", "", `"A"`, `"A"`},
		{"9", "A, late", `(error) STALE 10`, `"A"`},
		{"10", "B", `"B"`, `"B"`},
		{"999999999999999", "C", `"C"`, `"C"`},
		{"999999999999998", "B, late", `(error) STALE 999999999999999`, `"C"`},
	} {
		args := []string{"EVAL", script, "2", "{report}", "{report}:fence", step.token}
		if step.value != "" {
			args = append(args, step.value)
		}
		if answer := ask(args...); answer != step.answer || ask("GET", "{report}") != step.holds {
			t.Errorf("%s writes %q: %s, and there is %s", step.token, step.value, answer, ask("GET", "{report}"))
		}
	}
}
