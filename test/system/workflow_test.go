//go:build linux

package system

import (
	"os"
	"testing"

	"go.yaml.in/yaml/v3"
)

// If this fails, GitHub cancels the waiting run of a push when the next one arrives, and its trailers are lost.
func TestCompanyWorkflowQueuesEachPush(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(companyFiles + "/github-workflow.yaml")
	if err != nil {
		t.Fatal(err)
	}
	type concurrency struct {
		Group, Queue string
		Cancels      bool `yaml:"cancel-in-progress"`
	}
	var workflow struct{ Concurrency concurrency }
	if err := yaml.Unmarshal(text, &workflow); err != nil {
		t.Fatal(err)
	}
	if want := (concurrency{Group: "configuration-${{ github.ref }}", Queue: "max"}); workflow.Concurrency != want {
		t.Errorf("the workflow's concurrency is %+v, want %+v", workflow.Concurrency, want)
	}
}
