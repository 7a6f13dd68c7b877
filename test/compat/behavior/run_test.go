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

	"github.com/fencekv/fencekv/internal/ops/local"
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

// runCase runs a case in an empty directory, and returns a result for each step. The variables are
// those of its fixtures.
func runCase(c corpusCase, b builds, dir string, variables []string) (results []result, err error) {
	r := &run{dir: dir, environ: slices.Clone(variables)}
	if err := r.prepare(c, b); err != nil {
		return nil, err
	}
	err = r.bootstrap()
	for tries := 1; errors.Is(err, local.ErrPortTaken) && tries < 5; tries++ {
		err = r.bootstrap()
	}
	if err != nil {
		return nil, err
	}
	defer r.node.Kill()
	if _, err := r.changes(); err != nil {
		return nil, err
	}
	for i, s := range c.steps {
		if i > 0 && s.phase != c.steps[i-1].phase {
			if err := r.enter(s.phase, b); err != nil {
				return nil, fmt.Errorf("before %s: %w", s.place, err)
			}
		}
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
	r.environ = append(r.environ,
		"PATH="+r.path("bin")+":"+os.Getenv("PATH"), "HOME="+r.path("home"), "TMPDIR="+r.path("tmp"),
		"USER=kim", "LC_ALL=C", "TZ=UTC", "HELPERS="+helpers,
		"GOGC=400", // most commands then exit before their first garbage collection
	)
	if b.setting != "" {
		r.environ = append(r.environ, b.setting)
	}
	if b.released != "" {
		err = errors.Join(err, os.Symlink(b.released, r.path("bin/released")))
	}
	if c.isSequence() {
		b.cli, b.node = b.released, b.released
	}
	return errors.Join(err, r.install(b.cli, b.node), txtar.Write(c.files, r.path("work")))
}

func (r *run) step(s step) (result, error) {
	if s.offline {
		if err := r.stopNode(); err != nil {
			return result{}, err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	// The output goes to files, because a pipe would stay open as long as a background process runs.
	shell := exec.CommandContext(ctx, "sh", "-c", `umask 022; exec >../stdout 2>../stderr; . "$HELPERS"; `+s.script)
	shell.Dir, shell.SysProcAttr = r.path("work"), local.ChildAttributes()
	shell.Env = append(slices.Clip(r.environ), "FENCEKV_ADDR="+r.node.Endpoint(), "DATA="+r.node.Data(), "PHASE="+string(s.phase))
	if err := shell.Run(); shell.ProcessState == nil {
		return result{}, err
	}
	_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // fails if the step has left nothing running
	stdout, outErr := os.ReadFile(r.path("stdout"))
	stderr, errErr := os.ReadFile(r.path("stderr"))
	if s.offline {
		if err := r.startNode(); err != nil {
			return result{stderr: string(stderr)}, err
		}
	}
	changes, err := r.changes()
	exit := fmt.Sprint("exit ", shell.ProcessState.ExitCode())
	lines := slices.Concat([]string{exit}, r.outputLines(string(stdout)), changes)
	if exit == "exit 127" && strings.Contains(string(stderr), ": not found") && !strings.Contains(string(stderr), "fencekv:") {
		err = errors.New("needs a program that is not installed") // all builds would agree on that
	}
	return result{lines, string(stderr)}, errors.Join(ctx.Err(), outErr, errErr, err)
}
