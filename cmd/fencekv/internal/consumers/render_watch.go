package consumers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// watchedFiles is the target of `fencekv render --watch`. With --exec, it takes a turn before it replaces
// files, and stays at the head of its queue until --exec has succeeded. So values with which the program does not
// work reach only one replica.
type watchedFiles struct {
	*renderer
	*consumer
	hangups <-chan os.Signal

	newest   *client.Tree
	changes  []fileChange // for newest
	refused  error        // why newest makes no files
	compared bool         // changes and refused are from after the latest wait
	applied  bool         // they are done with, whether that worked or not
	updated  bool         // it has had a first try at the files, with a turn if that needed one
}

// watch keeps the files up to date until ctx ends.
func (r *renderer) watch(ctx context.Context, c *cli.Caller) error {
	w := &watchedFiles{renderer: r, compared: true}
	if !slices.ContainsFunc(r.cfg.files, func(f renderedFile) bool { return f.out == toStdout }) {
		r.app.Host.OutliveReaders()
	}
	hangups, stopCatching := r.app.Host.CatchHangups()
	defer stopCatching()
	w.hangups = hangups
	r.cfg.PrepareHealthCheck(r.app, r.secrets, func() []string { return cli.WithoutCredential(childEnvironment(r.app)) })
	proc.ReapOrphans()
	r.reporter = r.cfg.NewReporter(r.app, c, "render")
	defer r.reporter.Close()
	err := r.cfg.First(ctx, r.app, c, func(t *client.Tree) (err error) {
		w.newest = t
		if w.changes, err = r.compare(ctx, t); err != nil {
			w.reportRefusal(ctx, err)
		}
		return err
	})
	if err != nil {
		return err
	}
	parallel := r.cfg.MaxParallel
	if r.cfg.exec == "" {
		parallel = 0
	}
	w.consumer = newConsumer(ctx, r.app, c, &r.cfg.ConsumerFlags, w.newest, "render", parallel)
	defer w.turns.close()
	return w.keepUpToDate(ctx, w)
}

func (w *watchedFiles) learn(t *client.Tree, _ bool) {
	w.newest = t
	w.settle.Change()
}

func (w *watchedFiles) beginTurn(t *turn) {
	if t.tree != nil {
		w.newest = t.tree
	}
}

func (w *watchedFiles) prepare(ctx context.Context) step {
	if w.empty != nil {
		w.reporter.Refused(w.empty.Tree, w.empty.Err)
	}
	if w.applied || w.settle.Pending() {
		return step{}
	}
	if !w.compared {
		w.changes, w.refused = w.compare(ctx, w.newest)
	}
	if w.needsTurn() && !w.turns.mine() && !w.updated {
		w.reportHealthy(&client.Tree{}) // it runs with files of an unknown revision, and must be waited for
	}
	return step{change: true, inTurn: w.needsTurn()}
}

// needsTurn is false for a new file. That is for a program that does not run yet, so it does not have to wait.
func (w *watchedFiles) needsTurn() bool {
	return w.turnLost || slices.ContainsFunc(w.changes, func(c fileChange) bool { return !c.create })
}

func (w *watchedFiles) apply(ctx context.Context) error {
	w.applied, w.updated = true, true
	if w.refused == nil && (len(w.changes) > 0 || len(w.reloadsDue()) > 0) {
		w.reporter.Trying(w.orEmpty(w.newest))
	}
	w.turn = nil
	if w.turns.lease != nil && (w.needsTurn() || w.turns.mine()) {
		w.turn = w.turns.lease
	}
	if err := w.install(ctx, w.changes); err != nil {
		if !w.turnLost {
			w.turns.stepAside(w.newest)
		}
		if w.turnLost || !w.turns.isAtHead() { // a new file has needed no turn, and must stop the others too
			w.turns.request(w.newest)
		}
		return errors.Join(w.refused, err)
	}
	w.turns.giveBack()
	if w.refused == nil {
		w.cfg.Keep(w.app, w.newest)
		w.reportHealthy(w.newest)
	}
	return w.refused
}

// revert leaves the files as they are, because the program may have read them. It reports the failure and
// tries again later.
func (w *watchedFiles) revert(ctx context.Context, reason error) error {
	if ctx.Err() == nil {
		cli.Notef(w.app, "fencekv: %v\n", reason)
		if w.empty == nil {
			w.reportRefusal(ctx, reason)
		}
		w.settle.Again()
	}
	return nil
}

func (w *watchedFiles) idle() []event {
	w.compared, w.applied = false, false
	return []event{on(w.hangups, w.reread)}
}

// reread reads the templates again. If one of them is wrong, all stay as they were.
func (w *watchedFiles) reread(os.Signal) {
	if err := w.cfg.readTemplates(context.Background(), w.app); err != nil {
		cli.Notef(w.app, "fencekv: SIGHUP: the old templates stay in use: %v\n", err)
		return
	}
	cli.Notef(w.app, "fencekv: SIGHUP: read the templates again\n")
}

func (w *watchedFiles) reportHealthy(t *client.Tree) {
	if w.empty == nil {
		w.reporter.Healthy(t)
	}
}

// reportRefusal tells the store why the newest values are not in use.
func (w *watchedFiles) reportRefusal(ctx context.Context, err error) {
	if check, ok := errors.AsType[*checkError](err); ok && len(check.said) > 0 {
		err = fmt.Errorf("%w: %s", err, check.said)
	}
	if ctx.Err() == nil && !errors.Is(err, proc.ErrLeaseLost) { // those say nothing about the values
		w.reporter.Refused(w.newest, err)
	}
}
