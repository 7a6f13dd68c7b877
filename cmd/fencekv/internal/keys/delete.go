package keys

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func DeleteCommand(a *cli.App) *cobra.Command {
	var f cli.WriteFlags
	var prefix bool
	cmd := &cobra.Command{
		Use:   "delete KEY  |  delete --prefix PREFIX/",
		Short: "Delete a key, or all keys under a prefix",
		Long: `Delete a key. It treats tokens, locks and --now like put. The history of a
deleted key is kept for a day.

With --prefix, delete says how many keys there are and asks first. A script must
pass --yes. It takes the lock of the prefix, and deletes up to 4,000 keys in
each transaction. Keys that are added or changed after the question stay.`,
		Example:           "  fencekv delete app/web/rps\n  fencekv delete --prefix app/old/",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case prefix:
				return deletePrefix(a, cmd, args[0], &f)
			case strings.HasSuffix(args[0], "/"):
				return fmt.Errorf("%s ends in a slash, which only a prefix does\nTo delete all keys under it, add --prefix", term.Printable(args[0]))
			}
			return a.Write(cmd, args[0], "", &f, func(ctx context.Context, c *cli.Caller, options []client.WriteOption) (*client.Written, error) {
				return c.Delete(ctx, args[0], options...)
			})
		},
	}
	f.Define(cmd)
	trees.AwaitConsumers(a, cmd, &f)
	cmd.Flags().BoolVar(&prefix, "prefix", false, "delete all keys under PREFIX/")
	return cmd
}

// deletion is the output of delete --prefix -o json.
type deletion struct {
	Prefix   string `json:"prefix"`
	Deleted  int    `json:"deleted"`
	Revision uint64 `json:"revision"` // of the last transaction
}

func deletePrefix(a *cli.App, cmd *cobra.Command, prefix string, f *cli.WriteFlags) error {
	err := cmp.Or(
		trees.ParsePrefix(prefix), a.CheckLock(prefix),
		cli.RefuseFlags(cmd, "--prefix", "request-id", "request-base", "sequence", "if-revision", "no-lock"),
	)
	if err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	flags := &plans.Flags{Reason: f.Reason, Options: f.Urgency(), OnPart: func(r wire.Receipt) { f.SetStored(c, prefix, r) }}
	p, err := plans.PlanDeletion(cmd.Context(), a, c, prefix, flags)
	if err != nil {
		return err
	}
	count := term.CountOf(len(p.Changes), "key")
	if err := cli.Confirm(cmd.Context(), a, describeDeletion(p), "Delete "+count+"?"); err != nil {
		return err
	}
	return a.WithToken(cmd.Context(), c, prefix, f.Wait, f.Reason, func(ctx context.Context, token uint64) error {
		if a.Flags.Yes { // nobody has agreed to a list, and the previous holder may have changed keys
			p, err = plans.PlanDeletion(ctx, a, c, prefix, flags)
		} else {
			err = p.DropExpired(ctx, a, c, flags)
		}
		if err != nil {
			return err
		}
		revision, err := p.Commit(ctx, a, c.Client, token, flags)
		if err != nil {
			return err
		}
		return a.ShowAs(deletion{prefix, len(p.Changes), revision}, func() term.Sheet {
			return term.Sheet{
				Head: []string{"prefix", "revision", "deleted"},
				Rows: [][]string{{prefix, term.Number(revision), term.CountOf(len(p.Changes), "key")}},
			}
		})
	})
}

// describeDeletion names the first keys that p deletes, and counts the others.
func describeDeletion(p *plans.Plan) string {
	const named = 10
	lines := []string{fmt.Sprintf("This deletes %s under %s:", term.CountOf(len(p.Changes), "key"), term.Printable(p.Have.Prefix))}
	for _, c := range p.Changes[:min(named, len(p.Changes))] {
		lines = append(lines, "  "+term.Printable(p.Have.Prefix+c.Key))
	}
	if more := len(p.Changes) - named; more > 0 {
		lines = append(lines, fmt.Sprintf("  ... and %d more", more))
	}
	if parts := len(p.Split(fsm.MaxTxnOps)); parts > 1 {
		lines = append(lines, fmt.Sprintf("It takes %d transactions, so readers can see a part of the keys.", parts))
	}
	return strings.Join(lines, "\n")
}
