package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/local"
)

var errInterrupted = errors.New("interrupted before the cluster was ready")

// sandbox is the cluster of dev. Unless dev is plain, nothing in the user's environment can connect it with
// another cluster.
type sandbox struct {
	app     *cli.App
	scratch string // a temporary directory; empty if none is needed
	data    string // scratch, unless the user keeps the data
	cluster *local.Cluster
	nodes   *supervisor
}

// openSandbox starts the nodes and loads the files. The nodes outlast ctx, because a command that was asked to
// stop may still release its locks. Call close at the end.
func openSandbox(ctx context.Context, a *cli.App, cfg devConfig) (*sandbox, error) {
	files, err := parseLoads(a, cfg.Loads)
	if err := cmp.Or(cfg.validate(), err, cfg.checkNoneLeftOut(), cfg.checkNoneAdded()); err != nil {
		return nil, err
	}
	scratch, err := makeScratch(cfg)
	if err != nil {
		return nil, fmt.Errorf("make a temporary directory: %w", err)
	}
	proc.ReapOrphans()
	s := &sandbox{app: a, scratch: scratch, data: cmp.Or(cfg.Data, scratch), nodes: supervisorFor(a, cfg, scratch)}
	err = s.start(ctx, cfg)
	if err == nil {
		err = s.load(ctx, files)
	}
	if ctx.Err() != nil {
		err = errInterrupted
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// supervisorFor returns a supervisor that has no nodes yet.
func supervisorFor(a *cli.App, cfg devConfig, scratch string) *supervisor {
	if cfg.isPlain() {
		return &supervisor{environ: a.Environ, scratch: scratch, grace: 20 * time.Second, onExit: func(n *local.Node, exit error) {
			fmt.Fprintf(plainNotes(a), "%s exited (%v); starting it again in 2 s\n", n.Name, exit)
		}}
	}
	return &supervisor{environ: nodeEnviron(a.Environ), scratch: scratch, grace: stopGrace, onExit: func(n *local.Node, exit error) {
		cli.Notef(a, "fencekv: %s exited (%v); starting it again in 2 s. Its log is %s\n", n.Name, exit, term.Printable(n.Log))
	}}
}

// start returns when all nodes are ready.
func (s *sandbox) start(ctx context.Context, cfg devConfig) (err error) {
	flags := []string{"--small-numbers"}
	if cfg.Nodes == 1 && !cfg.isPlain() { // it has no peers to wait for before it elects itself
		flags = append(flags, "--raft-rtt", "2ms")
	}
	s.cluster, err = local.New(local.Options{Dir: s.data, Nodes: cfg.Nodes, Port: cfg.Port, Flags: flags})
	if err != nil {
		return err
	}
	if err := checkPortsFree(s.cluster.Nodes); err != nil {
		return err
	}
	err = s.nodes.start(ctx, s.cluster.Nodes)
	if err != nil && ctx.Err() == nil {
		s.cluster.ShowLogs(s.app.Stderr)
	}
	return err
}

// ownCommand returns a command that runs this binary, away from the terminal's signals.
func (s *sandbox) ownCommand(environ []string, args ...string) proc.Command {
	binary := s.cluster.Nodes[0].Binary
	return proc.Command{
		Path: binary, Argv: append([]string{binary}, args...), Env: environ, Background: true, Grace: stopGrace, Scratch: s.scratch,
	}
}

// addr returns the value for FENCEKV_ADDR.
func (s *sandbox) addr() string { return strings.Join(s.cluster.Endpoints(), ",") }

// close stops the nodes, and removes the temporary directory.
func (s *sandbox) close() {
	_ = s.nodes.stop() // a node that had to be killed must not fail the user's tests
	if err := os.RemoveAll(s.scratch); err != nil {
		cli.Notef(s.app, "fencekv: warning: %v\n", err)
	}
}

// makeScratch returns an absolute path, because the command may change its directory.
func makeScratch(cfg devConfig) (string, error) {
	if cfg.isPlain() && cfg.Data != "" { // in a container, nothing else may be writable
		return "", nil
	}
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "fencekv-dev-")
}
