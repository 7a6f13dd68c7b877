//go:build linux

package system

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, a company that follows the guide can't promote a change, or somebody lacks a right for their job.
func TestEnvironmentsPage(t *testing.T) {
	t.Parallel()
	needTools(t, "jq")
	operator := harness.StartProduction(t).Operator
	text := readPage(t, "how-to/environments")
	reader := &pageReader{t: t, dir: operator.Home, enter: operator.Argv(), terminals: map[string]*pageTerminal{}}
	for _, block := range page.Blocks(text) {
		switch {
		case block.SaveAs != "":
			operator.Write(block.SaveAs, block.Text)
		case block.Language == "sh":
			operator.Run(block.Text)
		case block.Language == "console":
			reader.steps = page.Steps(block.Text)
			reader.follow(len(reader.steps), os.Environ())
		case block.Language == "yaml": // the workflow
			typed := strings.Join(page.Code(text, "console"), "")
			for _, step := range regexp.MustCompile(`run: (.*)`).FindAllStringSubmatch(block.Text, -1) {
				if !strings.Contains(typed, "$ "+step[1]+"\n") {
					t.Errorf("the page never tries this step of its workflow: %s", step[1])
				}
			}
		default:
			t.Errorf("no test checks this block:\n%s", block.Text)
		}
	}
}
