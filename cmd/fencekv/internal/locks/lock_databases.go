package locks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// guard fences the command in the databases of one kind.
type guard interface {
	connect(ctx context.Context, url string) error
	// check refuses a lock whose tables are proven to be open to the command after it has lost the lock, or
	// to others with its token. It changes nothing.
	check(ctx context.Context, lock string) error
	// register shuts older holders out. It returns the variables for the command.
	register(ctx context.Context, store *client.Client, lease *client.Lease) (variables []string, err error)
	// retire shuts this holder out, if it has registered.
	retire()
	close()
}

// databases are those of --postgres and --mysql.
type databases []guard

// checkDatabaseArguments explains a URL that follows its flag after a space. The usual error would
// repeat it, with its password.
func checkDatabaseArguments(cmd *cobra.Command, args []string) error {
	for flag, schemes := range map[string][]string{"postgres": {"postgres"}, "mysql": {"mysql", "mariadb", "jdbc", "trilogy"}} {
		if cmd.Flags().Changed(flag) && cmd.ArgsLenAtDash() != 1 && slices.ContainsFunc(args, func(arg string) bool {
			return strings.Contains(arg, "password=") || flag == "mysql" && mysqlguard.HasPassword(arg) ||
				strings.Contains(arg, "://") && slices.ContainsFunc(schemes, func(scheme string) bool { return strings.HasPrefix(arg, scheme) })
		}) {
			withURL := "--" + flag + "=URL"
			return fmt.Errorf("--%s needs an equals sign before its URL\nWrite: %s", flag, shell.Command("fencekv lock NAME "+withURL+" -- COMMAND"))
		}
	}
	return nil
}

// connectDatabases connects to those of --postgres and --mysql.
func connectDatabases(ctx context.Context, a *cli.App, cfg lockConfig) (d databases, err error) {
	add := func(g guard, flag, variables string, urls []string) {
		if len(urls) > 0 {
			d = append(d, g)
		}
		for i := 0; i < len(urls) && err == nil; i++ {
			limited, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
			switch urls[i] {
			case "":
				err = fmt.Errorf("the URL of --%s is empty\nLeave out the equals sign to use the %s variables.", flag, variables)
			case variables:
				err = g.connect(limited, "")
			default:
				err = g.connect(limited, urls[i])
			}
			cancel()
		}
	}
	add(&postgresGuard{warner: warner{a}}, "postgres", fromVariables, cfg.postgres)
	add(&mysqlGuard{warner: warner{a}, templates: cfg.mysql.variables, command: cfg.argv}, "mysql", fromMySQLVariables, cfg.mysql.urls)
	if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// check runs before any database is changed.
func (d databases) check(ctx context.Context, lock string, timeout time.Duration) error {
	for _, g := range d {
		limited, cancel := context.WithTimeout(ctx, timeout)
		err := g.check(limited, lock)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (d databases) register(ctx context.Context, store *client.Client, lease *client.Lease) (variables []string, err error) {
	for _, g := range d {
		more, err := g.register(ctx, store, lease)
		if err != nil {
			return nil, err
		}
		variables = append(variables, more...)
	}
	return variables, nil
}

func (d databases) retire() {
	for _, g := range d {
		g.retire()
	}
}

func (d databases) close() {
	d.retire()
	for _, g := range d {
		g.close()
	}
}

// warner prints what a database has to say.
type warner struct{ app *cli.App }

func (w warner) warn(text string) {
	lines := strings.Split(strings.ReplaceAll(text, "\t", " "), "\n")
	for i, line := range lines {
		lines[i] = term.Printable(line)
	}
	cli.Notef(w.app, "fencekv: %s\n", strings.Join(lines, "\n"))
}

func (w warner) warnOfGaps(gaps []string, err error) {
	if err != nil {
		w.warn("the guard could not be checked: " + err.Error())
	} else if len(gaps) > 0 {
		w.warn(strings.Join(gaps, "\n"))
	}
}
