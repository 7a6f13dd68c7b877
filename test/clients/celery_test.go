//go:build linux

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, a Celery worker that follows the guide undoes a good change when it stops or replaces a process.
func TestCelery(t *testing.T) {
	t.Parallel()
	python := counterparts.PythonWithLibraries(t)
	s := newConfigService(t, startConfigNode(t))
	guide, err := os.ReadFile("../../docs/develop/python.md")
	s.check(err)
	advice := regexp.MustCompile(`\n    from celery.*\n(    .*\n|\n)+`).FindString(string(guide))
	s.program = func(t *testing.T, env []string) *exec.Cmd {
		return clientProgram(t, env, []string{
			python, "-B", "-m", "celery", "--quiet", "--app=tasks", "worker", "--concurrency=1", "--max-tasks-per-child=2",
		})
	}
	stacks := t.TempDir()
	worker := s.start("PYTHONPATH=consumers:../../clients/python/src", "STACKS="+stacks,
		"ADVICE="+strings.ReplaceAll(advice, "\n    ", "\n"))
	defer logStacksIfFailed(t, worker, stacks)
	runTask := func() *consumer {
		worker.says(t, "run")
		line, _ := receive(t, "a task", worker.shown)
		pid, ok := strings.CutPrefix(line, "good ")
		if !ok {
			t.Fatalf("the task has printed %q", line)
		}
		return &consumer{name: worker.name + ":" + pid}
	}

	s.awaitReport(runTask(), wire.ConsumerHealthy, 0)
	runTask() // the last one of its process
	s.awaitReport(runTask(), wire.ConsumerHealthy, 0)
	s.checkFarewells(1)

	s.check(worker.cmd.Process.Signal(syscall.SIGTERM))
	for open := true; open; {
		_, open = receive(t, "the exit", worker.shown)
	}
	s.checkFarewells(3)
}

// logStacksIfFailed makes each process of tasks.py write its stacks into dir and end.
func logStacksIfFailed(t *testing.T, worker *consumer, dir string) {
	if !t.Failed() {
		return
	}
	defer func() { // also if a process doesn't end
		files, _ := filepath.Glob(dir + "/*") // the pattern is valid
		for _, file := range files {
			if stacks, _ := os.ReadFile(file); len(stacks) > 0 {
				t.Logf("process %s of the worker %d:\n%s", filepath.Base(file), worker.cmd.Process.Pid, stacks)
			}
		}
	}()
	_ = syscall.Kill(-worker.cmd.Process.Pid, syscall.SIGPWR) // fails if all have ended
	for open := true; open; {
		_, open = receive(t, "the stacks", worker.shown)
	}
}
