//go:build linux

package clients

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var consumerLanguages = []string{"Python", "asyncio", "JavaScript", "Java"}

// consumer is a program that follows app/, and reports under the name of its language. It prints each tree
// as a line of JSON and reads a verdict: "accept", "crash" to accept and then fail in the body of its loop, or
// the text with which it refuses. SIGTERM ends it in an orderly way.
type consumer struct {
	name     string
	cmd      *exec.Cmd
	verdicts io.Writer
	shown    chan string
}

func startConsumer(t *testing.T, language string, env ...string) *consumer {
	t.Helper()
	switch language {
	case "Java":
		return startProgram(t, language, java(t, env, "io.fencekv.StagedProgram"))
	case "JavaScript":
		return startProgram(t, language, scriptProgram(t, env, "consumers/consumer.mjs"))
	}
	return startProgram(t, language, pythonProgram(t, env, "consumers/consumer.py", language))
}

func pythonProgram(t *testing.T, env []string, args ...string) *exec.Cmd {
	return clientProgram(t, env, append([]string{"python3", "-B"}, args...))
}

func scriptProgram(t *testing.T, env []string, args ...string) *exec.Cmd {
	return clientProgram(t, env, counterparts.JavaScript(t).Run(args[0], args[1:]...))
}

// clientProgram returns a command that ends with the test.
func clientProgram(t *testing.T, env, words []string) *exec.Cmd {
	if _, err := exec.LookPath(words[0]); err != nil {
		t.Skip("needs Python 3.15 and Node.js 26")
	}
	cmd := process(t, words[0], words[1:]...)
	cmd.Env = slices.Concat(withoutSettings(), []string{"PYTHONPATH=../../clients/python/src"}, env)
	return cmd
}

func startProgram(t *testing.T, name string, cmd *exec.Cmd) *consumer {
	t.Helper()
	c := &consumer{name: name, cmd: cmd, shown: make(chan string, 100)}
	var stderr programLog
	c.cmd.Stderr = &stderr
	stdin, err1 := c.cmd.StdinPipe()
	stdout, err2 := c.cmd.StdoutPipe()
	if err := errors.Join(err1, err2, c.cmd.Start()); err != nil {
		t.Fatal(err)
	}
	c.verdicts = stdin
	go func() {
		defer close(c.shown)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			c.shown <- lines.Text()
		}
	}()
	t.Cleanup(func() {
		_ = c.cmd.Wait() // the end of the test has killed it
		t.Logf("the log of %s:\n%s", name, &stderr)
	})
	return c
}

// programLog can be read while its program runs.
type programLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *programLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *programLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// withoutSettings returns the environment without the settings of whoever runs the test.
func withoutSettings() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FENCEKV_") })
}

// receive returns the next item of a channel, and false if that is closed.
func receive[T any](t *testing.T, what string, items <-chan T) (item T, open bool) {
	t.Helper()
	select {
	case item, open = <-items:
	case <-time.After(time.Minute):
		t.Fatalf("timed out: %s", what)
	}
	return item, open
}

// sees checks the next tree that the program gets.
func (c *consumer) sees(t *testing.T, want map[string]string) {
	t.Helper()
	line, _ := receive(t, fmt.Sprintf("%s gets %v", c.name, want), c.shown)
	var got map[string]string
	if err := json.Unmarshal([]byte(line), &got); err != nil {
		t.Fatalf("%s has printed %q: %v", c.name, line, err)
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Fatalf("the keys of %s (-want +got):\n%s", c.name, diff)
	}
}

func (c *consumer) says(t *testing.T, verdict string) {
	t.Helper()
	if _, err := fmt.Fprintln(c.verdicts, verdict); err != nil {
		t.Fatal(err)
	}
}

// stop ends the program, and checks that it got no further tree.
func (c *consumer) stop(t *testing.T) {
	t.Helper()
	if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if line, open := receive(t, c.name+" exits", c.shown); open {
		t.Errorf("%s also got %s", c.name, line)
	}
}

// stagedService is app/ at a protected node. Its consumers have only the rights that they need.
type stagedService struct {
	t    *testing.T
	node *harness.Node
	env  []string // of a consumer
}

func startStagedService(t *testing.T) *stagedService {
	node, secret := harness.StartProtected(t, 1).Nodes[0], wire.NewSecret()
	harness.Await(t, "cluster level 4", func() bool { return node.Status(t).Level >= 4 })
	harness.Decode[wire.AccessChanged](t, node.Send(t, "POST", wire.RouteAccess, nil, wire.AccessChange{
		Principals:  []wire.Principal{{Name: "app", Grants: []wire.Grant{{Prefix: "app/", Rights: []string{"read", "rollout"}}}}},
		Credentials: []wire.Credential{{ID: secret.ID, Principal: "app", Sum: secret.Sum[:]}},
	}))
	s := &stagedService{t, node, []string{"FENCEKV_ADDR=" + node.URL, "FENCEKV_AUTH_TOKEN=" + secret.Text}}
	s.apply("good")(0, "")
	return s
}

// apply starts to set app/mode.
func (s *stagedService) apply(mode string, flags ...string) func(code int, text string) {
	return startCommand(s.t, s.node, "mode: "+mode, append([]string{"apply", "-", "app/"}, flags...)...)
}

// startCommand runs fencekv as the administrator. The result waits for the end, and checks the exit code and the output.
func startCommand(t *testing.T, node *harness.Node, input string, args ...string) func(code int, text string) {
	cmd := process(t, os.Getenv(harness.BinaryVariable), args...)
	cmd.Env = append(withoutSettings(), "FENCEKV_ADDR="+node.URL, "FENCEKV_AUTH_TOKEN="+node.Secret)
	cmd.Stdin = strings.NewReader(input)
	ended := make(chan string, 1)
	go func() {
		output, _ := cmd.CombinedOutput() // the exit code is checked
		ended <- string(output)
	}()
	return func(code int, text string) {
		t.Helper()
		output, _ := receive(t, args[0]+" ends", ended)
		if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(output, text) {
			t.Fatalf("%s has exited with %d, want %d and %q:\n%s", args[0], got, code, text, output)
		}
	}
}

func (s *stagedService) awaitCounts(want wire.ConsumerCounts) {
	s.t.Helper()
	harness.Await(s.t, fmt.Sprintf("the consumers %+v", want), func() bool {
		return harness.Decode[wire.RolloutStatus](s.t, s.node.Send(s.t, "GET", "/v1/rollouts/app/", nil, nil)).Counts == want
	})
}

func (s *stagedService) accept(mode string, consumers ...*consumer) {
	s.t.Helper()
	for _, c := range consumers {
		c.sees(s.t, map[string]string{"app/mode": mode})
		c.says(s.t, "accept")
	}
}

// If this fails, a bad value gets past a canary in another language, or a good one never arrives.
func TestStagedApply(t *testing.T) {
	t.Parallel()
	for _, language := range consumerLanguages {
		t.Run(language, func(t *testing.T) {
			s, staged := startStagedService(t), []string{"--stages", "1", "--bake", "0s", "--repeat-trial=false"}
			canary := startConsumer(t, language, s.env...)
			s.accept("good", canary)
			other := startConsumer(t, language, s.env...)
			s.accept("good", other)
			s.awaitCounts(wire.ConsumerCounts{Healthy: 2})

			// Even a consumer that starts during the rollout gets the previous value.
			ended := s.apply("hunter2", staged...)
			canary.sees(t, map[string]string{"app/mode": "hunter2"})
			late := startConsumer(t, language, s.env...)
			s.accept("good", late)
			canary.says(t, "hunter2 is no mode")
			s.accept("good", canary, other, late) // the undo has written the key again
			ended(9, "see its log")
			reports := s.node.Send(t, "GET", wire.RouteKV+"?prefix=rollouts/&mentions=hunter2", nil, nil)
			if keys := harness.Decode[wire.List](t, reports).Keys; len(keys) > 0 {
				t.Errorf("the refused value is in %s", keys[0].Key)
			}

			// An orderly exit fails no rollout.
			ended = s.apply("better", staged...)
			canary.sees(t, map[string]string{"app/mode": "better"})
			harness.Await(t, "the others are held back", func() bool {
				list := s.node.Send(t, "GET", wire.RouteKV+"?prefix=rollouts/app/@consumers/&values=true", nil, nil)
				return strings.Count(string(list.Body), `\"held\"`) == 2
			})
			late.stop(t)
			canary.says(t, "accept")
			s.accept("better", other)
			ended(0, "2 of 2 consumers healthy")

			left := wire.ConsumerCounts{Healthy: 2}
			if language != "Java" { // it has no loop
				ended = s.apply("fatal", append(staged, "--bake", "10m")...)
				canary.sees(t, map[string]string{"app/mode": "fatal"})
				canary.says(t, "crash")
				s.accept("better", other)
				ended(9, "")
				left.Healthy--
			}
			s.awaitCounts(left)
			other.stop(t)
		})
	}
}
