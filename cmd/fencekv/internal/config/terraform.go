package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func TerraformCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "terraform",
		Short: "Compare and roll back states of OpenTofu and Terraform",
		Long: `Compare and roll back the states that OpenTofu and Terraform keep in the store.
The name of a state is the part of the backend's address after /v1/terraform/.`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(terraformHistoryCommand(a), terraformDiffCommand(a), terraformRollbackCommand(a))
	return cmd
}

func terraformHistoryCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "history NAME",
		Short:   "List the newest versions of a state",
		Example: "  fencekv terraform history shop/prod",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			read := func(ctx context.Context, c *cli.Caller) (*wire.TerraformHistory, error) {
				return c.TerraformHistory(ctx, args[0])
			}
			return cli.Ask(cmd.Context(), a, read, func(h *wire.TerraformHistory) term.Sheet {
				s := term.Sheet{Head: []string{"version", "written", "serial", "size", "author", "from"}}
				for _, v := range h.Versions {
					s.Rows = append(s.Rows, []string{
						cli.VersionName(v.Version), v.At, fmt.Sprint(v.Serial), fmt.Sprint(v.Size), v.Person.As(v.Author), cmp.Or(v.Who, v.Reason),
					})
				}
				return s
			})
		},
	}
}

func terraformDiffCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "diff NAME VERSION [VERSION]",
		Short: "Show how two versions of a state differ",
		Long: `Show how two versions of a state differ. If you give only one version, it is
compared with the newest. The output can contain passwords.`,
		Example: "  fencekv terraform diff shop/prod v1",
		Args:    cobra.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			name := args[0]
			var queries [2]url.Values
			for i, version := range args[1:] {
				if queries[i], err = versionQuery("version", version); err != nil {
					return err
				}
			}
			defer a.Progress.Show("reading the versions of " + name)()
			var sides [2]tree.Tree
			for i, query := range queries {
				state, err := cli.Call(cmd.Context(), c, func(ctx context.Context) (*client.Answer, error) { return c.TerraformState(ctx, name, query) })
				if err != nil {
					return err
				}
				sides[i] = tree.Tree{name: {Data: state.Body, ContentType: wire.TypeJSON, Position: "v" + state.Header.Get(wire.HeaderVersion)}}
			}
			changes := tree.Compare(sides[0], sides[1], true)
			d := &term.DiffText{Screen: a.ScreenOf(a.Stdout)}
			for _, change := range changes {
				d.Change(name, change)
			}
			return plans.ShowChanges(a, "", changes, d)
		},
	}
}

func terraformRollbackCommand(a *cli.App) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "rollback NAME VERSION",
		Short: "Store an earlier version of a state again",
		Long: `Store an earlier version of a state again, as a new version. That is refused
while a run holds the lock. It changes only the state, not your infrastructure,
so run a plan afterwards.

The new version gets a higher serial, so the tools refuse plans that were saved
before. The serial of a state that OpenTofu has encrypted can't be changed.`,
		Example: "  fencekv terraform rollback shop/prod v1",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			query, err := versionQuery("rollback", args[1])
			if err != nil {
				return err
			}
			var caller *cli.Caller
			var stored *wire.TerraformChanged
			send := func(ctx context.Context, c *cli.Caller) (_ *wire.TerraformChanged, err error) {
				caller = c
				stored, err = c.RollBackTerraform(ctx, args[0], query, reason)
				return stored, err
			}
			err = cli.Ask(cmd.Context(), a, send, func(done *wire.TerraformChanged) term.Sheet {
				return term.Sheet{Head: []string{"state", "version", "rolled back to"}, Rows: [][]string{{done.Name, cli.VersionName(done.Version), args[1]}}}
			})
			if unknown, ok := errors.AsType[*client.UnknownError](err); ok {
				unknown.RequestID = "" // don't advise a seal, because it does not stop this request
			}
			if err == nil && !hasNewSerial(cmd.Context(), caller, stored) {
				cli.Notef(a, "warning: the state may have kept its old serial, as an encrypted one does. "+
					"Throw away all saved plans, because outdated ones can look current\n")
			}
			return err
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "`text` kept in the history")
	return cmd
}

// hasNewSerial reports whether the history shows that a rollback has a higher serial than all versions before it.
func hasNewSerial(ctx context.Context, c *cli.Caller, done *wire.TerraformChanged) bool {
	h, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.TerraformHistory, error) { return c.TerraformHistory(ctx, done.Name) })
	if err != nil {
		return false
	}
	i := slices.IndexFunc(h.Versions, func(v wire.TerraformVersion) bool { return v.Version == done.Version })
	return i >= 0 && !slices.ContainsFunc(h.Versions[i+1:], func(v wire.TerraformVersion) bool { return v.Serial >= h.Versions[i].Serial })
}

// versionQuery returns a query whose parameter has the number of a version such as v1.
func versionQuery(parameter, version string) (url.Values, error) {
	digits, named := strings.CutPrefix(version, "v")
	if n, err := wire.ParseNumber(digits); !named || err != nil || n == 0 {
		return nil, fmt.Errorf("%q is not a version\nName one such as v1, from fencekv terraform history", version)
	}
	return url.Values{parameter: {digits}}, nil
}
