//go:build linux

package clients

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a program whose log collector hangs gets no more changes, and holds up every rollout.
func TestBlockedLog(t *testing.T) {
	t.Parallel()
	node := startConfigNode(t)
	for _, language := range []string{"Go", "Java", "JavaScript"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			if language == "JavaScript" && (counterparts.Chosen(t, "bun") != nil || counterparts.Chosen(t, "deno") != nil) {
				t.Skip("the guide says that the console of Bun and Deno blocks")
			}
			s := newConfigService(t, node)
			s.program = withBlockedLog(configPrograms[language])
			p := s.startWith("good")
			for _, mode := range []string{"bad", "worse"} {
				revision := s.put("web/mode", mode)
				s.checks(p, mode, "no")
				s.awaitReport(p, wire.ConsumerRefused, revision)
			}
			revision := s.put("web/mode", "better")
			s.changes(p, "better")
			s.awaitReport(p, wire.ConsumerHealthy, revision)
		})
	}
}

// outlastsBlockedLog is the same for the starter's own warnings. TestLife calls it, because that has built the starter.
func outlastsBlockedLog(life *lifeStory, node *harness.Node) {
	s := newConfigService(life.t, node)
	s.program = withBlockedLog(life.program)
	p := s.startWith("good", "ZONE=a") // it hides the key below, which gets a warning
	s.awaitReport(p, wire.ConsumerHealthy, 0)
	revision := s.put("web/zone", "b")
	for range 3 { // however often it binds its properties
		p.says(s.t, "accept")
	}
	s.awaitReport(p, wire.ConsumerHealthy, revision)
}

// withBlockedLog gives a program a full pipe as its standard error, which nobody reads.
func withBlockedLog(program func(*testing.T, []string) *exec.Cmd) func(*testing.T, []string) *exec.Cmd {
	return func(t *testing.T, env []string) *exec.Cmd {
		inner := program(t, env)
		cmd := process(t, "sh", append([]string{"-c", `exec "$@" 2>&3`, "sh", inner.Path}, inner.Args[1:]...)...)
		cmd.Env, cmd.Dir = inner.Env, inner.Dir
		cmd.ExtraFiles = []*os.File{newFullPipe(t)}
		return cmd
	}
}

func newFullPipe(t *testing.T) *os.File {
	var ends [2]int
	err := syscall.Pipe2(ends[:], syscall.O_CLOEXEC|syscall.O_NONBLOCK)
	for err == nil {
		_, err = syscall.Write(ends[1], make([]byte, 4096))
	}
	if !errors.Is(err, syscall.EAGAIN) {
		t.Fatal(err)
	}
	if err := syscall.SetNonblock(ends[1], false); err != nil {
		t.Fatal(err)
	}
	input := os.NewFile(uintptr(ends[1]), "log")
	t.Cleanup(func() {
		input.Close()
		syscall.Close(ends[0])
	})
	return input
}
