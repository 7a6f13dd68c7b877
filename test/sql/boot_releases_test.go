//go:build linux

package sql_test

import (
	"os/exec"
	"testing"

	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, an application that was made from a release's example and guide breaks with today's starter.
func TestBootReleasedExamples(t *testing.T) {
	if counterparts.Chosen(t, "spring-boot") == nil {
		t.Skip("make suite NAME=matrix runs this")
	}
	const guide = "docs/develop/spring-boot.md"
	var tried int
	for _, release := range compat.Releases() {
		if runGit(t, "ls-tree", release.Commit, bootExample) == "" {
			continue
		}
		tried++
		t.Run(release.Version, func(t *testing.T) {
			source := t.TempDir()
			runGit(t, "archive", "--output", source+"/example.tar", release.Commit, bootExample)
			check(t, exec.Command("tar", "-C", source, "-xf", source+"/example.tar").Run())
			tryShop(t, runGit(t, "show", release.Commit+":"+guide), source)
		})
	}
	if tried == 0 {
		t.Error("no release has the example")
	}
}

func runGit(t *testing.T, args ...string) string {
	t.Helper()
	output, err := exec.Command("git", append([]string{"-C", "../.."}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("git %s, which needs the whole history: %v\n%s", args[0], err, output)
	}
	return string(output)
}
