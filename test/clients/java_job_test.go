//go:build linux

package clients

import (
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a job that a shutdown hook has stopped counts as done, and nobody finishes it.
// Or one that the hook has let finish runs again.
func TestJavaJobIsStopped(t *testing.T) {
	t.Parallel()
	node := harness.Start(t, 1).Nodes[0]
	record := func(job string) string { return string(node.Send(t, "GET", wire.RouteKV+"/"+job, nil, nil).Body) }
	cmd := java(t, []string{"FENCEKV_ADDR=" + node.URL}, "io.fencekv.StoppedJobProgram")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for _, job := range []string{"stopped", "drained", "interrupted"} {
		harness.Await(t, "the run has started", func() bool { return strings.Contains(record(job), `"running"`) })
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // the JVM exits with 143
	for job, want := range map[string]string{"stopped": "failed", "drained": "done", "interrupted": "failed", "cleanup": "done"} {
		if got := record(job); !strings.Contains(got, `"state":"`+want+`"`) {
			t.Errorf("the job %s should be %s, but its record is %s", job, want, got)
		}
	}
}
