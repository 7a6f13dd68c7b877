//go:build linux

package sql_test

import (
	"os/exec"
	"testing"

	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, an application that was made from the last release's example and guide breaks with today's starter.
func TestBootReleasedExample(t *testing.T) {
	if counterparts.Chosen(t, "spring-boot") == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	source, commit := t.TempDir(), compat.Last().Commit
	runGit(t, "archive", "--output", source+"/example.tar", commit, bootExample)
	check(t, exec.Command("tar", "-C", source, "-xf", source+"/example.tar").Run())
	tryShop(t, runGit(t, "show", commit+":docs/develop/spring-boot.md", commit+":"+bootExample+"/README.md"), source)
}

func runGit(t *testing.T, args ...string) string {
	t.Helper()
	output, err := exec.Command("git", append([]string{"-C", "../.."}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("git %s, which needs the whole history: %v\n%s", args[0], err, output)
	}
	return string(output)
}
