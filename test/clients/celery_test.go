//go:build linux

package clients

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a Celery worker that follows the guide undoes a good change when it stops or replaces a process.
func TestCelery(t *testing.T) {
	python := pythonWith(t, "celery")
	s := newConfigService(t, startConfigNode(t))
	guide, err := os.ReadFile("../../docs/develop/python.md")
	s.check(err)
	advice := regexp.MustCompile(`\n    from celery.*\n(    .*\n|\n)+`).FindString(string(guide))
	s.program = func(t *testing.T, env []string) *exec.Cmd {
		cmd := clientProgram(t, env, []string{
			python, "-B", "-m", "celery", "--quiet", "--app=tasks", "worker", "--concurrency=1", "--max-tasks-per-child=2",
		})
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // also ends the pool
		return cmd
	}
	worker := s.start("PYTHONPATH=consumers:../../clients/python/src", "ADVICE="+strings.ReplaceAll(advice, "\n    ", "\n"))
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
