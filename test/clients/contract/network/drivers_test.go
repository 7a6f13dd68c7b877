//go:build linux

package network

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/jvm"
)

// clientKind is a client with one of its transports.
type clientKind struct {
	name     string
	protocol protocol
	command  func(*testing.T) []string
}

var clientKinds = []clientKind{
	{"go-links", links, goCommand},
	{"go-http1", http1, goCommand},
	{"go-http2", http2, goCommand},
	{"python", http1, func(*testing.T) []string { return []string{"python3", "-B", "driver.py"} }},
	{"javascript", http1, func(t *testing.T) []string { return counterparts.JavaScript(t).Run("driver.mjs") }},
	{"java", http1, func(t *testing.T) []string { return jvm.Client(t).Compile(t, "Driver.java").Command("Driver").Args }},
}

// driver is the process with all clients of one kind. doc.go describes its calls.
type driver struct {
	kind    clientKind
	process *os.Process
	stdin   io.Writer
	lastID  atomic.Int64
	results sync.Map // a channel for the ID of each open call
	exited  chan struct{}
}

func startDriver(t *testing.T, w *world, kind clientKind) *driver {
	command := kind.command(t)
	if _, err := exec.LookPath(command[0]); err != nil {
		t.Skip("needs " + command[0])
	}
	const setup = `for file in resolv.conf nsswitch.conf; do mount --bind "$0/$file" /etc/$file; done; exec "$@"`
	cmd := exec.CommandContext(t.Context(), "unshare", slices.Concat([]string{"--mount", "sh", "-ec", setup, w.etc}, command)...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "PYTHONPATH=../../../../clients/python/src", "GORACE=halt_on_error=1",
		"UV_THREADPOOL_SIZE=128", // or the slow lookups of one case would hold up the others in Node.js
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer log.Close()
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Linux may share the cores by session
	d := &driver{kind: kind, exited: make(chan struct{})}
	d.stdin, err = cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	d.process = cmd.Process
	favorSession(cmd.Process.Pid) // which ends with the driver
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the context has killed it
		t.Logf("the driver has used %s of processor time", cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		if cmd.ProcessState.Exited() {
			text, _ := os.ReadFile(log.Name())
			t.Errorf("the driver has exited:\n%s", text)
		}
	})
	go d.readResults(stdout)
	must(t, d.call(t.Context(), "-", "ping"))
	return d
}

// call lets a client make a call, and waits for its end.
func (d *driver) call(ctx context.Context, client string, words ...string) error {
	id, result := fmt.Sprint(d.lastID.Add(1)), make(chan string, 1)
	d.results.Store(id, result)
	defer d.results.Delete(id)
	if _, err := fmt.Fprintln(d.stdin, id, client, strings.Join(words, " ")); err != nil {
		return err
	}
	var failure string
	select {
	case failure = <-result:
	case <-d.exited:
		failure = "the driver has exited"
	case <-ctx.Done():
		failure = "the call hangs"
	}
	if failure == "" {
		return nil
	}
	return fmt.Errorf("%s: %s", words[0], failure)
}

func (d *driver) readResults(stdout io.Reader) {
	defer close(d.exited)
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		id, failure, _ := strings.Cut(lines.Text(), " ")
		if result, open := d.results.Load(id); open {
			result.(chan string) <- failure
		}
	}
}
