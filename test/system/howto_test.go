//go:build linux

package system

import (
	"os/exec"
	"testing"
)

// If TestHowTo fails, a recipe that people copy does not work, or lets a late worker through.
func TestHowTo(t *testing.T) {
	for name, tools := range map[string][]string{
		"cron": nil, "deploy": nil, "move-cluster": nil, "task-queue": {"jq"}, "leader-election": {"jq"},
		"change-configuration": {"nginx", "curl"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needTools(t, tools...)
			followPage(t, "how-to/"+name, "")
		})
	}
}

// If TestReplicasPage fails, the steps that save a store after the loss of a site don't work.
func TestReplicasPage(t *testing.T) {
	t.Parallel()
	followPage(t, "replicas", "")
}

func needTools(t *testing.T, tools ...string) {
	t.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed. .ci/run names its Debian package", tool)
		}
	}
}
