package rollouts_test

import (
	"flag"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/test/kit/scenario"
)

var rewrite = flag.Bool("rewrite", false, "write the actual output into the scenarios")

// If this fails, a status, a stage or some advice has changed. The title of the scenario says what must hold.
func TestScenarios(t *testing.T) {
	scenario.Suspects = rollouts.Suspects
	t.Cleanup(func() { scenario.Suspects = nil })
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatal("there are no scenarios", err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) { scenario.RunFile(t, path, *rewrite) })
	}
}
