package guards

import (
	"context"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
)

// engine is a kind of database.
type engine struct {
	name      string // of its command, and the scheme of its URLs
	variables string // that name a database if no URL does
	connect   func(ctx context.Context, url string, warn func(string)) (database, error)
	adoption  func(lock, storeID string, token uint64) (script string)
}

type database interface {
	io.Closer
	Run(ctx context.Context, script string) error
	Fences(ctx context.Context, found func(lock, storeID string, token uint64)) error
	Inherit(ctx context.Context, lock, previous, storeID string, token uint64) error
	report(ctx context.Context) (report, error)
}

const printUsage = "only print the SQL, for a migration tool"

func (e engine) defineURL(cmd *cobra.Command) {
	cmd.PersistentFlags().String("url", "", "`URL` of the database (default: "+e.variables+")")
}

func (e engine) checkLock(cmd *cobra.Command, lock string) error {
	if !cmd.Flags().Changed("lock") {
		return fmt.Errorf("%s protect needs the name of the lock\nAdd --lock NAME.", e.name)
	}
	if problem := fsm.ResourceProblem(lock); problem != "" {
		return fmt.Errorf("--lock %q %s", lock, problem)
	}
	return nil
}

// change prints a script about tables, or runs it and shows the result.
func (e engine) change(a *cli.App, cmd *cobra.Command, tables []string, script string) error {
	if err := checkNames("table", tables); err != nil {
		return err
	}
	if only, _ := cmd.Flags().GetBool("print"); only {
		_, err := io.WriteString(a.Stdout, script)
		return err
	}
	return e.withDatabase(a, cmd, func(ctx context.Context, db database) error { return runAndShow(ctx, a, db, script) })
}

func checkNames(kind string, names []string) error {
	for _, name := range names {
		if strings.Contains(name, "://") { // it may have a password, so don't repeat it
			return fmt.Errorf("a URL is not a %s\nName the database with --url.", kind)
		}
		if name == "" || !utf8.ValidString(name) {
			return fmt.Errorf("%q is not the name of a %s", name, kind)
		}
	}
	return nil
}

func runAndShow(ctx context.Context, a *cli.App, db database, script string) error {
	if err := db.Run(ctx, script); err != nil {
		return err
	}
	showChanged(ctx, a, db)
	return nil
}

// showChanged shows the status after a change.
func showChanged(ctx context.Context, a *cli.App, db database) {
	if err := showStatus(ctx, a, db, false); err != nil {
		cli.Notef(a, "fencekv: the change was made, but the status can't be shown: %q\n", err.Error())
	}
}

func (e engine) withDatabase(a *cli.App, cmd *cobra.Command, use func(context.Context, database) error) error {
	url := cmd.Flag("url")
	if url.Changed && url.Value.String() == "" {
		return fmt.Errorf("--url is empty\nLeave it out to use %s.", e.variables)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.Flags.Timeout)
	defer cancel()
	db, err := e.connect(ctx, url.Value.String(), func(warning string) {
		cli.Notef(a, "fencekv: %s\n", term.Printable(strings.ReplaceAll(warning, "\n", ". ")))
	})
	if err != nil {
		return err
	}
	defer db.Close()
	return use(ctx, db)
}
