package help

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

const helpColumns = 80

// Details is a line that divides the Long text of a command. --help shows only the part before it,
// which has what most people need. The man page and the reference also have the special cases after it.
const Details = "\f"

// CommandGroups is the overview in fencekv --help.
var CommandGroups = []struct{ title, Commands string }{
	{"Try it", "dev demo"},
	{"Keys", "get put delete erase list watch txn import policy"},
	{"Locks, leases", "lock acquire renew release locks postgres mysql register"},
	{"Configuration", "diff apply export history rollback exec render terraform"},
	{"Files", "publish fetch gc"},
	{"Incidents", "status decisions rollout doctor request debug"},
	{"Cluster", "serve ready members upgrade migrate access tls bench"},
	{"Backups", "backup verify inspect restore recover"},
	{"Your shell", "context completion man version"},
}

// aliases lists the other names of a command. They work in every group that has the command.
var aliases = map[string][]string{
	"list": {"ls"}, "ls": {"list"}, "put": {"set"}, "members": {"member"},
	"delete": {"del", "rm"}, "remove": {"rm", "del", "delete"},
}

const FirstSteps = `  fencekv dev                      # run a cluster; go on in a second terminal
  fencekv apply web.yaml app/web/  # roll out the settings in a file
  fencekv rollback app/web/        # take the last change back
  fencekv acquire jobs/a           # take a lock; its --help shows a late write
  fencekv decisions --late         # find the writes that were refused`

const exitCodes = `  0        done
  1        wrong usage, or a problem on this machine
  2        a problem with the server or the network
  3        not found
  4        the revision does not match
  5        the token is missing, too old, or belongs to another lock
  6        somebody else holds the lock
  7        nobody knows whether the write took effect; see fencekv request
  8        doctor has warnings, or diff --exit-code found differences
  9        a rollout has failed or is stuck
  123-127  see fencekv lock --help and fencekv exec --help

If an error has the line "applied before", an earlier try was stored.`

// Add adds the aliases, the help topics and the layout of --help to a finished tree of commands.
func Add(root *cobra.Command) {
	cli.Walk(root, func(cmd *cobra.Command) {
		if cmd.Aliases == nil {
			cmd.Aliases = aliases[cmd.Name()]
		}
	})
	var all []section
	for _, group := range CommandGroups {
		var commands []*cobra.Command
		for name := range strings.FieldsSeq(group.Commands) {
			if cmd := Subcommand(root, name); cmd != nil {
				commands = append(commands, cmd)
			}
		}
		all = append(all, section{group.title, summaries(commands)})
	}
	root.AddCommand(
		&cobra.Command{Use: "commands", Short: "What each command does", Long: joinSections(all)},
		&cobra.Command{Use: "flags", Short: "Flags of every command", Long: "Global flags:\n" + globalFlagsHelp(root)},
		&cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: "Exit codes:\n" + exitCodes},
	)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), helpText(cmd)) })
	root.InitDefaultHelpCmd()
	Subcommand(root, "help").Args = func(_ *cobra.Command, args []string) error {
		cmd, rest, err := root.Find(args)
		if err != nil || !cmd.HasSubCommands() {
			return err
		}
		return checkSubcommand(cmd, rest)
	}
}

// Subcommand returns the command with this name or alias, or nil.
func Subcommand(parent *cobra.Command, name string) *cobra.Command {
	for _, cmd := range parent.Commands() {
		if cmd.Name() == name || cmd.HasAlias(name) {
			return cmd
		}
	}
	return nil
}

func helpText(cmd *cobra.Command) string {
	if cmd.IsAdditionalHelpTopicCommand() {
		return cmd.Long
	}
	if !cmd.HasParent() {
		var groups strings.Builder
		for _, group := range CommandGroups {
			fmt.Fprintf(&groups, "  %-15s%s\n", group.title, strings.ReplaceAll(group.Commands, " ", ", "))
		}
		return cmd.Long + "\n\n" + joinSections([]section{{"Commands", groups.String()}, {"Examples", cmd.Example}}) +
			"\n\nMore: fencekv COMMAND --help, or fencekv help commands|flags|exit-codes"
	}
	flags := cmd.LocalFlags()
	_ = flags.MarkHidden("help") // fails only if cobra has not added the flag yet
	summary, details := description(cmd)
	footer := "For --addr, --output and the other global flags, see: fencekv help flags"
	if details != "" {
		footer = "Special cases: man " + manName(cmd) + ", or docs/reference/commands.md\n" + footer
	}
	return summary + "\n\n" + joinSections(append([]section{
		{"Usage", "  " + synopsis(cmd)},
		{"Aliases", "  " + strings.Join(cmd.Aliases, ", ")},
		{"Commands", summaries(cmd.Commands())},
		{"Examples", ExamplesOf(cmd)},
	}, flagSections(cmd, flags)...)) + "\n\n" + footer
}

type section struct{ title, body string }

// joinSections leaves out the empty sections.
func joinSections(sections []section) string {
	var parts []string
	for _, s := range sections {
		if body := strings.TrimRight(s.body, " \n"); body != "" {
			parts = append(parts, s.title+":\n"+body)
		}
	}
	return strings.Join(parts, "\n\n")
}

func globalFlagsHelp(root *cobra.Command) string {
	return strings.TrimRight(flagUsages(root.PersistentFlags()), "\n")
}

// description returns the parts of a command's text before and after Details.
func description(cmd *cobra.Command) (summary, details string) {
	summary, details, _ = strings.Cut(cmp.Or(cmd.Long, cmd.Short+"."), "\n"+Details+"\n")
	return summary, details
}

// hasLayout reports whether a paragraph has indented lines, and so must not be wrapped again.
func hasLayout(paragraph string) bool { return strings.Contains("\n"+paragraph, "\n ") }

// flagHelp describes a flag for the man pages and the manual.
type flagHelp struct {
	name      string // output
	spellings string // -o, --output
	value     string // follows the spellings: " format", or "[=URL]" if it is optional
	usage     string // ends with the default, if there is one
}

// flagsOf returns the visible flags that cmd itself defines.
func flagsOf(cmd *cobra.Command) (flags []flagHelp) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		spellings := "--" + f.Name
		if f.Shorthand != "" {
			spellings = "-" + f.Shorthand + ", " + spellings
		}
		value, usage := pflag.UnquoteUsage(f)
		if value != "" && f.NoOptDefVal != "" {
			value = "[=" + value + "]"
		} else if value != "" {
			value = " " + value
		}
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		flags = append(flags, flagHelp{f.Name, spellings, value, usage})
	})
	return flags
}

// synopsis returns a line such as "fencekv release NAME LEASE".
func synopsis(cmd *cobra.Command) string {
	if cmd.HasSubCommands() {
		return cmd.CommandPath() + " COMMAND"
	}
	return cmd.Parent().CommandPath() + " " + cmd.Use
}

func summaries(commands []*cobra.Command) string {
	var list strings.Builder
	for _, cmd := range commands {
		if cmd.IsAvailableCommand() {
			fmt.Fprintf(&list, "  %-11s %s\n", cmd.Name(), cmd.Short)
		}
	}
	return list.String()
}

// ExamplesOf returns the examples of a command. A group without any shows those of its commands.
func ExamplesOf(cmd *cobra.Command) string {
	var below []string
	for _, sub := range cmd.Commands() {
		below = append(below, sub.Example)
	}
	return cmp.Or(cmd.Example, strings.Join(below, "\n"))
}
