package locks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// What to do with the command when the lease is lost.
const (
	onLostTerm = "term"
	onLostKeep = "keep"
)

// What to do with the processes that are left when the command exits.
const (
	leftoversWait = "wait"
	leftoversTerm = "term"
	leftoversKeep = "keep"
)

// lockConfig has the flags of `fencekv lock`.
type lockConfig struct {
	acquireFlags
	name   string
	argv   []string
	grace  time.Duration // time between SIGTERM and the end of the lease
	onLost string        // onLostTerm or onLostKeep

	leftovers  string // leftoversWait, leftoversTerm or leftoversKeep
	maxRuntime time.Duration
	quiet      bool
	once       onceFlags

	postgres []string // URLs of databases, or fromVariables
	mysql    mysqlFlags
}

func (c lockConfig) validate() error {
	switch {
	case c.ttl < fsm.MinTTLMs*time.Millisecond || c.ttl > fsm.MaxTTLMs*time.Millisecond:
		return fmt.Errorf("--ttl %s must be 1s to 24h", c.ttl)
	case c.grace < 0 || c.grace > c.ttl/2:
		return fmt.Errorf("--grace %s must be at most half of --ttl %s, or nothing is left for a renewal that fails", c.grace, c.ttl)
	case c.wait < 0 || c.wait > fsm.MaxWaitMs*time.Millisecond:
		return fmt.Errorf("--wait %s must be 0 to 24h", c.wait)
	case !slices.Contains([]string{onLostTerm, onLostKeep}, c.onLost):
		return fmt.Errorf("--on-lost %q must be term or keep", c.onLost)
	case !slices.Contains([]string{leftoversWait, leftoversTerm, leftoversKeep}, c.leftovers):
		return fmt.Errorf("--leftovers %q must be wait, term or keep", c.leftovers)
	case c.maxRuntime > 0 && c.onLost == onLostKeep:
		return errors.New("--max-runtime stops the command as a lost lease does, so it can't be combined with --on-lost keep")
	}
	return cmp.Or(c.once.validate(), c.mysql.validate(), proc.Supported())
}

func LockCommand(a *cli.App) *cobra.Command {
	var cfg lockConfig
	cmd := &cobra.Command{
		Use:   "lock NAME -- COMMAND [ARG...]",
		Short: "Run a command under a lock",
		Long: `Take a lock, run a command while holding it, and release it.

NAME is a key, or a prefix that ends in a slash and covers all keys under it.
The command can write what its lock covers: app/ covers app/version, deploy
does not.

The command runs without a shell, with this stdin and these variables:
  FENCEKV_LOCK         the name of the lock
  FENCEKV_FENCE_TOKEN  its fencing token; fencekv commands inside write with it
  FENCEKV_OUTER_LOCKS  inside another fencekv lock, the locks around this one
  FENCEKV_SLOT         with --slots, the number of the slot, from 0
  FENCEKV_RUN          with --once-per or --run, the period's start or number
  FENCEKV_ADDR         the addresses of the nodes
  PGAPPNAME            with --postgres, the token; see fencekv postgres --help
  MYSQL_USER, MYSQL_*  with --mysql, its own account; see fencekv mysql --help

The lock is held until the command and its children have exited. If the lock is
lost, they get SIGTERM and then SIGKILL.

Exit code: the command's own (128 + N if signal N killed it), or 0 if it was
skipped. Else 120 success not recorded, 121 older --run, 122 --max-runtime over,
123 lease lost, 124 wait over, 125 fencekv failed, 126 the command cannot run,
127 no such command.
` + help.Details + `
With --once-per or --run, a run that has failed starts again, so the command
must be safe to repeat. See docs/how-to/cron.md for time zones and --at, and
docs/develop/lock.md for signals, daemons and the record of a job.`,
		Example: `  fencekv lock jobs/report -- ./report.sh
  fencekv lock jobs/report -- fencekv put jobs/report done
  fencekv lock cron/report/ --once-per 1d --wait 2h -- ./report
  fencekv lock web/ --run 42 --wait 30m -- ./deploy
  fencekv lock reports/daily --postgres -- psql -f report.sql
  fencekv lock shards/ --slots 8 --lease-key owner --value node7 -- ./worker`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := checkDatabaseArguments(cmd, args); err != nil {
				return cli.ExitWith(a, proc.ExitFailed, err)
			}
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return cli.ExitWith(a, proc.ExitFailed, help.CommandLineError(cmd, args))
			}
			return nil
		},
		ValidArgsFunction: cli.ByPosition(cli.CompleteLocks(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.name, cfg.argv = args[0], args[1:]
			if !cmd.Flags().Changed("grace") {
				cfg.grace = min(cfg.grace, cfg.ttl/3)
			}
			return lock(a, cmd, cfg)
		},
	}
	cfg.define(cmd, time.Minute)
	cmd.Flags().DurationVar(&cfg.grace, "grace", 5*time.Second, "time between SIGTERM and the expiry of the lease; by default at most a third of the lease")
	cmd.Flags().StringVar(&cfg.onLost, "on-lost", onLostTerm, "what to do with the command if the lease is lost: term stops it, keep lets it run")
	cmd.Flags().StringVar(&cfg.leftovers, "leftovers", leftoversWait, "what to do with processes that outlive the command: wait holds the lock for them, term stops them, keep lets them run without it")
	cmd.Flags().Func("max-runtime", "stop the command and release the lock after holding it for this `time`, such as 30m (default: no limit)", func(text string) (err error) {
		if cfg.maxRuntime, err = cli.ParseDays(text); err != nil || cfg.maxRuntime == 0 {
			return errors.New("must be a time such as 30m or 2h")
		}
		return nil
	})
	cmd.Flags().BoolVar(&cfg.quiet, "quiet", false, "don't log the wait for the lock or a skipped run, so that cron sends no mail for them")
	cfg.once.define(cmd)
	definePostgres(cmd, &cfg.postgres)
	cfg.mysql.define(cmd)
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cli.ExitWith(a, proc.ExitFailed, help.FlagError(cmd, err))
	})
	return cmd
}

func lock(a *cli.App, cmd *cobra.Command, cfg lockConfig) error {
	due := time.Now() // a login may take time
	if err := cfg.validate(); err != nil {
		return cli.ExitWith(a, proc.ExitFailed, err)
	}
	if err := cfg.once.complete(cmd.Context(), a); err != nil {
		return cli.ExitWith(a, proc.ExitFailed, fmt.Errorf("lock %s: %w", cfg.name, err))
	}
	c, err := a.Caller()
	if err != nil {
		return cli.ExitWith(a, proc.ExitFailed, err)
	}
	path, err := exec.LookPath(cfg.argv[0])
	if err != nil {
		return cli.ExitWith(a, proc.CannotRun(err), err)
	}
	h := &hold{app: a, cfg: cfg}
	defer func() { h.databases.close() }()
	if !cfg.once.isGiven() { // a wrong URL fails before the wait, but a run that is skipped touches no database
		if h.databases, err = connectDatabases(cmd.Context(), a, cfg); err != nil {
			return cli.ExitWith(a, proc.ExitFailed, err)
		}
	}
	proc.ReapOrphans()
	tokens, err := cli.KeepTokenFile(cmd.Context(), a)
	if err != nil {
		return cli.ExitWith(a, proc.ExitFailed, err)
	}
	defer tokens.Close()
	// While fencekv waits for the lock, a signal ends it. Later signals go to the command, and the
	// lease continues.
	ctx, cancel := context.WithCancel(context.WithoutCancel(cmd.Context()))
	defer cancel()
	held := context.AfterFunc(cmd.Context(), cancel)
	err = h.acquire(cli.Shown(ctx, wire.RouteAcquire+wire.KeyPath(cfg.name), ""), c, due)
	held()
	if skipped, ok := errors.AsType[*client.SkippedError](err); ok {
		return h.skip(skipped)
	}
	if err != nil {
		return cli.ExitWith(a, notAcquired(err), fmt.Errorf("lock %s: %w", cfg.name, err))
	}
	h.cfg.name = h.lease.Resource() // with --slots, that of the slot
	forDatabases, err := h.fenceDatabases(cmd.Context(), c)
	if err != nil {
		code := h.abandon(proc.ExitFailed, "a database could not be fenced")
		return cli.ExitWith(a, code, fmt.Errorf("lock %s: the command was not started: %w", h.cfg.name, err))
	}
	environ := tokens.Environ(slices.Concat(a.Environ, a.Flags.Variables(c.AuthToken())))
	ofLock := a.LockVariables(h.cfg.name, h.lease.Token())
	code, err := h.run(cmd.Context(), path, slices.Concat(environ, slotVariables(h.lease), h.runVariables(), forDatabases, ofLock)) // the last value of a variable counts
	if err != nil {
		return cli.ExitWith(a, code, err)
	}
	if code == 0 {
		return nil
	}
	return cli.ExitStatus(code)
}

// acquire takes the lock. With --once-per, it starts the run that was due at that time.
func (h *hold) acquire(ctx context.Context, c *cli.Caller, due time.Time) (err error) {
	if h.app.Progress == nil && !h.cfg.quiet { // a log gets one line instead
		defer c.LogLockWait(ctx, h.app.Stderr, h.cfg.name, h.cfg.wait)()
	}
	if h.cfg.once.isGiven() {
		return h.startRun(ctx, c, due)
	}
	h.lease, err = c.Lock(ctx, h.cfg.name, h.cfg.options(h.app))
	return err
}

// fenceDatabases shuts older holders out of the databases, and returns the variables for the command.
func (h *hold) fenceDatabases(ctx context.Context, c *cli.Caller) (variables []string, err error) {
	if h.jobRun != nil {
		if h.databases, err = connectDatabases(ctx, h.app, h.cfg); err != nil {
			return nil, err
		}
	}
	if err := h.databases.check(ctx, h.lease.Resource(), h.app.Flags.Timeout); err != nil {
		return nil, err
	}
	return h.databases.register(ctx, c.Client, h.lease)
}

// options returns the options for client.Lock.
func (c lockConfig) options(a *cli.App) client.LockOptions {
	o := client.LockOptions{
		TTL: c.ttl, Wait: c.wait, Grace: c.grace, MaxRuntime: c.maxRuntime, Holder: c.holderName(a),
		Fence: client.FenceMode(c.fence), Delegates: c.delegates,
	}
	c.keys.addToOptions(&o)
	if o.Grace == 0 {
		o.Grace = -1 // none; 0 would mean the default of the client
	}
	return o
}

// notAcquired returns the exit code for a lock that was not taken.
func notAcquired(err error) int {
	if _, held := errors.AsType[*client.LockHeldError](err); held {
		return proc.ExitWaitOver
	}
	if _, lost := errors.AsType[*client.LeaseLostError](err); lost {
		return proc.ExitLeaseLost
	}
	return proc.ExitFailed
}
