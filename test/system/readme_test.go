//go:build linux

package system

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/harness"
)

// volatile matches the parts of the output that differ with each run.
var volatile = regexp.MustCompile(`"(leaseId|requestId|at|node)":"[^"]*"|"(clockMs|remainingMs|index|seq|newest)":\d+`)

// If TestReadme fails, the first commands that a newcomer tries print something else than the page.
func TestReadme(t *testing.T) {
	needTools(t, "curl")
	t.Run("README", func(t *testing.T) { followCurl(t, readPage(t, "../README"), 1) })
	t.Run("guide", func(t *testing.T) { followCurl(t, readPage(t, "ten-minutes/curl"), 4) })
}

// followCurl runs the sh blocks of a page on a fresh cluster, and compares the outputs that follow them.
func followCurl(t *testing.T, page string, wantOutputs int) {
	c := harness.Start(t, 3, "--small-numbers") // as make cluster does
	addresses := strings.NewReplacer(
		"localhost:8700", c.Nodes[0].URL, "localhost:8710", c.Nodes[1].URL, "localhost:8720", c.Nodes[2].URL)
	blocks := regexp.MustCompile("(?s)```(\\w*)\n(.*?)```").FindAllStringSubmatch(page, -1)
	var printed string
	outputs := 0
	for _, block := range blocks {
		language, text := block[1], block[2]
		if language == "sh" {
			out, err := exec.Command("bash", "-c", addresses.Replace(text)).CombinedOutput()
			if err != nil {
				t.Fatalf("%s\n%v\n%s", text, err, out)
			}
			printed = string(out)
			continue
		}
		outputs++
		if got, want := mask(printed), mask(text); got != want {
			t.Errorf("the page shows\n%s\nand its commands print\n%s", want, got)
		}
	}
	if outputs < wantOutputs {
		t.Errorf("found only %d outputs on the page", outputs)
	}
}

// mask replaces the volatile parts. It also removes line breaks, because curl prints none after a
// value.
func mask(out string) string {
	return strings.ReplaceAll(volatile.ReplaceAllString(out, `"$1$2":…`), "\n", "")
}
