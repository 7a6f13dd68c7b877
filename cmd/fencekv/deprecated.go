package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// addDeprecated adds the commands and flags that keep scripts for the release 0fc8240 working. Help
// and completion don't show them. They print no warning, because scripts read the output.
func addDeprecated(a *app, root *cobra.Command) {
	root.AddCommand(drillCommand(a))
	for _, name := range []string{"acquire", "lock"} {
		addHiddenFlags(subcommand(root, name), func(f *pflag.FlagSet) { f.Bool("adopt", false, noEffect) })
	}
	for _, name := range []string{"serve", "recover"} {
		addHiddenFlags(subcommand(root, name), func(f *pflag.FlagSet) { f.String("log-store", "", noEffect) })
	}
	addHiddenFlags(subcommand(root, "serve"), func(f *pflag.FlagSet) { f.Bool("external-tokens", false, noEffect) })
	addHiddenFlags(subcommand(root, "exec"), func(f *pflag.FlagSet) { f.Bool("restart", false, "deprecated: --watch restarts by default") })
	subcommand(root, "exec").MarkFlagsMutuallyExclusive("restart", "signal")
	addDecisionsAfter(subcommand(root, "decisions"))
	addRollbackTo(a, subcommand(root, "rollback"))
	addCompletionForms(a, subcommand(root, "completion"))
}

const noEffect = "deprecated: has no effect"

func addHiddenFlags(cmd *cobra.Command, define func(*pflag.FlagSet)) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	define(flags)
	flags.VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	cmd.Flags().AddFlagSet(flags)
}

// drillCommand is another name for demo.
func drillCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "drill", Short: "Deprecated: use fencekv demo", Hidden: true, Args: cobra.NoArgs}
	prefix := cmd.Flags().String("prefix", demoPrefix, "`prefix` of the key that it uses")
	cmd.Flags().Int("kills", 0, noEffect)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *prefix == "" {
			*prefix = demoPrefix
		}
		if err := parsePrefix(*prefix); err != nil {
			return err
		}
		return runDemo(a, cmd, *prefix)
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
func addRollbackTo(a *app, cmd *cobra.Command) {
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
		}
		c, err := a.caller()
		if err != nil {
			return err
		}
		then, err := c.Get(cmd.Context(), args[0], client.AsOf(revision))
		if err != nil {
			return asRefusal(err)
		}
		return run(cmd, []string{args[0], versionName(then.Version)})
	}
}

// addCompletionForms adds completion powershell and --no-descriptions.
func addCompletionForms(a *app, cmd *cobra.Command) {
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
			return root.GenPowerShellCompletion(a.stdout)
		case shell == "powershell":
			return root.GenPowerShellCompletionWithDesc(a.stdout)
		case !bare:
			return run(cmd, args)
		case shell == "zsh":
			return root.GenZshCompletionNoDesc(a.stdout)
		case shell == "fish":
			return root.GenFishCompletion(a.stdout, false)
		default:
			return root.GenBashCompletionV2(a.stdout, false)
		}
	}
}
