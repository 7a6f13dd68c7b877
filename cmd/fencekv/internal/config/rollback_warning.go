package config

import (
	"context"
	"errors"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
)

// rollbackWarning says that a rollback writes the values of a rollout that did not succeed.
type rollbackWarning struct {
	app    *cli.App
	values plans.FailedValues // nothing is printed without any

	isUrgent bool
}

// around prints the warning and then calls write. A script with -o json gets the warning after a success instead,
// because a refusal must be all that it finds on stderr.
func (w rollbackWarning) around(write func() error) error {
	if w.app.Flags.Output != cli.AsJSON || cli.CanAsk(w.app) {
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
		spread := "Only a failure of its canary stops it."
		if w.isUrgent {
			spread = "With --now, it has no canary either."
		}
		cli.Notef(w.app, "A rollback has no stages, and nothing undoes it. %s\n", spread)
	}
}

// timeToStop is how long a person has to read the warning.
const timeToStop = 10 * time.Second

// pause lets a person stop the rollback of a key after the warning. It asks no question, because scripts need no
// --yes for a key, even at a terminal.
func (w rollbackWarning) pause(ctx context.Context) error {
	if len(w.values) == 0 || w.app.Flags.Yes || !cli.CanAsk(w.app) {
		return nil
	}
	cli.Notef(w.app, "Rolling back in %s. Press Ctrl-C to stop.\n", timeToStop)
	select {
	case <-time.After(timeToStop):
		return nil
	case <-ctx.Done():
		return errors.New("stopped, and nothing was changed")
	}
}
