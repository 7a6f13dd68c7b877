//go:build linux

package system

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/creack/pty"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// shellScripts are in the PATH of every story.
var shellScripts = map[string]string{
	// Waits until a file exists.
	"await": `until [ -e "$1" ]; do sleep 0.03; done`,
	// Notes its process ID in the file $1, and runs until the file finish exists.
	"worker": `echo $$ >"$1"; until [ -e finish ]; do sleep 0.03; done`,
	// The same, and ignores the signals that ask it to exit.
	"stubborn": `trap '' TERM INT HUP; exec worker "$1"`,
	// Notes its process ID in the file $1, and becomes the rest of its arguments.
	"noted": `echo $$ >"$1"; shift; exec "$@"`,
}

// shellTools returns the environment of stories. It has fencekv and shellScripts in its PATH.
func shellTools(t *testing.T, c *harness.Cluster) []string {
	for _, program := range []string{"bash", "flock", "less", "setsid", "timeout"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	bin := t.TempDir()
	binary, err := filepath.Abs(os.Getenv(harness.BinaryVariable))
	err = errors.Join(err, os.Symlink(binary, filepath.Join(bin, "fencekv")))
	syscall.ForkLock.RLock() // a script can't run while a forked process has it open for writing
	for name, text := range shellScripts {
		err = errors.Join(err, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+text+"\n"), 0o755))
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	return []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "FENCEKV_ADDR=" + c.Nodes[0].URL, "TERM=xterm", "PS1=$ ", "HISTFILE=", "LESSHISTFILE=-"}
}

// shellStory runs shell commands in a directory of its own. $NAME is a name for its lock or its keys.
// $LOCK runs a command under that lock, and $TRY does so only if the lock is free.
type shellStory struct {
	*testing.T
	dir string
	env []string

	terminal *os.File // nil until the first call of press

	mu     sync.Mutex // guards screen
	screen []byte     // all that the story has printed
}

func newShellStory(t *testing.T, env []string, flock bool) *shellStory {
	t.Parallel()
	s := &shellStory{T: t, dir: t.TempDir()}
	name := regexp.MustCompile(`\W`).ReplaceAllString(t.Name(), "_")
	lock, try := "fencekv lock "+name+" --ttl 10m --", "fencekv lock "+name+" --wait 0s --"
	if flock {
		lock, try = "flock lockfile", "flock -n -E 124 lockfile"
	}
	s.env = append([]string{"HOME=" + s.dir, "NAME=" + name, "LOCK=" + lock, "TRY=" + try}, env...)
	t.Cleanup(s.end)
	return s
}

// processes returns the processes of the story. Each has the directory in its environment.
func (s *shellStory) processes() (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, file := range files {
		if environ, _ := os.ReadFile(file); strings.Contains(string(environ), "HOME="+s.dir+"\x00") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// end kills what is left of the story.
func (s *shellStory) end() {
	harness.Await(s, "the end of all processes", func() (none bool) {
		none = true
		for _, pid := range s.processes() {
			none = syscall.Kill(pid, syscall.SIGKILL) != nil && none
		}
		return none
	})
	if s.Failed() {
		s.Logf("the screen:\n%s\nthe log:\n%s", s.shown(), s.read("log"))
	}
}

// start runs a script without a terminal. Its output goes to the file log. Descriptor 3 is free, even
// if the test has inherited it.
func (s *shellStory) start(script string) *exec.Cmd {
	s.Helper()
	cmd := exec.Command("bash", "-c", "exec >>log 2>&1 3>&-\n"+script)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = s.dir, s.env, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	return cmd
}

// wait returns the exit code of a script.
func (s *shellStory) wait(cmd *exec.Cmd) int {
	s.Helper()
	harness.Await(s, "the end of "+cmd.Args[2], func() bool { return !isRunning(cmd.Process.Pid) })
	_ = cmd.Wait() // the exit code says it
	return cmd.ProcessState.ExitCode()
}

// exits runs a script to its end.
func (s *shellStory) exits(want int, script string) {
	s.Helper()
	if got := s.wait(s.start(script)); got != want {
		s.Fatalf("%s: exit code %d, want %d", script, got, want)
	}
}

// open starts a program on a new terminal.
func (s *shellStory) open(argv ...string) {
	s.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = s.dir, s.env
	var err error
	if s.terminal, err = pty.StartWithSize(cmd, &pty.Winsize{Rows: 24, Cols: 200}); err != nil {
		s.Fatal(err)
	}
	go func() {
		_, _ = io.Copy(s, s.terminal) // the end of the program is an error
		_ = cmd.Wait()
	}()
	s.Cleanup(func() { s.terminal.Close() })
}

// press types keys. The first call starts an interactive bash.
func (s *shellStory) press(keys string) {
	s.Helper()
	if s.terminal == nil {
		s.open("bash", "--norc", "--noprofile", "--noediting", "-i")
		s.sees("$ ")
	}
	if _, err := s.terminal.WriteString(keys); err != nil {
		s.Fatal(err)
	}
}

// Write implements io.Writer for the terminal.
func (s *shellStory) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.screen = append(s.screen, p...)
	return len(p), nil
}

func (s *shellStory) shown() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return string(s.screen)
}

func (s *shellStory) sees(text string) {
	s.Helper()
	harness.Await(s, fmt.Sprintf("%q on the screen", text), func() bool { return strings.Contains(s.shown(), text) })
}

// read returns nothing if the file is missing.
func (s *shellStory) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, file))
	return string(text)
}

func (s *shellStory) write(file, text string) {
	s.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, file), []byte(text), 0o644); err != nil {
		s.Fatal(err)
	}
}

// until waits until a file contains a text.
func (s *shellStory) until(file, text string) {
	s.Helper()
	harness.Await(s, fmt.Sprintf("%q in %s", text, file), func() bool { return strings.Contains(s.read(file), text) })
}

func (s *shellStory) has(file, want string) {
	s.Helper()
	if got := s.read(file); got != want {
		s.Fatalf("%s has %q, want %q", file, got, want)
	}
}

// pid waits for a file with a process ID.
func (s *shellStory) pid(file string) (pid int) {
	s.Helper()
	harness.Await(s, "a process ID in "+file, func() bool {
		line, complete := strings.CutSuffix(s.read(file), "\n")
		pid, _ = strconv.Atoi(line)
		return complete && pid > 0
	})
	return pid
}

func (s *shellStory) kill(pid int, signal syscall.Signal) {
	s.Helper()
	if err := syscall.Kill(pid, signal); err != nil {
		s.Fatal(err)
	}
}

// gone waits for the end of the processes that are noted in files.
func (s *shellStory) gone(files ...string) {
	s.Helper()
	for _, file := range files {
		pid := s.pid(file)
		harness.Await(s, "the end of "+file, func() bool { return !isRunning(pid) })
	}
}

// runs checks whether the process that is noted in a file runs right now.
func (s *shellStory) runs(file string, want bool) {
	s.Helper()
	if got := isRunning(s.pid(file)); got != want {
		s.Fatalf("%s runs: %t, want %t", file, got, want)
	}
}

// programOf returns the name of a process, or nothing if it is gone.
func programOf(pid int) string {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	return strings.TrimSpace(string(name))
}

func isRunning(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && !strings.Contains(string(status), "State:\tZ")
}
