// Package register has fencekv register, which keeps a server in a list of live ones.
package register

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxValue is the size up to which every value fits into the request that writes it.
const maxValue = 32_000

// config has the arguments and flags.
type config struct {
	name  string
	value string
	ttl   time.Duration

	check                       string // empty if there is none
	checkInterval, checkTimeout time.Duration

	argv  []string // empty if there is no command
	drain time.Duration
}

// Command returns fencekv register.
func Command(a *cli.App) *cobra.Command {
	var cfg config
	cmd := &cobra.Command{
		Use:   "register NAME --value TEXT [-- COMMAND [ARG...]]",
		Short: "Keep a server in a list of live ones",
		Long: `Keep a key in the store for as long as a server runs. This takes no lock, so the
server starts and keeps running whatever happens to the store. A lost key is
back within two seconds of the store's return.

If NAME ends in a slash, the value completes the key: web/10.0.0.7:8080. A value
that doesn't look like an address is replaced there by its hash.

Exit code: the command's own (128 + N if signal N killed it), else 125 fencekv
failed, 126 the command cannot run, 127 no such command.
` + help.Details + `
The command runs without a shell, and can't read from the terminal. Signals are
passed on. At SIGTERM, SIGINT or SIGQUIT the key goes first, and the command
gets the signal after --drain. A second Ctrl-C skips that wait. If the command
exits, the key goes at once. If fencekv is killed, the command ends, too.
While somebody holds a lock above the key, it can neither come nor go.
Without a command, the key stays until fencekv gets SIGTERM or SIGINT.`,
		Example: `  fencekv register web/ --value 10.0.0.7:8080 -- ./server
  fencekv register db/ --value 10.0.0.8:5432 --check pg_isready`,
		Args: func(cmd *cobra.Command, args []string) error {
			return failure(a, checkArguments(cmd, args))
		},
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.name, cfg.argv = args[0], args[1:]
			if err := cfg.validate(cmd); err != nil {
				return failure(a, err)
			}
			return register(cmd.Context(), a, cfg)
		},
	}
	f := cmd.Flags()
	f.StringVar(&cfg.value, "value", "", "`text` of the key, such as the server's address")
	f.DurationVar(&cfg.ttl, "ttl", client.DefaultRegisterTTL, "`time` that the key stays if this machine dies")
	f.StringVar(&cfg.check, "check", "", "list the server only while this `URL` or command succeeds")
	f.DurationVar(&cfg.checkInterval, "check-interval", time.Second, "`time` between two checks")
	f.DurationVar(&cfg.checkTimeout, "check-timeout", 5*time.Second, "`time` after which a check has failed")
	f.DurationVar(&cfg.drain, "drain", 2*time.Second, "`time` for consumers to notice that the key is gone, before the command gets a signal to stop")
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return failure(a, help.FlagError(cmd, err)) })
	return cmd
}

// failure explains err, if there is one, and returns an exit code that is not the command's.
func failure(a *cli.App, err error) error {
	if err == nil {
		return nil
	}
	return cli.ExitWith(a, proc.ExitFailed, err)
}

func checkArguments(cmd *cobra.Command, args []string) error {
	switch dash := cmd.ArgsLenAtDash(); {
	case len(args) == 0 || dash == 0:
		return errors.New("register needs a name\nGive a key, or a prefix that ends in a slash: fencekv register web/ --value 10.0.0.7:8080")
	case dash == 1 && len(args) == 1:
		return errors.New("register needs a command after --\nTo register a server that runs elsewhere, leave out the --.")
	case len(args) > 1 && dash != 1:
		return errors.New("register takes one name\nPut -- before the command.")
	}
	return nil
}

func (c config) validate(cmd *cobra.Command) error {
	switch {
	case c.value == "":
		return errors.New("--value is missing or empty\nGive what consumers need, such as --value 10.0.0.7:8080")
	case len(c.value) > maxValue:
		return fmt.Errorf("--value has %d bytes, and must have at most %d", len(c.value), maxValue)
	case c.ttl < client.MinTTL || c.ttl > client.MaxTTL:
		return fmt.Errorf("--ttl %s must be 1s to 24h", c.ttl)
	case c.checkInterval <= 0 || c.checkTimeout <= 0:
		return errors.New("--check-interval and --check-timeout must be above zero")
	case c.drain < 0:
		return fmt.Errorf("--drain %s must not be negative", c.drain)
	case cmd.Flags().Changed("check") && strings.TrimSpace(c.check) == "":
		return errors.New("--check is empty\nGive a URL or a shell command, or leave the flag out.")
	case cmd.Flags().Changed("fence-token"):
		return errors.New("register takes no lock, so it needs no --fence-token\nLeave it out.")
	}
	if err := fsm.Validate(&fsm.Command{Request: fsm.Request{ID: "-"}, Op: &fsm.Put{Key: wire.RegisteredKey(c.name, []byte(c.value))}}); err != nil {
		return fmt.Errorf("register %q: %w", c.name, err)
	}
	if c.check == "" {
		if err := cli.RefuseFlags(cmd, "a register without --check", "check-interval", "check-timeout"); err != nil {
			return err
		}
	}
	if len(c.argv) == 0 {
		if err := cli.RefuseFlags(cmd, "a register without a command", "drain"); err != nil || c.check == "" {
			return err
		}
	}
	return proc.Supported()
}

func register(ctx context.Context, a *cli.App, cfg config) error {
	key := wire.RegisteredKey(cfg.name, []byte(cfg.value))
	if err := a.CheckRegistration(key); err != nil {
		return failure(a, err)
	}
	c, err := a.Caller()
	if err != nil {
		return failure(a, err)
	}
	defer c.Close()
	if cfg.check != "" {
		follow.Check(cfg.check).WarnOfFlaws(a, "--check")
	}
	proc.ReapOrphans()
	l := &listing{app: a, client: c.Client, cfg: cfg, key: key}
	if len(cfg.argv) == 0 {
		l.keep(ctx)
		return nil
	}
	return serve(ctx, a, cfg, l)
}
