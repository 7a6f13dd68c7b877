//go:build linux

package sql_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// If this fails, the health check from the Go guide uses up connections or threads, or stays sick after an outage.
func TestGuideChecksGo(t *testing.T) {
	needGuideChecks(t)
	frame, err := os.ReadFile("testdata/guides/service.go.txt")
	check(t, err)
	source, binary := filepath.Join(t.TempDir(), "main.go"), filepath.Join(t.TempDir(), "service")
	program := strings.Replace(string(frame), "<example>", guideExample(t, "go"), 1)
	check(t, os.WriteFile(source, []byte(program), 0o600))
	if output, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	service := func(connections string) guideService {
		return guideService{command: func() *exec.Cmd { return exec.Command(binary, "-connections", connections) }, spareThreads: 4}
	}
	compareWithUnchecked(t, map[string]guideService{"a pool": service("10"), "one connection": service("1")})
}
