//go:build linux

package behavior

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

// patience limits the start of a node and each step. The longest step waits for a minute.
const patience = 2 * time.Minute

// builds says what a case runs with.
type builds struct {
	cli, node, released string // paths of binaries
	setting             string // NAME=value for the node and all steps, or empty
}

// result is what a step has done.
type result struct {
	lines  []string // all that is compared
	stderr string
}

// run is one run of a case.
type run struct {
	dir     string
	node    *local.Node
	environ []string
	state   map[string]string // the files and keys after the last step
}

// runCase runs a case in an empty directory, and returns a result for each step.
func runCase(c corpusCase, b builds, dir string) (results []result, err error) {
	r := &run{dir: dir}
	if err := r.prepare(c, b); err != nil {
		return nil, err
	}
	err = r.startNode(b)
	for tries := 1; errors.Is(err, local.ErrPortTaken) && tries < 5; tries++ {
		err = r.startNode(b)
	}
	if err != nil {
		return nil, err
	}
	defer r.node.Kill()
	if _, err := r.changes(); err != nil {
		return nil, err
	}
	for _, s := range c.steps {
		result, err := r.step(s)
		if err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", s.place, err, result.stderr)
		}
		results = append(results, result)
	}
	return results, nil
}

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }

func (r *run) prepare(c corpusCase, b builds) error {
	for _, name := range []string{"bin", "home", "tmp", "work"} {
		if err := os.Mkdir(r.path(name), 0o700); err != nil {
			return err
		}
	}
	helpers, err := filepath.Abs("testdata/helpers.sh")
	// Nothing else is inherited, so a case never reaches a cluster of whoever runs it.
	r.environ = []string{
		"PATH=" + r.path("bin") + ":" + os.Getenv("PATH"), "HOME=" + r.path("home"), "TMPDIR=" + r.path("tmp"),
		"USER=kim", "LC_ALL=C", "TZ=UTC", "HELPERS=" + helpers,
	}
	if b.setting != "" {
		r.environ = append(r.environ, b.setting)
	}
	if b.released != "" {
		err = errors.Join(err, os.Symlink(b.released, r.path("bin/released")))
	}
	return errors.Join(err, os.Symlink(b.cli, r.path("bin/fencekv")), txtar.Write(c.files, r.path("work")))
}

func (r *run) startNode(b builds) error {
	dir, err := os.MkdirTemp(r.dir, "")
	if err != nil {
		return err
	}
	c, err := local.New(local.Options{Dir: dir, Nodes: 1, Binary: "env", Flags: []string{"--raft-rtt", "2ms", "--small-numbers"}})
	if err != nil {
		return err
	}
	r.node = c.Nodes[0]
	r.node.Args = slices.Concat([]string{"-i"}, r.environ, []string{b.node}, r.node.Args)
	if err := r.node.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err = r.node.AwaitReady(ctx); err == nil {
		err = r.awaitOwnRecord(ctx)
	}
	if err != nil {
		r.node.Kill()
		return fmt.Errorf("%w\n%s", err, r.node.LogEnd())
	}
	return nil
}

// awaitOwnRecord waits for the entry in which a new node records itself. The node is ready before that, so
// the entry would otherwise appear anywhere among the decisions of the first steps.
func (r *run) awaitOwnRecord(ctx context.Context) error {
	for {
		var log struct{ Decisions []struct{ Op string } }
		if err := r.get(wire.RouteDecisions, &log); err != nil {
			return err
		}
		for _, d := range log.Decisions {
			if d.Op == "set_member" {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return errors.New("the node has not recorded itself")
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (r *run) step(s step) (result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	// The output goes to files, because a pipe would stay open as long as a background process runs.
	shell := exec.CommandContext(ctx, "sh", "-c", `umask 022; exec >../stdout 2>../stderr; . "$HELPERS"; `+s.script)
	shell.Dir, shell.SysProcAttr = r.path("work"), local.ChildAttributes()
	shell.Env = append(slices.Clip(r.environ), "FENCEKV_ADDR="+r.node.Endpoint(), "DATA="+r.node.Data())
	if err := shell.Run(); shell.ProcessState == nil {
		return result{}, err
	}
	_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // fails if the step has left nothing running
	stdout, outErr := os.ReadFile(r.path("stdout"))
	stderr, errErr := os.ReadFile(r.path("stderr"))
	changes, err := r.changes()
	exit := fmt.Sprint("exit ", shell.ProcessState.ExitCode())
	lines := slices.Concat([]string{exit}, r.outputLines(string(stdout)), changes)
	if exit == "exit 127" && strings.Contains(string(stderr), ": not found") && !strings.Contains(string(stderr), "fencekv:") {
		err = errors.New("needs a program that is not installed") // all builds would agree on that
	}
	return result{lines, string(stderr)}, errors.Join(ctx.Err(), outErr, errErr, err)
}
