package config

import (
	"context"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
)

// rollbackWarning says that a rollback writes the values of a rollout that did not succeed.
type rollbackWarning struct {
	app    *cli.App
	values plans.FailedValues // nothing is printed without any
}

// around prints the warning and then calls write. A script with -o json gets the warning after a success instead,
// because a refusal must be all that it finds on stderr.
func (w rollbackWarning) around(write func() error) error {
	if w.app.Flags.Output != cli.AsJSON || w.canAsk() {
		w.print()
		return write()
	}
	if err := write(); err != nil {
		return err
	}
	w.print()
	return nil
}

func (w rollbackWarning) print() {
	if len(w.values) > 0 {
		w.values.Note(w.app, "rollback")
		cli.Notef(w.app, "A rollback reaches all consumers at once, and nothing undoes it if they fail.\n")
	}
}

// confirm lets a person stop the rollback of a key after the warning. Scripts need no --yes for a key, so it asks
// only if no stream is redirected.
func (w rollbackWarning) confirm(ctx context.Context) error {
	if len(w.values) == 0 || !w.canAsk() || !w.app.ScreenOf(w.app.Stdout).IsTerminal() {
		return nil
	}
	return cli.Confirm(ctx, w.app, "", "Roll back anyway?")
}

func (w rollbackWarning) canAsk() bool {
	return w.app.ScreenOf(w.app.Stdin).IsTerminal() && w.app.ScreenOf(w.app.Stderr).IsTerminal()
}
