package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/local"
)

// devConfig has the flags of `fencekv dev`.
type devConfig struct {
	Nodes int    // 1 to 9
	Data  string // data directory; empty for a temporary one, removed at the end
	Port  int    // HTTP port of the first node; 0 takes free ports

	Loads []string // targets, or FILE=PREFIX/
	Argv  []string // empty if there is no command
}

func (c devConfig) validate() error {
	if c.Nodes < 1 || c.Nodes > 9 {
		return fmt.Errorf("--nodes %d must be 1 to 9", c.Nodes)
	}
	if c.Port < 0 || c.Port > 65_535-10*c.Nodes {
		return fmt.Errorf("--port %d leaves no room for %d nodes", c.Port, c.Nodes)
	}
	return nil
}

// isPlain reports whether dev has neither files nor a command. Its cluster is then for experiments: the nodes take
// their settings from the environment, and some of those in --data may stay down.
func (c devConfig) isPlain() bool { return len(c.Loads) == 0 && len(c.Argv) == 0 }

// runDev runs a cluster until ctx ends.
func runDev(ctx context.Context, a *cli.App, cfg devConfig) error {
	began := time.Now()
	s, err := openSandbox(ctx, a, cfg)
	if err != nil {
		return err
	}
	defer s.close()
	if err := announceDev(a, s.cluster, s.data, cfg.Data == "", time.Since(began)); err != nil {
		return err
	}
	<-ctx.Done()
	if !cfg.isPlain() {
		return nil
	}
	fmt.Fprintln(plainNotes(a), "\nstopping …")
	return s.nodes.stop()
}

// plainNotes returns where a plain dev says what happens to its nodes.
func plainNotes(a *cli.App) io.Writer {
	if a.Flags.Output == cli.AsJSON {
		return a.Stderr
	}
	return a.Stdout
}

// announceAsJSON prints the line that fixtures wait for.
func announceAsJSON(a *cli.App, c *local.Cluster, dir string) error {
	return a.ShowResult(map[string]string{"addr": strings.Join(c.Endpoints(), ","), "data": dir}, nil)
}

func announceDev(a *cli.App, c *local.Cluster, dir string, temporary bool, took time.Duration) error {
	if a.Flags.Output == cli.AsJSON {
		return announceAsJSON(a, c, dir)
	}
	stdout := a.Stdout
	fmt.Fprintf(stdout, "%d nodes ready in %s\n\n", len(c.Nodes), took.Round(10*time.Millisecond))
	for _, n := range c.Nodes {
		fmt.Fprintf(stdout, "  %s  %s  log %s\n", n.Name, n.Endpoint(), n.Log)
	}
	kept := "kept"
	if temporary {
		kept = "removed at the end; --data DIR keeps it"
	}
	first := c.Nodes[0].Endpoint()
	fmt.Fprintf(stdout, "\n  data %s (%s)\n", dir, kept)
	fmt.Fprint(stdout, "  tokens and revisions begin at 1; those of fencekv serve have 14 digits\n\n")
	fmt.Fprintf(stdout, "see fencing at work in the console:\n\n  %s/ui/\n\ntry:\n\n", first)
	fmt.Fprintf(stdout, "  curl -i -X PUT %s/v1/kv/hello -d world\n", first)
	fmt.Fprintf(stdout, "  curl -s %s/v1/kv/hello\n", c.Nodes[len(c.Nodes)-1].Endpoint())
	fmt.Fprintf(stdout, "  export FENCEKV_ADDR=%s\n  fencekv demo\n\nCtrl-C stops all.\n", strings.ReplaceAll(strings.Join(c.Endpoints(), ","), "http://", ""))
	return nil
}

func DevCommand(a *cli.App) *cobra.Command {
	cfg := devConfig{}
	cmd := &cobra.Command{
		Use:   "dev [--load TARGET|FILE=PREFIX/] [-- COMMAND [ARG...]]",
		Short: "Run a local cluster, until Ctrl-C or for one command",
		Long: `Run a cluster on this machine, with one process for each node. If a node dies,
it is started again, so you can kill one and watch the others. Ctrl-C stops
all. With -o json, dev prints one line with "addr" and "data" once it is ready.

With a command, such as your tests, dev starts one node on free ports. It sets
FENCEKV_ADDR, and hides your contexts and all other FENCEKV_ variables. Signals
are passed on. When the command exits or dev is killed, the node and all
processes of the command end.

Exit code: the command's own (128 + N if signal N killed it), else 125 the node
or a file failed, 126 the command cannot run, 127 no such command.`,
		Example: `  fencekv dev
  fencekv status  # in a second terminal
  fencekv dev --load staging.target.yaml -- pytest
  fencekv dev --load web.yaml=cfg/web/ -- pytest`,
		Args: checkDevArguments,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.Argv = args
			if len(args) > 0 {
				return runInSandbox(cmd.Context(), a, cfg.forCommand(cmd))
			}
			return runDev(cmd.Context(), a, cfg)
		},
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Nodes, "nodes", 3, "number of nodes, 1 to 9")
	f.StringVar(&cfg.Data, "data", "", "`directory` to keep the data in (default: a temporary one, removed at the end)")
	cli.Protects(f, "data", "the data would be removed at the end")
	f.IntVar(&cfg.Port, "port", 8700, "HTTP port of the first node; each further node adds 10; 0 chooses free ports")
	f.StringArrayVar(&cfg.Loads, "load", nil, "first write a target or `FILE=PREFIX/` as fencekv apply does; repeatable, and later ones win")
	return cmd
}

func checkDevArguments(cmd *cobra.Command, args []string) error {
	switch dash := cmd.ArgsLenAtDash(); {
	case len(args) > 0 && dash != 0:
		return errors.New("dev needs -- before the command\nFor example: fencekv dev --load web.yaml=cfg/web/ -- pytest")
	case len(args) == 0 && dash == 0 && cmd.Flags().Changed("load"):
		return errors.New("dev needs a command after --")
	}
	return nil
}

// forCommand returns c with the defaults for a command, with which many can run at once.
func (c devConfig) forCommand(cmd *cobra.Command) devConfig {
	if !cmd.Flags().Changed("nodes") {
		c.Nodes = 1
	}
	if !cmd.Flags().Changed("port") {
		c.Port = 0
	}
	return c
}
