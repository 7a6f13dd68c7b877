//go:build unix

package compat

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// These match the tests that -short leaves out.
const (
	needFirstBinary = "^TestFormat1(DirectoriesAreMigrated|MigrationIsFinishedByTheNode|ClusterIsUpgraded)$"
	runLastRelease  = "^Test(ReleasedTests|Examples|Upgrade)$"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if leftOut := flag.Lookup("test.skip").Value; testing.Short() {
		_ = leftOut.Set(strings.TrimSuffix(needFirstBinary+"|"+runLastRelease+"|"+leftOut.String(), "|")) // it takes any text
	}
	code := harness.Run(m)
	stopPostgres()
	os.Exit(code)
}

// releasesSince returns a release and all later ones.
func releasesSince(version string) []Release {
	return Releases()[slices.IndexFunc(Releases(), func(r Release) bool { return r.Version == version }):]
}

// sameFormat returns the releases whose data directories open without a migration.
func sameFormat() []Release {
	return slices.DeleteFunc(Releases(), func(r Release) bool { return r.Format != Last().Format })
}

// file returns the path of a file with frozen data.
func (r Release) file(name string) string { return filepath.Join("testdata", r.Commit, name) }

// thisBuild returns the path of the binary under test.
func thisBuild() string { return os.Getenv(harness.BinaryVariable) }

// startWith starts a cluster of another build.
func startWith(t *testing.T, binary string, start func(testing.TB, int, ...string) *harness.Cluster, size int, flags ...string) *harness.Cluster {
	t.Helper()
	defer t.Setenv(harness.BinaryVariable, thisBuild())
	t.Setenv(harness.BinaryVariable, binary)
	c := start(t, size, flags...)
	for _, n := range c.Nodes {
		n.Client = n.Unchecked() // the OpenAPI description is that of this build
	}
	return c
}

// needTool returns the path of a program. If it is missing, the whole gate fails, and a quick run
// skips the test.
func needTool(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil && !*useHistory {
		t.Skipf("needs %s; .ci/run lists the packages", name)
	}
	check(t, err)
	return path
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
