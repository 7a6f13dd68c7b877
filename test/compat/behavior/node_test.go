//go:build linux

package behavior

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/ops/local"
)

// install chooses the binaries for the following steps, and for the next start of the node.
func (r *run) install(cli, node string) error {
	link := func(binary, name string) error {
		return errors.Join(os.RemoveAll(r.path(name)), os.Symlink(binary, r.path(name)))
	}
	return errors.Join(link(cli, "bin/fencekv"), link(node, "server"))
}

// bootstrap starts a new cluster of one node.
func (r *run) bootstrap() error {
	if err := os.RemoveAll(r.path("cluster")); err != nil {
		return err
	}
	c, err := local.New(local.Options{Dir: r.path("cluster"), Nodes: 1, Binary: "env", Flags: []string{"--raft-rtt", "2ms", "--small-numbers"}})
	if err != nil {
		return err
	}
	r.node = c.Nodes[0]
	r.node.Args = slices.Concat([]string{"-i"}, r.environ, []string{r.path("server")}, r.node.Args)
	return r.startNode()
}

func (r *run) startNode() error {
	if err := r.node.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := r.node.AwaitReady(ctx)
	if err == nil {
		err = r.awaitOwnRecord(ctx)
	}
	if err != nil {
		r.node.Kill()
		return fmt.Errorf("%w\n%s", err, r.node.LogEnd())
	}
	return nil
}

func (r *run) stopNode() error {
	return (&local.Cluster{Nodes: []*local.Node{r.node}}).Stop(patience)
}

// enter takes a sequence to its next phase. In the release's own run, the node only restarts.
func (r *run) enter(next phase, b builds) error {
	if next == upgraded {
		if err := errors.Join(r.stopNode(), r.install(b.cli, b.node)); err != nil {
			return err
		}
		return r.startNode()
	}
	if b.node == b.released {
		return nil
	}
	finalize := exec.Command(b.node, "upgrade", "finalize", "--yes", "--addr", r.node.Endpoint(), "--timeout", patience.String())
	finalize.Env = append(slices.Clip(r.environ), "FENCEKV_AUTH_TOKEN="+r.adminSecret())
	if output, err := finalize.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, output)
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
