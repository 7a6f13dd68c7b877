// Package policy has the commands for the retention and the quota of a prefix.
package policy

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// Command returns fencekv policy.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Keep the history of a prefix, and limit its size",
		Long: `A policy says how long a prefix keeps all its changes, and how many bytes and
keys it may have. All policies that cover a key apply to it.`,
	}
	cmd.AddCommand(setCommand(a), listCommand(a), removeCommand(a))
	return cmd
}

func setCommand(a *cli.App) *cobra.Command {
	var change wire.PolicyChange
	var request cli.WriteFlags
	cmd := &cobra.Command{
		Use:   "set PREFIX",
		Short: "Set the retention or quota of a prefix",
		Long: `Set the retention or quota of a prefix. What you don't name stays as it is, and
0 turns a setting off. A shorter retention drops older values, so it asks first.

You need the admin right on the prefix, and for a quota on the folder above it.`,
		Example: `  fencekv policy set app/prod/ --retention 90d
  fencekv policy set teams/web/ --max-bytes 100MiB --max-keys 10000`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if change == (wire.PolicyChange{}) {
				return errors.New("there is nothing to set\nAdd --retention, --max-bytes or --max-keys.")
			}
			return send(cmd, a, args[0], &request, func(wire.Policy) wire.PolicyChange { return change })
		},
	}
	setting := func(name, usage string, into **int64, parse func(string) (int64, error)) {
		cmd.Flags().Func(name, usage, func(text string) error {
			n, err := parse(text)
			if err == nil && n < 0 {
				return errors.New("must not be negative")
			}
			*into = &n
			return err
		})
	}
	setting("retention", "`time` to keep all changes, such as 90d", &change.RetentionMs, parseRetention)
	setting("max-bytes", "`size` of all keys with their history, such as 100MiB", &change.MaxBytes, cli.ParseSize)
	setting("max-keys", "`number` of keys at most", &change.MaxKeys, parseCount)
	request.DefineRequest(cmd)
	return cmd
}

func parseRetention(text string) (int64, error) {
	d, err := cli.ParseDays(text)
	if err == nil && d != 0 && (d < time.Second || d > 3650*day) {
		return 0, errors.New("must be 0, or 1s to 3650d")
	}
	return d.Milliseconds(), err
}

func parseCount(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, errors.New("must be a whole number")
	}
	return n, nil
}

func removeCommand(a *cli.App) *cobra.Command {
	var request cli.WriteFlags
	cmd := &cobra.Command{
		Use:               "remove PREFIX",
		Short:             "Remove the retention and the quota of a prefix",
		Example:           "  fencekv policy remove teams/web/",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return send(cmd, a, args[0], &request, func(now wire.Policy) wire.PolicyChange {
				off := new(int64)
				if now.MaxBytes == 0 && now.MaxKeys == 0 { // that needs no right on the folder above
					return wire.PolicyChange{RetentionMs: off}
				}
				return wire.PolicyChange{RetentionMs: off, MaxBytes: off, MaxKeys: off}
			})
		},
	}
	request.DefineRequest(cmd)
	return cmd
}

// send changes the policy of prefix. It asks first if that drops history.
func send(cmd *cobra.Command, a *cli.App, prefix string, request *cli.WriteFlags, changeOf func(now wire.Policy) wire.PolicyChange) error {
	if !strings.HasSuffix(prefix, "/") {
		return fmt.Errorf("a policy is for a prefix, which ends in a slash\nName it as %s", shell.Word(prefix+"/"))
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	policies, err := cli.Call(cmd.Context(), c, func(ctx context.Context) ([]wire.Policy, error) { return c.Policies(ctx, prefix) })
	if err != nil {
		return err
	}
	var now wire.Policy
	for _, p := range policies {
		if p.Prefix == prefix {
			now = p
		}
	}
	change := changeOf(now)
	if change.RetentionMs != nil && *change.RetentionMs < now.RetentionMs {
		effect := fmt.Sprintf("%s keeps all changes for %s, and has %d bytes of history.\nWhat it no longer has to keep will be dropped for good.",
			term.Printable(prefix), shownRetention(now.RetentionMs), now.HistoryBytes)
		if err := cli.Confirm(cmd.Context(), a, effect, "Shorten the retention?"); err != nil {
			return err
		}
	}
	options, err := request.Options(cmd, 0)
	if err != nil {
		return err
	}
	set := func(ctx context.Context, c *cli.Caller) (*wire.Changed, error) {
		return c.SetPolicy(ctx, prefix, change, options...)
	}
	err = cli.Ask(cmd.Context(), a, set, func(done *wire.Changed) term.Sheet {
		return term.Sheet{Head: []string{"prefix", "revision"}, Rows: [][]string{{done.Resource, term.Number(done.Revision)}}}
	})
	if err == nil && a.Flags.Output != cli.AsJSON {
		cli.Notef(a, "The policy of %s now %s.\n", term.Printable(prefix), describeChange(change))
	}
	return err
}

// describeChange returns a text such as "keeps all changes for 30d, and allows 100 keys".
func describeChange(change wire.PolicyChange) string {
	var parts []string
	switch ms := change.RetentionMs; {
	case ms == nil:
	case *ms == 0:
		parts = append(parts, "has no retention")
	default:
		parts = append(parts, "keeps all changes for "+shownRetention(*ms))
	}
	addQuota := func(most *int64, unit string) {
		switch {
		case most == nil:
		case *most == 0:
			parts = append(parts, "has no quota of "+unit+"s")
		default:
			parts = append(parts, fmt.Sprintf("allows %d %s%s", *most, unit, term.Mark(*most != 1, "s")))
		}
	}
	addQuota(change.MaxKeys, "key")
	addQuota(change.MaxBytes, "byte")
	return strings.Join(parts, ", and ")
}

func listCommand(a *cli.App) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:               "ls [PREFIX]",
		Short:             "List retentions and quotas, and how much is used",
		Example:           "  fencekv policy ls teams/",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Ask(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) ([]wire.Policy, error) {
				return c.Policies(ctx, append(args, "")[0], cli.ReadOptions(stale)...)
			}, policySheet)
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	return cmd
}

func policySheet(policies []wire.Policy) term.Sheet {
	s := term.Sheet{Head: []string{"prefix", "retention", "keys", "bytes", "history", "locks"}, Optional: []string{"history"}}
	for _, p := range policies {
		s.Rows = append(s.Rows, []string{
			p.Prefix, shownRetention(p.RetentionMs), usage(p.Keys, p.MaxKeys), usage(p.Bytes, p.MaxBytes), usage(p.HistoryBytes, 0),
			lockUsage(p),
		})
	}
	return s
}

func usage(used, most int64) string {
	if most == 0 {
		return strconv.FormatInt(used, 10)
	}
	return fmt.Sprintf("%d of %d (%d%%)", used, most, used*100/most)
}

func lockUsage(p wire.Policy) string {
	if p.MaxLockBytes == 0 { // nobody counts them
		return ""
	}
	return usage(p.LockBytes, p.MaxLockBytes)
}

const day = 24 * time.Hour

func shownRetention(ms int64) string {
	if d := time.Duration(ms) * time.Millisecond; d != 0 && d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return term.Duration(ms)
}
