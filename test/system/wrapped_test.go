//go:build linux

package system

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/stall"
)

const (
	ctrlC = "\x03"
	ctrlZ = "\x1a"

	// shortLock is for the stories that wait for the end of a lease. It outlasts a stall of five seconds.
	shortLock = "fencekv lock $NAME --ttl 8s --grace 200ms -- "
)

// If this fails, a command behaves differently under fencekv than in a shell, or two holders of a lock
// run at once.
func TestWrappedCommands(t *testing.T) {
	t.Parallel()
	env := shellTools(t, harness.Start(t, 1))
	for name, story := range likeFlock {
		t.Run("flock/"+name, func(t *testing.T) { story(newShellStory(t, env, true)) })
		t.Run("lock/"+name, func(t *testing.T) { story(newShellStory(t, env, false)) })
	}
	for group, stories := range map[string]map[string]func(*shellStory){"lock": beyondFlock, "rollout": rolloutStories, "publish": publishStories, "register": registerStories} {
		for name, story := range stories {
			t.Run(group+"/"+name, func(t *testing.T) { story(newShellStory(t, env, false)) })
		}
	}
}

// likeFlock has the stories that end the same way with flock(1).
var likeFlock = map[string]func(*shellStory){
	"pager": func(s *shellStory) {
		s.press("$LOCK sh -c 'seq 1000 1100; worker job' | less; echo left $?\n")
		s.pid("job")
		s.sees("1022")
		s.press(" ")
		s.sees("1040")
		s.exits(124, "$TRY true")
		s.write("finish", "")
		s.press("q")
		s.sees("left 0")
	},
	"password while stdin is a pipe": func(s *shellStory) {
		s.press(`echo data | $LOCK sh -c 'echo asks $((1+1)); read word </dev/tty; echo $word $(cat)'` + "\n")
		s.sees("asks 2")
		s.press("secret\n")
		s.sees("secret data")
	},
	"Ctrl-Z and fg": func(s *shellStory) {
		s.press(`$LOCK sh -c 'echo $$ >job; read word; echo got $word'` + "\n")
		job := s.pid("job")
		s.press(ctrlZ)
		s.sees("Stopped")
		harness.AwaitStopped(s, job)
		s.exits(124, "$TRY true")
		s.press("fg; echo left $?\nmore\n")
		s.sees("got more")
		s.sees("left 0")
	},
	"Ctrl-Z without a shell": func(s *shellStory) { // as under ssh -t, where nobody could continue it
		s.open("sh", "-c", `exec $LOCK sh -c 'echo $$ >job; read word; echo got $word'`)
		s.pid("job")
		s.press(ctrlZ + "more\n")
		s.sees("got more")
	},
	"Ctrl-C ends a loop": func(s *shellStory) {
		s.press(`bash -c 'for i in 1 2; do $LOCK noted job$i sleep 1000; done'` + "\n")
		job := s.pid("job1")
		harness.Await(s, "sleep", func() bool { return programOf(job) == "sleep" }) // sh may lose a SIGINT in exec
		s.press(ctrlC + "echo left $?\n")
		s.sees("left 130")
		s.has("job2", "")
	},
	"SIGTERM leaves a worker": func(s *shellStory) {
		lock := s.start(`exec $LOCK noted script sh -c 'stubborn job & wait'`)
		s.pid("job")
		s.kill(-lock.Process.Pid, syscall.SIGTERM)
		s.gone("script")
		s.exits(124, "$TRY true")
		s.write("finish", "")
		s.exits(0, "$LOCK true")
		s.wait(lock)
	},
	"script leaves a worker": func(s *shellStory) {
		lock := s.start(`$LOCK noted script sh -c 'timeout 1h worker job & exit 7'`)
		s.pid("job")
		s.gone("script")
		s.exits(124, "$TRY true")
		s.write("finish", "")
		s.exits(0, "$LOCK true")
		if code := s.wait(lock); code != 7 {
			s.Errorf("exit code %d, want 7", code)
		}
	},
	"script starts a daemon": func(s *shellStory) {
		s.exits(0, `$LOCK sh -c 'setsid worker daemon 3>&- & await daemon'`)
		s.exits(0, "$TRY true")
		s.runs("daemon", true)
	},
	"script without a first line": func(s *shellStory) {
		s.exits(3, `echo 'exit $1' >script; chmod +x script; $LOCK ./script 3`)
	},
	"inheritance": func(s *shellStory) { s.inherits("$LOCK") },
	"a command ignores signals by itself": func(s *shellStory) { // for those that Go can't pass on
		s.exits(0, `$LOCK sh -c 'trap "" PIPE QUIT; exec "$@"' sh sh -c 'kill -PIPE $$; kill -QUIT $$'`)
	},
}

// inherits checks that a command inherits through a wrapper what it inherits without one.
func (s *shellStory) inherits(wrapper string) {
	s.write("show", `grep -E '^(Sig(Ign|Blk)|Umask)' /proc/self/status; cat /proc/self/limits; nice; pwd
		ls -l /proc/self/fd | grep -Ev 'lockfile|/proc/|pipe:|total' | sed 's/.* \([0-9]* ->\)/\1/'`)
	s.exits(0, `trap '' HUP INT TSTP TTOU; umask 027; ulimit -Sn 321; ulimit -Ss 4000; exec 3>three 4>four 7<show
		nice bash show >out; cp out want; nice `+wrapper+` bash show >out`)
	if diff := cmp.Diff(s.read("want"), s.read("out")); diff != "" || !strings.Contains(s.read("out"), "4 ->") {
		s.Errorf("without (-) and with (+) %s:\n%s", wrapper, diff)
	}
}

// processOne returns the words that make a command process 1 of a container.
func (s *shellStory) processOne() string {
	const unshare = "unshare --map-root-user --pid --fork --kill-child --mount-proc "
	if exec.Command("sh", "-c", unshare+"true").Run() != nil {
		s.Skip("unshare can't make namespaces here")
	}
	return unshare
}

// orphanIsReaped is a script that leaves an orphan, and waits until not even a zombie is left of it.
const orphanIsReaped = `(noted orphan true &); until [ -s orphan ]; do sleep 0.03; done; while [ -e /proc/$(cat orphan) ]; do sleep 0.03; done`

// family starts a worker in the same process group, one in another, and one in another session.
const family = `sh -c 'stubborn near & timeout 1h stubborn far & setsid stubborn daemon & wait'`

// familyStarted waits for the workers of family, and returns their files.
func (s *shellStory) familyStarted() []string {
	s.Helper()
	files := []string{"near", "far", "daemon"}
	s.started(files...)
	return files
}

// started waits for files with process IDs.
func (s *shellStory) started(files ...string) {
	s.Helper()
	for _, file := range files {
		harness.Await(s, "the start of "+file, func() bool {
			s.needsLease()
			return strings.HasSuffix(s.read(file), "\n")
		})
	}
}

// needsLease fails the story if its lease is lost before the story has done anything to end it.
func (s *shellStory) needsLease() {
	s.Helper()
	output := s.shown() + s.read("log")
	for _, loss := range []string{"lease is lost", "lock was lost", "no renewal"} {
		if strings.Contains(output, loss) {
			s.Fatal("the lease was lost too early")
		}
	}
}

// stopped waits until a signal has stopped fencekv, while it still has its lease.
func (s *shellStory) stopped(pid int) {
	s.Helper()
	harness.Await(s, "the stop of fencekv", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		s.needsLease()
		return strings.Contains(string(status), "State:\tT")
	})
}

// keeperHasLeft waits until signals for the job no longer reach the keeper. It leaves the job's process
// group just after it has started the command.
func (s *shellStory) keeperHasLeft() {
	s.Helper()
	harness.Await(s, "the keeper in its own session", func() bool {
		return !slices.ContainsFunc(s.processes(), func(pid int) bool {
			session, _ := unix.Getsid(pid)
			return programOf(pid) == "fence-keeper" && session != pid
		})
	})
}

// nextHolderIsAlone takes the lock when it is free, and checks that workers end while their fencekv is
// still stopped. It takes at least two seconds, so that fencekv knows the stop from a busy machine.
func (s *shellStory) nextHolderIsAlone(workers ...string) {
	s.Helper()
	s.exits(0, `sleep 2 & $LOCK true && wait`)
	s.gone(workers...)
}

// beyondFlock has the stories for which flock(1) is no control. It has no lease, passes no signals on, and
// holds its lock through a descriptor.
var beyondFlock = map[string]func(*shellStory){
	"kill -9": func(s *shellStory) {
		lock := s.start(`exec $LOCK ` + family)
		workers := s.familyStarted()
		s.kill(-lock.Process.Pid, syscall.SIGKILL)
		s.wait(lock)
		s.gone(workers...)
		s.exits(124, "$TRY true") // so they did not wait for the end of the lease
	},
	"kill -9 lets workers clean up": func(s *shellStory) {
		s.write("polite", `trap 'echo asked >said; exit' TERM; echo $$ >"$1"; while :; do sleep 0.03; done`)
		// SIGKILL follows after a second. If the machine stalls, the worker may not have run until then.
		err := stall.Retry(s, stall.Noticeable, func() error {
			job := rand.Text()
			lock := s.start("exec fencekv lock " + job + " --ttl 10m -- sh -c 'sh polite " + job + " & wait'")
			s.pid(job)
			s.kill(lock.Process.Pid, syscall.SIGKILL)
			s.wait(lock)
			s.gone(job)
			if s.read("said") == "" {
				return errors.New("the worker got no SIGTERM")
			}
			return nil
		})
		if err != nil {
			s.Fatal(err)
		}
	},
	"kill -9 of the job": func(s *shellStory) {
		s.press("$LOCK " + family + " &\n")
		workers := s.familyStarted()
		s.keeperHasLeft()
		s.press("kill -9 %1\n")
		s.gone(workers...)
	},
	"kill -9 of the keeper": func(s *shellStory) {
		lock := s.start(`$LOCK sh -c 'echo $PPID >keeper; exec "$@"' sh ` + family)
		workers := s.familyStarted()
		s.kill(s.pid("keeper"), syscall.SIGKILL)
		if code := s.wait(lock); code != 137 {
			s.Errorf("exit code %d, want 137", code)
		}
		for _, worker := range workers {
			s.runs(worker, false)
		}
	},
	"kill -9 of the keeper at once": func(s *shellStory) { s.exits(137, `$LOCK sh -c 'kill -9 $PPID; sleep 1000'`) },
	"the keeper can't be stopped from the terminal": func(s *shellStory) {
		s.exits(0, `$LOCK sh -c 'kill -TSTP $PPID; kill -TTIN $PPID; kill -TTOU $PPID'`)
	},
	"SIGSTOP of fencekv": func(s *shellStory) {
		lock := s.start("exec " + shortLock + family)
		workers := s.familyStarted()
		s.kill(lock.Process.Pid, syscall.SIGSTOP)
		s.stopped(lock.Process.Pid)
		s.nextHolderIsAlone(workers...)
		s.kill(lock.Process.Pid, syscall.SIGCONT)
		if code := s.wait(lock); code != 123 {
			s.Errorf("exit code %d, want 123", code)
		}
		s.until("log", "the lease is lost: the command was stopped for")
	},
	"Ctrl-Z for longer than the lease": func(s *shellStory) {
		s.press("noted wrapper " + shortLock + family + "\n")
		workers := s.familyStarted()
		s.press(ctrlZ)
		s.stopped(s.pid("wrapper"))
		s.sees("is not renewed while the job is stopped")
		s.nextHolderIsAlone(workers...)
		s.press("fg; echo left $?\n")
		s.sees("the lease is lost: the command was stopped for")
		s.sees("left 123")
	},
	"Ctrl-C ends a loop that waits": func(s *shellStory) {
		s.exits(0, "fencekv acquire $NAME --ttl 1h")
		s.press(`bash -c 'for i in 1 2; do $LOCK true; done'` + "\n")
		s.exits(0, "until fencekv locks show $NAME | grep waiter; do sleep 0.03; done")
		s.press(ctrlC + "echo left $?\n")
		s.sees("left 130")
	},
	// Terraform and others give up their cleanup at the second signal.
	"each signal arrives once": func(s *shellStory) {
		s.write("count", `for s in INT USR1 USR2; do trap "echo $s >>got" $s; done; echo $$ >job; while :; do sleep 0.03 & wait; done`)
		s.press("noted wrapper $LOCK sh count\n")
		s.pid("job")
		s.keeperHasLeft()
		s.press(ctrlC)
		s.until("got", "INT\n")
		s.kill(s.pid("wrapper"), syscall.SIGUSR1)
		s.until("got", "USR1\n")
		s.kill(s.pid("wrapper"), syscall.SIGINT)
		s.until("got", "USR1\nINT\n")
		s.kill(-s.pid("wrapper"), syscall.SIGUSR2)
		s.until("got", "USR2\n")
		s.kill(s.pid("wrapper"), syscall.SIGUSR1)
		s.until("got", "USR2\nUSR1\n")
		s.has("got", "INT\nUSR1\nINT\nUSR2\nUSR1\n")
	},
	"Ctrl-C reaches workers that ignore it": func(s *shellStory) {
		s.press("$LOCK sh -c 'worker near & setsid worker daemon & wait'\n")
		s.pid("near")
		s.pid("daemon")
		s.press(ctrlC + "echo left $?\n")
		s.sees("left 130")
		s.runs("near", false)
		s.runs("daemon", false)
	},
	"the terminal closes": func(s *shellStory) {
		s.press("echo $$ >shell; $LOCK sh -c 'timeout 1h worker job & wait'\n")
		s.pid("job")
		s.kill(s.pid("shell"), syscall.SIGHUP) // bash passes it on to its jobs
		s.exits(0, "$LOCK true")
		s.runs("job", false)
	},
	"revoked": func(s *shellStory) {
		lock := s.start(shortLock + family)
		workers := s.familyStarted()
		s.exits(0, "fencekv locks revoke --yes $NAME")
		if code := s.wait(lock); code != 123 {
			s.Errorf("exit code %d, want 123", code)
		}
		for _, worker := range workers {
			s.runs(worker, false)
		}
	},
	"--leftovers": func(s *shellStory) {
		s.exits(0, `fencekv lock $NAME --leftovers keep -- sh -c 'worker kept & await kept'`)
		s.exits(0, `fencekv lock $NAME --leftovers term --wait 0s -- sh -c 'worker ended & until [ -s ended ]; do sleep 0.03; done'`)
		s.runs("kept", true)
		s.runs("ended", false)
	},
	"process 1": func(s *shellStory) {
		s.exits(0, s.processOne()+"$LOCK sh -c '"+orphanIsReaped+"'")
	},
}

// If this fails, a reload of the service or a rotation of logs ends a node.
func TestNodeSurvivesHangup(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	if err := n.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "a line in the log", func() bool { return strings.Contains(n.LogEnd(), "got SIGHUP") || !isRunning(n.Pid()) })
	if !isRunning(n.Pid()) {
		t.Fatal("the node has exited")
	}
	n.AwaitReady()
}
