//go:build linux

package system

import (
	"os"
	"strings"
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

// If this fails, the rerun of an old commit takes staging or production backwards.
func TestCompanyWorkflowStopsOldRuns(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	r.run(`sed -i 's/^bake:.*/rollout: false/' *.target.yaml
for target in staging prod; do fencekv apply $target.target.yaml --rollout=false; done`)
	stage, release := applyStep(t, "stage"), applyStep(t, "release")
	r.run("(" + stage + ")\n" + workflowStep(t, "stage", "fencekv diff") + "\n" + release)

	r.run("echo 'threads: 1' >config/worker.yaml; fencekv diff prod.target.yaml --out prod.plan")
	for _, step := range []string{stage, release, "./pipeline.sh release old", "./pipeline.sh stage old"} {
		output, err := r.shell("RUN_NUMBER=41\n" + step).CombinedOutput()
		if err == nil || !strings.Contains(string(output), "run 41 is older than run 42") {
			t.Errorf("%s: got %v, want a refusal of the old run:\n%s", step, err, output)
		}
	}
}
