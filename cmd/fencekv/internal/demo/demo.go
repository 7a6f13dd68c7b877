package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

const (
	demoLease   = 3 * time.Second        // of worker A
	readingTime = 800 * time.Millisecond // between two steps on a terminal

	reportOfA = "the report of A"
	reportOfB = "the report of B"
)

func Command(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "demo [postgres]",
		Short: "Show how the store refuses the write of a late worker",
		Long: `Play the story of a late worker, in about ten seconds.

If you name no cluster and none runs on this machine, the demo starts a
temporary one. It uses one key under demo/ and deletes it at the end. The exit
code is 1 if the store accepts the late write.

With postgres, the workers are psql scripts, and PostgreSQL refuses the write.
That needs psql. If PGHOST, PGDATABASE or PGSERVICE is set, the demo makes a
schema in that database and drops it. Otherwise it starts a temporary server.`,
		Example:   "  fencekv demo\n  fencekv demo postgres",
		Args:      cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"postgres"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return run(a, cmd, false)
			}
			if _, err := exec.LookPath("psql"); err != nil {
				return errors.New("the demo needs psql\nInstall the client of PostgreSQL.")
			}
			return run(a, cmd, true)
		},
	}
}

func run(a *cli.App, cmd *cobra.Command, postgres bool) error {
	named := cmd.Flag("addr").Changed || a.Env(cli.EnvAddr) != "" // a context sets the variable, too
	d := &demo{
		app: a, key: "demo/report-" + strings.ToLower(rand.Text()[:6]), temporary: !named && !DefaultNodeListens(),
		postgres: postgres, story: story{out: a.Stdout, screen: a.ScreenOf(a.Stdout), began: time.Now()},
	}
	err := d.run(cmd.Context())
	if cmd.Context().Err() != nil {
		return cli.ExitStatus(128 + syscall.SIGINT)
	}
	return err
}

func DefaultNodeListens() bool { return isListening(strings.TrimPrefix(cli.DefaultAddr, "http://")) }

// demo is one run of the story.
type demo struct {
	app       *cli.App
	key       string
	temporary bool // it starts its own cluster
	postgres  bool // the workers write to PostgreSQL
	story     story

	// The steps fill these in.
	store   *cli.Caller
	leaseA  wire.Granted
	workerA *lateWorker
	leaseB  *client.Lease
}

func (d *demo) run(ctx context.Context) (err error) {
	fmt.Fprint(d.story.out, "Two workers write the same report. One of them is late.\n\n")
	next := "See the evidence:  " + d.app.Flags.Suggest("decisions --late")
	if d.temporary {
		next = "Start a cluster of your own:  fencekv dev"
		dir, err := os.MkdirTemp("", "fencekv-demo-")
		if err != nil {
			return fmt.Errorf("make data directory: %w", err)
		}
		defer os.RemoveAll(dir)
		cluster, err := local.New(local.Options{Dir: dir, Nodes: 3, Flags: []string{"--small-numbers"}})
		if err != nil {
			return err
		}
		defer cluster.Kill()
		if err := d.start(ctx, cluster); err != nil {
			return err
		}
	}
	if d.store, err = d.app.Caller(); err != nil {
		return err
	}
	play := d.play
	if d.postgres {
		play, next = d.playPostgres, "Protect a table of your own:  fencekv postgres --help"
	}
	if err := play(ctx); err != nil {
		return err
	}
	fmt.Fprintf(d.story.out, "\nThe lock could not stop the late write. The fencing token did.\n%s\n", next)
	return nil
}

// start starts the temporary cluster for the workers.
func (d *demo) start(ctx context.Context, cluster *local.Cluster) error {
	d.story.tell(term.Green, "No cluster is running, so the demo starts a temporary one", "%s", strings.Join(cluster.Endpoints(), " "))
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := cluster.Start(starting)
	if err != nil && ctx.Err() == nil {
		cluster.ShowLogs(d.app.Stderr)
	}
	d.app.Flags.Endpoints = cluster.Endpoints()
	return err
}

func (d *demo) play(ctx context.Context) error {
	if err := d.lockAsA(ctx); err != nil {
		return err
	}
	defer d.cleanUp(context.WithoutCancel(ctx))
	return d.story.play(ctx, d.freezeA, d.lockAsB, d.writeAsB, d.wakeA, d.readReport, d.findRefusal)
}

// lockAsA takes the lock for worker A. Nobody renews it, because A is about to freeze.
func (d *demo) lockAsA(ctx context.Context) error {
	granted, err := cli.Call(ctx, d.store, func(ctx context.Context) (*wire.Granted, error) {
		return d.store.Acquire(ctx, d.key, wire.Acquire{Holder: "worker A", TTLMs: demoLease.Milliseconds()})
	})
	if err != nil {
		return err
	}
	d.leaseA = *granted
	d.story.tell(term.Green, "Worker A takes the lock", "%s, token %d, lease of %s", d.key, d.leaseA.Token, demoLease)
	return nil
}

func (d *demo) freezeA(ctx context.Context) (err error) {
	environ := slices.Concat(d.app.Environ, d.app.Flags.Variables(d.store.AuthToken()))
	if d.workerA, err = startLateWorker(ctx, environ, d.key, d.leaseA.Token); err != nil {
		return err
	}
	d.story.tell(term.Red, "A freezes just before it writes, and its lease expires", "SIGSTOP to process %d", d.workerA.cmd.Process.Pid)
	return nil
}

func (d *demo) lockAsB(ctx context.Context) (err error) {
	if d.leaseB, err = d.store.Lock(ctx, d.key, client.LockOptions{Holder: "worker B", Wait: time.Minute}); err != nil {
		return fmt.Errorf("take the lock for worker B: %w", err)
	}
	if d.leaseB.Token() <= d.leaseA.Token {
		return d.story.fail("B's token is not higher than A's", "token %d", d.leaseB.Token())
	}
	d.story.tell(term.Green, "Worker B takes over, with a higher token", "token %d", d.leaseB.Token())
	return nil
}

func (d *demo) writeAsB(ctx context.Context) error {
	// Ctrl-C must not abandon the write, or it could arrive after the key was deleted.
	if _, err := d.store.Put(context.WithoutCancel(ctx), d.key, []byte(reportOfB), d.leaseB.Fence()); err != nil {
		return fmt.Errorf("write as worker B: %w", err)
	}
	d.story.tell(term.Green, "B writes its report", "put %q with token %d: accepted", reportOfB, d.leaseB.Token())
	return nil
}

func (d *demo) wakeA(context.Context) error {
	refused, err := d.workerA.finish()
	switch {
	case err != nil:
		return err
	case refused == nil:
		return d.story.fail("the store accepts A's late write", "it should respond with 409 %s", wire.CodeStaleOwner)
	case refused.Code != wire.CodeStaleOwner:
		return fmt.Errorf("write as worker A: %w", refused)
	}
	d.story.tell(term.Red, "A wakes up and writes, as if it still held the lock", "put %q with token %d: REFUSED\n%d %s: the fence is at token %d",
		reportOfA, refused.Token, refused.Status, refused.Code, refused.MaxToken)
	return nil
}

func (d *demo) readReport(ctx context.Context) error {
	found, err := d.store.Get(ctx, d.key)
	if err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	if string(found.Value) != reportOfB {
		return d.story.fail("B's report is lost", "get: %q", found.Value)
	}
	d.story.tell(term.Green, "B's report is safe", "get: %q, version %d", found.Value, found.Version)
	return nil
}

func (d *demo) findRefusal(ctx context.Context) error {
	filter := client.DecisionFilter{Resource: d.key, Codes: []string{string(wire.CodeStaleOwner)}}
	found, err := cli.Call(ctx, d.store, func(ctx context.Context) (*wire.Decisions, error) { return d.store.Decisions(ctx, filter) })
	if err != nil {
		return fmt.Errorf("read the decisions: %w", err)
	}
	if len(found.Decisions) == 0 || found.Decisions[0].EnforcedBy == nil {
		return d.story.fail("the refusal is not on record", "no %s for %s", wire.CodeStaleOwner, d.key)
	}
	e := found.Decisions[0]
	d.story.tell(term.Green, "The refusal is on record", "decision %d: token %d came after %s took over", e.Seq, e.Token, e.EnforcedBy.Holder)
	return nil
}

// cleanUp undoes as much of the story as was played.
func (d *demo) cleanUp(ctx context.Context) {
	if d.workerA != nil {
		d.workerA.kill()
	}
	if err := d.deleteAndRelease(ctx); err != nil {
		fmt.Fprintf(d.app.Stderr, "fencekv: the demo could not clean up: %v\nRun: %s\n", err, d.app.Flags.Suggest("delete", d.key))
		return
	}
	d.story.tell(term.Green, "The demo cleans up", "no key and no lock is left, so the store can forget the fence")
}

func (d *demo) deleteAndRelease(ctx context.Context) error {
	if d.leaseB != nil {
		_, err := d.store.Delete(ctx, d.key, d.leaseB.Fence())
		if _, none := errors.AsType[*client.NotFoundError](err); none {
			err = nil // B had not written yet
		}
		return errors.Join(err, d.leaseB.Release(ctx))
	}
	_, err := cli.Call(ctx, d.store, func(ctx context.Context) (*wire.Changed, error) { return d.store.Release(ctx, d.key, d.leaseA.LeaseID) })
	if client.CodeOf(err) == wire.CodeNotHolder {
		return nil // A's lease has run out
	}
	return err
}

// story prints each step as it happens.
type story struct {
	out    io.Writer
	screen term.Screen
	began  time.Time
}

// play runs the steps, with pauses around them.
func (s story) play(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := s.pause(ctx); err != nil {
			return err
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	return s.pause(ctx)
}

// tell prints a step, and the evidence below it. A step is red if it goes badly for a worker.
func (s story) tell(c term.Colour, step, evidence string, args ...any) {
	const indent = "           "
	mark := "✓ "
	if c == term.Red {
		mark = "✗ "
	}
	when := fmt.Sprintf("%5.1fs", time.Since(s.began).Seconds())
	fmt.Fprintf(s.out, "%s %s\n", s.screen.Paint(term.Faint, when), s.screen.Paint(c, mark+s.screen.WrapAt(term.TextWidth(when+" "+mark), step)))
	for fact := range strings.SplitSeq(fmt.Sprintf(evidence, args...), "\n") {
		fmt.Fprintln(s.out, s.screen.Wrap(indent+term.Printable(fact)))
	}
}

// fail says that the store broke a promise, and returns the error that ends the demo.
func (s story) fail(step, evidence string, args ...any) error {
	s.tell(term.Red, "BROKEN: "+step, evidence, args...)
	return cli.ExitStatus(wire.ExitUsage)
}

// pause gives a person time to read. It returns an error after Ctrl-C.
func (s story) pause(ctx context.Context) error {
	if s.screen.IsTerminal() {
		select {
		case <-time.After(readingTime):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
