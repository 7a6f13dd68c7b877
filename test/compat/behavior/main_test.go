//go:build linux

package behavior

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/kit/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Run(m))
}

// releases returns the releases to compare with. The first is left out, because the second has
// changed too much of its output. docs/operate/upgrade-older.md lists that.
func releases() []compat.Release { return compat.Releases()[1:] }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
