package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/ops/local"
)

var (
	errInterrupted = errors.New("interrupted before the cluster was ready")
	errStopped     = errors.New("exit status 0")
)

// sandbox is a cluster for tests. Nothing in the user's environment can connect it with another cluster. Each
// node has a keeper, so it ends on every system if dev is killed.
type sandbox struct {
	app     *cli.App
	scratch string // a temporary directory
	data    string // scratch, unless the user keeps the data
	cluster *local.Cluster

	stopNodes func()
	running   sync.WaitGroup // one for each node
}

// openSandbox starts the nodes and loads the files. The nodes outlast ctx, because a command that was asked to
// stop may still release its locks. Call close at the end.
func openSandbox(ctx context.Context, a *cli.App, cfg devConfig) (*sandbox, error) {
	files, err := parseLoads(a, cfg.Loads)
	if err := cmp.Or(cfg.validate(), err, cfg.checkNoneLeftOut(), cfg.checkNoneAdded()); err != nil {
		return nil, err
	}
	scratch, err := makeScratch()
	if err != nil {
		return nil, fmt.Errorf("make a temporary directory: %w", err)
	}
	proc.ReapOrphans()
	lifetime, stopNodes := context.WithCancel(context.Background())
	s := &sandbox{app: a, scratch: scratch, data: cmp.Or(cfg.Data, scratch), stopNodes: stopNodes}
	err = s.start(ctx, lifetime, cfg)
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

// start returns when all nodes are ready. They run until lifetime ends.
func (s *sandbox) start(ctx, lifetime context.Context, cfg devConfig) (err error) {
	flags := []string{"--small-numbers"}
	if cfg.Nodes == 1 { // it has no peers to wait for before it elects itself
		flags = append(flags, "--raft-rtt", "2ms")
	}
	s.cluster, err = local.New(local.Options{Dir: s.data, Nodes: cfg.Nodes, Port: cfg.Port, Flags: flags})
	if err != nil {
		return err
	}
	starting, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	for _, n := range s.cluster.Nodes {
		if cfg.Port != 0 && isListening(n.Flag("--http")) { // its answers would pass for those of the node
			return fmt.Errorf("another program listens on %s\nFor free ports, use --port 0.", n.Flag("--http"))
		}
		s.running.Go(func() {
			err := s.runNode(lifetime, n)
			if starting.Err() == nil {
				abort(fmt.Errorf("%s exited before it was ready (%w)", n.Name, err))
				return
			}
			s.restartNode(lifetime, n, err)
		})
	}
	limited, cancel := context.WithTimeout(starting, time.Minute)
	defer cancel()
	for _, n := range s.cluster.Nodes {
		if err := n.AwaitReady(limited); err != nil {
			if ctx.Err() == nil {
				s.cluster.ShowLogs(s.app.Stderr)
			}
			return cmp.Or(context.Cause(starting), err)
		}
	}
	return nil
}

// runNode runs the process of a node until it exits or ctx ends, and returns how it ended.
func (s *sandbox) runNode(ctx context.Context, n *local.Node) error {
	log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer log.Close()
	serve := s.ownCommand(nodeEnviron(s.app.Environ), n.Args...)
	serve.Stdout, serve.Stderr = log, log
	return cmp.Or(proc.Run(ctx, serve), errStopped)
}

// restartNode starts a node again two seconds after each exit, until ctx ends.
func (s *sandbox) restartNode(ctx context.Context, n *local.Node, exit error) {
	for ctx.Err() == nil {
		cli.Notef(s.app, "fencekv: %s exited (%v); starting it again in 2 s. Its log is %s\n", n.Name, exit, term.Printable(n.Log))
		select {
		case <-ctx.Done():
		case <-time.After(2 * time.Second):
			exit = s.runNode(ctx, n)
		}
	}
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
	s.stopNodes()
	s.running.Wait()
	if err := os.RemoveAll(s.scratch); err != nil {
		cli.Notef(s.app, "fencekv: warning: %v\n", err)
	}
}

// makeScratch returns an absolute path, because the command may change its directory.
func makeScratch() (string, error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "fencekv-dev-")
}

func isListening(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
