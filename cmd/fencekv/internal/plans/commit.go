package plans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// Write makes the changes without a rollout, and says that it did. token is one of the prefix.
func (p *Plan) Write(ctx context.Context, a *cli.App, c *cli.Caller, token uint64, f *Flags) error {
	if len(p.Changes) == 0 {
		return nil
	}
	if err := p.ReviewLocked(ctx, a, token, f); err != nil {
		return err
	}
	revision, err := p.Commit(ctx, a, c.Client, token, f)
	if err == nil {
		fmt.Fprintf(a.Stderr, "%s applied%s\n", term.CountOf(len(p.Changes), "change"), cli.AtRevision(f.Revisions, revision))
	}
	return err
}

// Commit writes the changes in as few transactions as possible, and returns the revision of the last
// one. That one also has the extra operations.
func (p *Plan) Commit(ctx context.Context, a *cli.App, c *client.Client, token uint64, f *Flags, extra ...client.Op) (revision uint64, err error) {
	applied := 0
	count, hide := a.Progress.ShowCount("applying the changes", len(p.Changes))
	defer hide()
	calls, cancel := withGrace(ctx)
	defer cancel()
	calls = calltrace.WithIDSuffix(calls, history.PlanMark) // a saved plan has its own IDs, see Saved.requestID
	partOf := client.PartOf("")
	if f.InParts || p.byFolder { // even a single part may be the rest of an earlier run
		partOf = p.PartOf(f)
	}
	parts, _ := p.parts()
	for _, changes := range parts {
		if ctx.Err() != nil {
			return 0, fmt.Errorf("stopped after %d of %d changes: %w\nThe others were not applied. Run the command again for the rest", applied, len(p.Changes), context.Cause(ctx))
		}
		ops := p.Ops(changes)
		if applied+len(changes) == len(p.Changes) {
			ops = append(ops, extra...)
		}
		options := append([]client.WriteOption{client.Fence(token), client.Reason(f.Reason), partOf}, f.Options...)
		if p.saved != nil {
			options = append(options, p.saved.options(progress{changes: p.done.changes + applied, revision: cmp.Or(revision, p.done.revision)}, token)...)
		}
		done, err := c.Txn(calls, p.Have.Prefix, ops, options...)
		if outdated := p.findOutdated(ctx, err); outdated != nil {
			return 0, trees.Report(a, outdated)
		}
		if err != nil {
			if applied > 0 {
				cli.Notef(a, "fencekv: %d of %d changes were applied, then a part failed\nRun the command again for the rest. The error below is only about that part.\n", applied, len(p.Changes))
			}
			return 0, ExplainFailure(a, err, changes)
		}
		applied, revision = applied+len(changes), done.Revision
		count.Store(int64(applied))
		if f.OnPart != nil {
			f.OnPart(done.Receipt)
		}
		a.ShowWarnings(done.Warning)
	}
	f.NoteHeld(a)
	return revision, nil
}

// findOutdated says who has changed what, if that is why the store has refused a saved plan with err.
func (p *Plan) findOutdated(ctx context.Context, err error) *trees.OutdatedError {
	if _, unknown := errors.AsType[*client.UnknownError](err); p.saved == nil || unknown || !isConflict(client.CodeOf(err)) {
		return nil
	}
	_, err = p.saved.readProgress(ctx, p.client, p.Have)
	outdated, _ := errors.AsType[*trees.OutdatedError](err)
	return outdated
}

// withGrace returns a context that ends half a second after ctx. So a write that is under way at
// Ctrl-C usually gets its response, and its outcome is known.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(500*time.Millisecond, cancel) })
	return calls, func() {
		stop()
		cancel()
	}
}

// valueRefusals are the refusals that are about a value in the file, not about the token.
var valueRefusals = map[client.Code]bool{
	wire.CodeSchemaViolation: true, wire.CodeSchemaInvalid: true, wire.CodeRevisionMismatch: true, wire.CodeKeyNotFound: true, wire.CodeLimitExceeded: true,
}

// ExplainFailure returns the error for a failed transaction. If one value is the reason, it prints
// where that value is in the file.
func ExplainFailure(a *cli.App, err error, changes []tree.Change) error {
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		cli.Notef(a, "fencekv: %v\nThe outcome is unknown. Run the command again: it only makes the changes that are missing.\n", err)
		return cli.ExitStatus(wire.ExitUnknown)
	}
	problem, refused := errors.AsType[*client.Problem](err)
	if refused && a.Flags.Output != cli.AsJSON && isConflict(problem.Code) {
		cli.Notef(a, "fencekv: %s has changed since the plan was made\nNothing was applied. Run the command again to see the new plan.\n", term.Printable(problem.Key))
		info, _ := wire.Lookup(problem.Code)
		return cli.ExitStatus(info.Exit)
	}
	if refused && valueRefusals[problem.Code] && problem.FailedOp != nil && int(*problem.FailedOp) < len(changes) {
		if at := changes[*problem.FailedOp].Want.Position; at != "" {
			fmt.Fprintf(a.Stderr, "%s:\n", term.Printable(at))
		}
	}
	return cli.AsRefusal(err)
}
