package source

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/version"
)

// If this fails, the jar names another release than the binary does. make jar reads the same line.
func TestVersionInPom(t *testing.T) {
	if line := "\n  <version>" + version.Number + "</version>\n"; !strings.Contains(contents(t, "../../clients/java/pom.xml"), line) {
		t.Errorf("clients/java/pom.xml lacks the line%s", line)
	}
}
