package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

func demoCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "demo",
		Short: "Show how the store refuses the write of a late worker",
		Long: `Play the story of a late worker on the running cluster, with real processes.
Worker A takes a lock and is stopped. Its lease ends, and worker B takes over.
Then A continues and writes.

It takes a few seconds, and uses one key under demo/, which it deletes at the
end. The exit code is 1 if the store accepts the late write.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.demo(cmd.Context()) },
	}
}

// demo tells the story. It returns an error if a step could not be played, and exitStatus(1) if the
// store broke its promise.
func (a *app) demo(ctx context.Context) error {
	c, err := a.caller()
	if err != nil {
		return err
	}
	key := "demo/report-" + strings.ToLower(rand.Text()[:6])
	story := &story{out: a.stdout, colors: a.screenOf(a.stdout).colours}
	fmt.Fprintf(a.stdout, "Two workers write the same report, %s.\n\n", key)

	first, err := a.acquireBriefly(ctx, c, key)
	if err != nil {
		return err
	}
	story.step(true, "Worker A takes the lock for one second", "token %d", first.Token)
	late, err := a.startLateWorker(ctx, c, key, first.Token)
	if err != nil {
		return err
	}
	defer late.kill()
	story.step(true, "A is stopped just before it writes", "SIGSTOP to process %d, a fencekv put", late.cmd.Process.Pid)

	began := time.Now()
	lease, err := c.Lock(ctx, key, client.LockOptions{Holder: "worker B", Wait: 10 * time.Second})
	if err != nil {
		return fmt.Errorf("take the lock for worker B: %w", err)
	}
	defer a.cleanUp(c, lease)
	story.step(lease.Token() > first.Token, "A's lease ends, and worker B takes the lock",
		"token %d, after %.1f s", lease.Token(), time.Since(began).Seconds())
	written, err := c.Put(ctx, key, []byte("the report of B"), lease.Fence())
	if err != nil {
		return fmt.Errorf("write as worker B: %w", err)
	}
	story.step(true, "B writes its report", "revision %d", written.Revision)

	refused, err := late.finish()
	if err != nil {
		return err
	}
	if refused != nil {
		story.step(refused.Code == wire.CodeStaleOwner, "A continues and writes, and the store refuses it",
			"%d %s: %s", refused.Status, refused.Code, refused.Detail)
	} else {
		story.step(false, "A continues and writes, and the store ACCEPTS it", "it should answer 409 %s", wire.CodeStaleOwner)
	}
	found, err := c.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	story.step(found.Revision == written.Revision, "Whoever reads the report now gets", "%s", found.Value)
	if story.broken {
		return exitStatus(wire.ExitUsage)
	}
	fmt.Fprintf(a.stdout, "\nThe refusal is on record: fencekv decisions --resource %s\n", key)
	return nil
}

// acquireBriefly takes the lock for worker A. Nobody renews it, because A is about to be stopped.
func (a *app) acquireBriefly(ctx context.Context, c *caller, key string) (granted wire.Granted, err error) {
	op, err := leaseCall(wire.RouteAcquire, key, wire.Acquire{Holder: "worker A", TTLMs: client.MinTTL.Milliseconds()}, "")
	if err != nil {
		return granted, err
	}
	answered, err := c.do(ctx, op)
	if err != nil {
		return granted, err
	}
	return granted, json.Unmarshal(answered.Body, &granted)
}

// cleanUp deletes the key, so that the store can forget its fence, and releases the lock. It also
// works after Ctrl-C.
func (a *app) cleanUp(c *caller, lease *client.Lease) {
	ctx, cancel := context.WithTimeout(context.Background(), a.flags.timeout)
	defer cancel()
	_, err := c.Delete(ctx, lease.Resource(), lease.Fence())
	if _, none := errors.AsType[*client.NotFoundError](err); none {
		err = nil // B had not written yet
	}
	if err = errors.Join(err, lease.Release(ctx)); err != nil {
		fmt.Fprintf(a.stderr, "fencekv: %s is left behind: %v\n", lease.Resource(), err)
	}
}

// lateWorker is worker A: a `fencekv put` that is stopped before it sends its write.
type lateWorker struct {
	cmd    *exec.Cmd
	stderr bytes.Buffer
}

func (a *app) startLateWorker(ctx context.Context, c *caller, key string, token uint64) (*lateWorker, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this binary: %w", err)
	}
	w := &lateWorker{cmd: exec.CommandContext(ctx, self, "put", key, "-", "--fence-token", wire.FormatNumber(token), "--output", asJSON)}
	w.cmd.Env = append(a.environ, a.flags.variables(c.AuthToken())...)
	w.cmd.Stderr = &w.stderr
	w.cmd.SysProcAttr = local.ChildAttributes()
	report, err := w.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := w.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start worker A: %w", err)
	}
	// The process reads its standard input before it writes, so it can't be too fast for the signal.
	var state syscall.WaitStatus
	err = w.cmd.Process.Signal(syscall.SIGSTOP)
	if err == nil {
		_, err = syscall.Wait4(w.cmd.Process.Pid, &state, syscall.WUNTRACED, nil)
	}
	if err == nil && !state.Stopped() {
		err = errors.New("it has ended")
	}
	if err == nil {
		_, err = io.WriteString(report, "the report of A")
	}
	if err = errors.Join(err, report.Close()); err != nil {
		w.kill()
		return nil, fmt.Errorf("stop worker A: %w\n%s", err, w.stderr.String())
	}
	return w, nil
}

// finish lets the worker continue. It returns the store's refusal, or nil if the write was accepted.
func (w *lateWorker) finish() (*wire.Problem, error) {
	if err := w.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		return nil, fmt.Errorf("continue worker A: %w", err)
	}
	err := w.cmd.Wait()
	if err == nil {
		return nil, nil
	}
	var refused wire.Problem
	if json.Unmarshal(w.stderr.Bytes(), &refused) != nil {
		return nil, fmt.Errorf("worker A: %w\n%s", err, w.stderr.String())
	}
	return &refused, nil
}

// kill ends the process, if it still runs.
func (w *lateWorker) kill() {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait()
}

// story prints each step as it happens: a line, and the evidence below it.
type story struct {
	out    io.Writer
	colors bool
	broken bool // a step did not end as it must
}

func (s *story) step(asPromised bool, line, evidence string, args ...any) {
	mark, color := "ok     ", text.FgGreen
	if !asPromised {
		mark, color, s.broken = "BROKEN ", text.FgRed, true
	}
	if s.colors {
		mark = color.Sprint(mark)
	}
	fmt.Fprintf(s.out, "%s%s\n", mark, line)
	const indent = "         "
	shown := text.WrapSoft(printable(fmt.Sprintf(evidence, args...)), 80-len(indent))
	for line := range strings.SplitSeq(shown, "\n") {
		fmt.Fprintf(s.out, "%s%s\n", indent, strings.TrimRight(line, " "))
	}
}
