package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/internal/local"
)

var (
	errStopped = errors.New("exit status 0")
	errKilled  = errors.New("was killed")
)

// supervisor runs the nodes of dev. It restarts a node that has exited, so that people can kill one and watch the
// others continue. Each node has a keeper of package proc, so it ends on every system if dev is killed.
type supervisor struct {
	environ []string
	scratch string                          // is removed if dev is killed
	grace   time.Duration                   // between SIGTERM and SIGKILL
	onExit  func(n *local.Node, exit error) // is called before each restart

	stopNodes func() // nil before start
	running   sync.WaitGroup
	exits     []error // how each node has ended; owned by its goroutine while that runs
}

// start returns when all nodes are ready, or one has exited. ctx limits only that wait, so always call stop.
func (s *supervisor) start(ctx context.Context, nodes []*local.Node) error {
	lifetime, stopNodes := context.WithCancel(context.Background())
	s.stopNodes, s.exits = stopNodes, make([]error, len(nodes))
	starting, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	for i, n := range nodes {
		s.running.Go(func() {
			exit := s.run(lifetime, n)
			abort(fmt.Errorf("%s exited before it was ready (%w)", n.Name, exit))
			if errors.Is(context.Cause(starting), context.Canceled) { // the start has not failed
				s.exits[i] = s.restart(lifetime, n, exit)
			}
		})
	}
	limited, cancel := context.WithTimeout(starting, time.Minute)
	defer cancel()
	for _, n := range nodes {
		if err := n.AwaitReady(limited); err != nil {
			return cmp.Or(context.Cause(starting), err)
		}
	}
	return context.Cause(starting)
}

// stop ends the nodes. It fails if one had to be killed.
func (s *supervisor) stop() (err error) {
	if s.stopNodes != nil {
		s.stopNodes()
	}
	s.running.Wait()
	for _, exit := range s.exits {
		if errors.Is(exit, errKilled) {
			err = errors.Join(err, exit)
		}
	}
	return err
}

// restart starts a node again two seconds after each exit, until ctx ends. It returns the last exit.
func (s *supervisor) restart(ctx context.Context, n *local.Node, exit error) error {
	for ctx.Err() == nil {
		s.onExit(n, exit)
		select {
		case <-ctx.Done():
		case <-time.After(2 * time.Second):
			exit = s.run(ctx, n)
		}
	}
	return exit
}

// run runs the process of a node until it exits or ctx ends, and returns how it ended.
func (s *supervisor) run(ctx context.Context, n *local.Node) error {
	log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer log.Close()
	// Without Grace, the node dies at once if dev is killed. So the next dev finds its ports free.
	w, err := proc.Start(proc.Command{
		Path: n.Binary, Argv: append([]string{n.Binary}, n.Args...), Env: s.environ,
		Stdout: log, Stderr: log, Background: true, Scratch: s.scratch,
	})
	if err != nil {
		return err
	}
	defer w.Close()
	select {
	case <-w.Ended:
	case <-ctx.Done():
		asked := time.Now()
		w.End(s.grace)
		<-w.Gone
		if w.Err() != nil && time.Since(asked) >= s.grace {
			return fmt.Errorf("%s did not stop within %s and %w", n.Name, s.grace, errKilled)
		}
	}
	return cmp.Or(w.Err(), errStopped)
}

// checkPortsFree refuses the ports of another program, whose responses would pass for those of a node.
func checkPortsFree(nodes []*local.Node) error {
	for _, n := range nodes {
		for _, address := range []string{n.Flag("--http"), n.Flag("--raft")} {
			if isListening(address) {
				return fmt.Errorf("another program listens on %s, perhaps another fencekv dev\nStop it, or take free ports with --port 0.", address)
			}
		}
	}
	return nil
}

func isListening(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
