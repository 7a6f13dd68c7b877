package treefile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/tree"
)

// If this fails, diff parses the whole file again for each violation of a schema.
func TestLinesOfManyViolations(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ports.yaml")
	if err := os.WriteFile(path, []byte("ports:\n"+strings.Repeat("  - x\n", 300)), 0o600); err != nil {
		t.Fatal(err)
	}
	lines, list := partLines{}, tree.Value{Position: path + ":1"}
	for i := range 300 {
		if got := lines.find(list, fmt.Sprint("/", i)); got != i+2 {
			t.Fatalf("item %d is in line %d, want %d", i, got, i+2)
		}
		if err := os.RemoveAll(path); err != nil { // so it can be read only once
			t.Fatal(err)
		}
	}
}
