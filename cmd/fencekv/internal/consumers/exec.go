package consumers

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// execConfig has the flags of `fencekv exec`.
type execConfig struct {
	follow.ConsumerFlags
	argv           []string
	keys           []string // globs of the keys that the command gets; all if there are none
	exclude        []string // globs of keys that it doesn't get
	pristine       bool
	allowed        []string // reserved variables that keys may set
	keepCredential bool

	// With --watch:
	signalName   string // of the signal that a change sends; empty to restart the command
	signal       syscall.Signal
	killAfter    time.Duration
	healthyAfter time.Duration
	check        follow.Check // succeeds when the command is healthy, after healthyAfter
	checkTimeout time.Duration
	readyAddress string        // of the readiness endpoint; empty without one
	drainTime    time.Duration // 0 without the endpoint

	readyByHealth bool // only --health can say when the first process may get requests
}

func ExecCommand(a *cli.App) *cobra.Command {
	var cfg execConfig
	cmd := &cobra.Command{
		Use:   "exec --prefix PREFIX/ [--watch] -- COMMAND [ARG...]",
		Short: "Run a command with the keys under a prefix in its environment",
		Long: `Run a command with the keys under a prefix in its environment. With the prefix
app/, the key app/db/host becomes DB_HOST, and also db__host as in a .env file
unless that is set already. All values are of one revision. A null is empty.

With --watch, fencekv restarts the command when the values change, one instance
after another. If it exits with the new values or fails --check, it gets the old
ones back, and the other instances don't try them. With --health, the next
instance also waits until this one passes that check again.

Exit code: the command's own (128 + N if signal N killed it), else 125 fencekv
failed, 126 the command cannot run, 127 no such command.
` + help.Details + `
With --signal, a change sends that signal to the command and its children
instead of restarting it. The instances take no turns, but a canary still goes
first. The environment stays as it was, so the command must read the new values
itself.

--keys and --exclude choose the keys, for example --exclude 'tls/*'. The pattern
is compared with the key without the prefix. * stands for any text, also with
slashes, ? for one character, and [a-z] for one of a range. With --exclude, a
pattern that ends in a slash covers its whole section.

If a key can't be a variable, the command is not started, and a running one
stays as it is. The error names the key. This happens if
- the value is too long for the system (128 KiB on Linux),
- its name has no ASCII letters or digits,
- two keys have the same variable, such as db-host and db/host,
- the variable controls the loader, shells or interpreters, such as PATH,
  LD_PRELOAD or PYTHONPATH. --allow-env NAME allows a name.

The command runs without a shell. It does not see the credential in
` + cli.EnvAuthToken + `, except with --keep-credential.

Without --watch, fencekv replaces itself with the command, which keeps its
process ID. See docs/configure/exec-render.md for health checks, draining,
signals, turns and --cache.`,
		Example: "  fencekv exec --prefix app/web/ --watch -- ./server",
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 0 || len(args) < 1 {
				return cli.ExitWith(a, proc.ExitFailed, help.CommandLineError(cmd, args))
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.argv = args
			if err := cfg.complete(cmd); err != nil {
				return cli.ExitWith(a, proc.ExitFailed, err)
			}
			code, err := runExec(cmd.Context(), a, &cfg)
			if err != nil {
				return cli.ExitWith(a, code, err)
			}
			if code == 0 {
				return nil
			}
			return cli.ExitStatus(code)
		},
	}
	cfg.Define(cmd)
	cmd.Flags().StringArrayVar(&cfg.keys, "keys", nil, "use only the keys that match `PATTERN`; repeatable")
	cmd.Flags().StringArrayVar(&cfg.exclude, "exclude", nil, "leave out the keys that match `PATTERN`; repeatable")
	cmd.Flags().BoolVar(&cfg.pristine, "pristine", false, "start with an empty environment instead of the current one")
	cmd.Flags().StringArrayVar(&cfg.allowed, "allow-env", nil, "let a key set the variable `NAME`, although it controls other programs; repeatable")
	cmd.Flags().BoolVar(&cfg.keepCredential, "keep-credential", false, "let the command see "+cli.EnvAuthToken+" or FENCEKV_LOGIN_*")
	cmd.Flags().StringVar(&cfg.signalName, "signal", "", "with --watch, send the signal with this `name`, such as HUP, instead of restarting")
	cmd.Flags().DurationVar(&cfg.killAfter, "kill-after", 10*time.Second, "time between SIGTERM and SIGKILL when the command is restarted")
	cmd.Flags().DurationVar(&cfg.healthyAfter, "healthy-after", 10*time.Second, "a restarted command is healthy if it still runs after this time")
	cmd.Flags().StringVar((*string)(&cfg.check), "check", "", "a restarted command is healthy as soon as this `URL` or command succeeds; it is tried every second, after --healthy-after if you give that")
	cmd.Flags().DurationVar(&cfg.checkTimeout, "check-timeout", time.Minute, "time that --check has to succeed")
	cmd.Flags().StringVar(&cfg.readyAddress, "ready-listen", "", "with --watch, serve /readyz at this `address`, such as :8081, and drain before each restart")
	cmd.Flags().DurationVar(&cfg.drainTime, "drain", 10*time.Second, "with --ready-listen, time for a load balancer to notice that /readyz fails, or passes again")
	help.GroupFlags(cmd, "Flags for a service", "prefix", "watch", "health", "cache")
	help.GroupFlags(cmd, "Keys and variables", "keys", "exclude", "allow-empty", "allow-env", "pristine", "keep-credential")
	help.GroupFlags(cmd, "Restarts", "wait", "max-parallel", "kill-after", "signal", "ready-listen", "drain")
	help.GroupFlags(cmd, "When an instance is healthy", "healthy-within", "healthy-after", "check", "check-timeout")
	cli.WarnsIfEmpty(cmd.Flags(), "check", "nothing checks whether a restarted command works")
	cli.WarnsIfEmpty(cmd.Flags(), "exclude", "it leaves out no key")
	cmd.MarkFlagsMutuallyExclusive("pristine", "keep-credential")
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cli.ExitWith(a, proc.ExitFailed, help.FlagError(cmd, err))
	})
	return cmd
}

func (c *execConfig) complete(cmd *cobra.Command) error {
	if err := proc.Supported(); err != nil {
		return err
	}
	if err := trees.Patterns(slices.Concat(c.keys, c.exclude)).Check(); err != nil {
		return fmt.Errorf("--keys or --exclude %w", err)
	}
	if c.check != "" && !cmd.Flag("healthy-after").Changed {
		c.healthyAfter = 0
	}
	if err := c.completeSignal(cmd); err != nil {
		return err
	}
	if err := c.completeReadiness(cmd); err != nil {
		return err
	}
	c.UseOnly(c.isChosen)
	return c.ConsumerFlags.Complete()
}

func (c *execConfig) completeSignal(cmd *cobra.Command) error {
	if c.signalName == "" {
		return nil
	}
	if !c.Watch {
		return errors.New("--signal needs --watch")
	}
	for _, flag := range []string{"check", "max-parallel", "ready-listen", "drain"} {
		if cmd.Flag(flag).Changed {
			return fmt.Errorf("--%s is only for restarts, so it can't be combined with --signal", flag)
		}
	}
	if c.signal = proc.SignalNamed(c.signalName); c.signal == 0 {
		return fmt.Errorf("--signal %q is not a signal\nGive a name such as HUP or USR1", c.signalName)
	}
	return nil
}

// executor runs a command with keys in its environment.
type executor struct {
	app     *cli.App
	cfg     *execConfig
	path    string
	secrets *masking.Values
	ready   readiness
}

var errInterrupted = errors.New("interrupted before the command started")

// runExec runs the command until it ends. Without --watch it only returns if the command can't be
// started. The exit code is valid even with an error.
func runExec(ctx context.Context, a *cli.App, cfg *execConfig) (int, error) {
	c, err := a.Caller()
	if err != nil {
		return proc.ExitFailed, err
	}
	path, err := a.Host.LookPath(cfg.argv[0])
	if err != nil {
		return proc.CannotRun(err), err
	}
	x := &executor{app: a, cfg: cfg, path: path, secrets: masking.New(c.Client)}
	if cfg.readyAddress != "" {
		stop, err := x.ready.listen(cfg.readyAddress)
		if err != nil {
			return proc.ExitFailed, err
		}
		defer stop()
	}
	if cfg.Watch {
		return x.rollOut(ctx, c)
	}
	if strings.TrimSpace(string(cfg.check)) != "" {
		cli.Notef(a, "fencekv: warning: --check never runs without --watch\n")
	}
	var env []string
	err = cfg.First(ctx, a, c, func(t *client.Tree) (err error) {
		env, _, err = x.environment(t)
		return err
	})
	if err != nil {
		return proc.ExitFailed, err
	}
	return x.replace(ctx, env)
}

// replace makes this process the command. It only returns if the command can't be started.
func (x *executor) replace(ctx context.Context, env []string) (int, error) {
	// From here on a signal ends this process, as it would end the command. If fencekv still caught
	// signals, one could get lost at the moment when the command begins.
	signal.Reset()
	if ctx.Err() != nil {
		return proc.ExitFailed, errInterrupted
	}
	err := proc.Replace(x.path, x.cfg.argv, env)
	return proc.CannotRun(err), err
}
