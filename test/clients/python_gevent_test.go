//go:build linux

package clients

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a service with gevent fails each check if its handler starts a subprocess, or stops
// altogether when the client writes to a blocked log.
func TestPythonBlocksNothingWithGevent(t *testing.T) {
	python := counterparts.PythonWithLibraries(t)
	node := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 4", func() bool { return node.Status(t).Level >= 4 })
	// Each story fails by itself unless its consumer gets healthy.
	for story, logged := range map[string]string{"forking_handler": "", "blocked_log": "refused revision"} {
		t.Run(story, func(t *testing.T) {
			output := drive(t, clientProgram(t, []string{"FENCEKV_ADDR=" + node.URL}, []string{python, "-B", "consumers/with_gevent.py", story}))
			if !strings.Contains(output, logged) {
				t.Errorf("the log lacks %q:\n%s", logged, output)
			}
		})
	}
}
