//go:build linux

package clients

import (
	"os/exec"
	"strings"
	"testing"
)

// If this fails, a deployment that stops a program undoes somebody's rollout, or a crash doesn't.
func TestConsumerEnds(t *testing.T) {
	t.Parallel()
	node := startConfigNode(t)
	try := func(t *testing.T, ways string, program func(t *testing.T, env []string, args ...string) *exec.Cmd, file string) {
		for way := range strings.FieldsSeq(ways) {
			t.Run(way, func(t *testing.T) {
				t.Parallel()
				s := newConfigService(t, node)
				s.put("local/mode", "good")
				for farewells, end := range []string{"crash", "terminate"} {
					output, err := program(t, s.env, file, way, end).CombinedOutput()
					if strings.Contains(string(output), ": crash") != (end == "crash") || end != "crash" && err != nil {
						t.Fatalf("%s: %v\n%s", end, err, output)
					}
					s.checkFarewells(farewells)
				}
			})
		}
	}
	t.Run("Python", func(t *testing.T) {
		try(t, "thread exit_code late_handler closed_thread body delegated task child config config_exit_code config_finally config_handler declared", pythonProgram, "consumers/ends.py")
	})
	t.Run("JavaScript", func(t *testing.T) { try(t, "exit abort config", scriptProgram, "consumers/ends.mjs") })
}

// If this fails, a program that keeps ending with an exception counts as healthy for longer than one under exec.
func TestSecondExceptionIsCrashLoop(t *testing.T) {
	t.Parallel()
	node := startConfigNode(t)
	try := func(t *testing.T, program func(t *testing.T, env []string, args ...string) *exec.Cmd, file string) {
		s := newConfigService(t, node)
		s.put("local/mode", "good")
		for range 2 {
			if output, _ := program(t, s.env, file, "config", "crash").CombinedOutput(); !strings.Contains(string(output), ": crash") {
				t.Fatalf("the program has not crashed:\n%s", output)
			}
		}
		s.run("", "rollout", "status", s.root+"local/")(9, "the program has failed")
	}
	t.Run("Python", func(t *testing.T) { try(t, pythonProgram, "consumers/ends.py") })
	t.Run("JavaScript", func(t *testing.T) { try(t, scriptProgram, "consumers/ends.mjs") })
}
