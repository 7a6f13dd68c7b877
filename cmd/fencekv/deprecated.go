package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/demo"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// addDeprecated adds the commands and flags that keep scripts for release 0.1.0 working. Help
// and completion don't show them. They print no warning, because scripts read the output.
func addDeprecated(a *cli.App, root *cobra.Command) {
	root.AddCommand(drillCommand(a))
	for _, name := range []string{"acquire", "lock"} {
		addHiddenFlags(help.Subcommand(root, name), func(f *pflag.FlagSet) { f.Bool("adopt", false, noEffect) })
	}
	for _, name := range []string{"serve", "recover"} {
		addHiddenFlags(help.Subcommand(root, name), func(f *pflag.FlagSet) { f.String("log-store", "", noEffect) })
	}
	addHiddenFlags(help.Subcommand(root, "serve"), func(f *pflag.FlagSet) { f.Bool("external-tokens", false, noEffect) })
	addHiddenFlags(help.Subcommand(root, "exec"), func(f *pflag.FlagSet) { f.Bool("restart", false, "deprecated: --watch restarts by default") })
	help.Subcommand(root, "exec").MarkFlagsMutuallyExclusive("restart", "signal")
	addDecisionsAfter(help.Subcommand(root, "decisions"))
	addRollbackTo(a, help.Subcommand(root, "rollback"))
	addCompletionForms(a, help.Subcommand(root, "completion"))
}

const noEffect = "deprecated: has no effect"

func addHiddenFlags(cmd *cobra.Command, define func(*pflag.FlagSet)) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	define(flags)
	flags.VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	cmd.Flags().AddFlagSet(flags)
}

// drillCommand is another name for demo.
func drillCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "drill", Short: "Deprecated: use fencekv demo", Hidden: true, Args: cobra.NoArgs}
	prefix := cmd.Flags().String("prefix", demo.Prefix, "`prefix` of the key that it uses")
	cmd.Flags().Int("kills", 0, noEffect)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *prefix == "" {
			*prefix = demo.Prefix
		}
		if err := trees.ParsePrefix(*prefix); err != nil {
			return err
		}
		return demo.Run(a, cmd, *prefix)
	}
	return cmd
}

func addDecisionsAfter(cmd *cobra.Command) {
	var after uint64
	addHiddenFlags(cmd, func(f *pflag.FlagSet) { f.Uint64Var(&after, "after", 0, "deprecated: use --from") })
	cmd.MarkFlagsMutuallyExclusive("after", "from")
	cmd.MarkFlagsMutuallyExclusive("after", "follow")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flag("after").Changed {
			if err := cmd.Flags().Set("from", wire.FormatNumber(min(after, wire.MaxNumber)+1)); err != nil {
				return err
			}
		}
		return run(cmd, args)
	}
}

// addRollbackTo lets rollback find the version by a revision of the store.
func addRollbackTo(a *cli.App, cmd *cobra.Command) {
	var revision uint64
	addHiddenFlags(cmd, func(f *pflag.FlagSet) { f.Uint64Var(&revision, "to", 0, "deprecated: name the version") })
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !cmd.Flag("to").Changed:
			return run(cmd, args)
		case len(args) > 1:
			return errors.New("give a version or --to, not both")
		case revision == 0:
			return errors.New("--to 0 is not a revision\nName a version that fencekv history lists")
		case strings.HasSuffix(args[0], "/"):
			return run(cmd, []string{args[0], wire.FormatNumber(revision)})
		}
		c, err := a.Caller()
		if err != nil {
			return err
		}
		then, err := c.Get(cmd.Context(), args[0], client.AsOf(revision))
		if err != nil {
			return cli.AsRefusal(err)
		}
		return run(cmd, []string{args[0], cli.VersionName(then.Version)})
	}
}

// addCompletionForms adds completion powershell and --no-descriptions.
func addCompletionForms(a *cli.App, cmd *cobra.Command) {
	var bare bool
	addHiddenFlags(cmd, func(f *pflag.FlagSet) {
		f.BoolVar(&bare, "no-descriptions", false, "deprecated: complete only the names")
	})
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if slices.Equal(args, []string{"powershell"}) {
			return nil
		}
		return check(cmd, args)
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch root, shell := cmd.Root(), args[0]; {
		case shell == "powershell" && bare:
			return root.GenPowerShellCompletion(a.Stdout)
		case shell == "powershell":
			return root.GenPowerShellCompletionWithDesc(a.Stdout)
		case !bare:
			return run(cmd, args)
		case shell == "zsh":
			return root.GenZshCompletionNoDesc(a.Stdout)
		case shell == "fish":
			return root.GenFishCompletion(a.Stdout, false)
		default:
			return root.GenBashCompletionV2(a.Stdout, false)
		}
	}
}
