package help

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// argumentNames has the words for a placeholder, unless they are just "the key" for KEY. An entry can
// be limited to a command or group.
var argumentNames = map[string]string{
	"NAME": "the name of the lock", "members NAME": "the name of the node",
	"access NAME": "the name of the principal", "context NAME": "the name of the context",
	"NODE": "the name of the node", "URL": "the URL", "DIR": "the directory",
	"LEASE": "the lease ID", "ID": "the request ID", "SCOPE": "the key or lock",
	"POINT": "the other store's name", "SECRET": "a secret or principal", "TEMPLATE:FILE": "a template",
	"diff FILE": "a file or a key", "bench put": "a workload", "completion bash": "the shell",
}

// foreignCommands translates commands of etcdctl, consul, vault, kubectl and git.
var foreignCommands = map[string]string{
	"kv": "get, put, delete or list", "read": "get", "cat": "get", "write": "put",
	"log": "history", "revert": "rollback", "undo": "rollback", "describe": "get KEY --meta",
	"lease": "acquire, renew or release", "session": "acquire, renew or release", "unlock": "release or locks revoke", "elect": "lock",
	"snapshot": "backup or restore", "endpoint": "status", "info": "status", "health": "doctor", "alarm": "doctor",
	"operator": "members", "move-leader": "members transfer", "members add": "members join",
	"user": "access", "role": "access", "auth": "access", "acl": "access", "policy": "access",
	"agent": "serve", "server": "serve", "config": "context", "events": "decisions", "audit": "decisions",
}

// foreignFlags has advice about the flags of those tools. An entry can be limited to a command.
var foreignFlags = map[string]string{
	"endpoints": "Use --addr.", "endpoint": "Use --addr.", "address": "Use --addr.", "http-addr": "Use --addr.", "server": "Use --addr.",
	"write-out": "Use --output.", "w": "Use --output.", "format": "Use --output.", "json": "Use --output json.",
	"ca-cert": "Use --cacert.", "ca-file": "Use --cacert.", "command-timeout": "Use --timeout.",
	"force":                "To go ahead without a question, use --yes.",
	"token":                "Use --fence-token for a lock's token, or --auth-token-file for a credential.",
	"get print-value-only": "Use --output raw.",
	"get prefix":           "To read all keys under a prefix, run: fencekv list PREFIX --values",
	"list prefix":          "Leave it out. The argument is always a prefix.",
	"watch prefix":         "Leave it out. The argument is always a prefix.",
	"release force":        "To free a lock without its lease ID, run: fencekv locks revoke NAME",
	"apply f":              "Give the file as an argument: fencekv apply FILE PREFIX/",
}

// ExplainUsage makes all commands explain wrong arguments, subcommands and flags.
func ExplainUsage(root *cobra.Command) {
	root.SetFlagErrorFunc(FlagError)
	cli.Walk(root, func(cmd *cobra.Command) {
		if cmd.HasSubCommands() {
			// Cobra checks arguments only if a command can run. Otherwise a mistyped subcommand would
			// print the help, and a script would take that for a success.
			cmd.Args, cmd.RunE = checkSubcommand, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
			return
		}
		check := cmd.Args
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			if _, printed := errors.AsType[cli.ExitStatus](err); err == nil || printed {
				return err
			}
			return cmp.Or(checkArguments(cmd, args), err)
		}
	})
}

// checkArguments compares args with the synopsis of the command.
func checkArguments(cmd *cobra.Command, args []string) error {
	all := placeholders(cmd)
	switch {
	case len(args) < len(all) && !strings.HasPrefix(all[len(args)], "["):
		name, _, _ := strings.Cut(all[len(args)], "|")
		name = strings.TrimRight(name, "/.")
		group, _, _ := strings.Cut(commandName(cmd), " ")
		return usageError(cmd, "needs "+cmp.Or(argumentNames[group+" "+name], argumentNames[name], "the "+strings.ToLower(name)))
	case len(args) > len(all) && !strings.Contains(cmd.Use, "..."):
		return surplusError(cmd, args[len(all)])
	case len(cmd.ValidArgs) > 0 && !slices.Contains(cmd.ValidArgs, args[0]):
		return usageError(cmd, fmt.Sprintf("does not know %q", args[0]))
	}
	return nil
}

// CommandLineError explains the wrong arguments of lock and exec, which take a command after --.
func CommandLineError(cmd *cobra.Command, args []string) error {
	dash, want := cmd.ArgsLenAtDash(), slices.Index(placeholders(cmd), "COMMAND")
	switch {
	case dash > want:
		return surplusError(cmd, args[want])
	case dash >= 0:
		args = args[:dash]
	}
	return cmp.Or(checkArguments(cmd, args), usageError(cmd, "needs -- before the command"))
}

// placeholders returns the arguments in the first form of the synopsis, without flags and their values.
func placeholders(cmd *cobra.Command) []string {
	var all []string
	words := strings.Fields(cmd.Use)
	for i := 1; i < len(words) && words[i] != "|"; i++ {
		name, isFlag := strings.CutPrefix(strings.Trim(words[i], "[]"), "--")
		if !isFlag {
			all = append(all, words[i])
		} else if f := cmd.Flag(name); f != nil && f.NoOptDefVal == "" {
			i++
		}
	}
	return all
}

// surplusError names an argument too many. It leaves out the rest of a URL that may have a password.
func surplusError(cmd *cobra.Command, arg string) error {
	if scheme, rest, isURL := strings.Cut(arg, "://"); isURL && strings.ContainsAny(rest, "@?") {
		arg = scheme + "://…"
	}
	if before, _, found := strings.Cut(arg, "password="); found {
		arg = before + "password=…"
	}
	return usageError(cmd, fmt.Sprintf("does not expect %q", arg))
}

// usageError ends with the synopsis, on the same line if it fits.
func usageError(cmd *cobra.Command, problem string) error {
	problem = commandName(cmd) + " " + problem + ":"
	if line := problem + " " + synopsis(cmd); len("fencekv: "+line) <= helpColumns {
		return errors.New(line)
	}
	return errors.New(problem + "\n" + synopsis(cmd))
}

// commandName returns a name such as "locks show".
func commandName(cmd *cobra.Command) string { return strings.TrimPrefix(cmd.CommandPath(), "fencekv ") }

// checkSubcommand refuses any argument of a group, because cobra has found no command of that name.
func checkSubcommand(group *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	typed := strings.TrimPrefix(group.CommandPath()+" "+args[0], "fencekv ")
	group.SuggestionsMinimumDistance = 2
	similar := group.SuggestionsFor(args[0])
	advice := "For a list, run: " + group.CommandPath() + " --help"
	switch {
	case typed == "kv" && len(args) > 1 && Subcommand(group, args[1]) != nil:
		advice = "Leave out kv: " + synopsis(Subcommand(group, args[1]))
	case foreignCommands[typed] != "":
		advice = "Use fencekv " + foreignCommands[typed] + "."
	case len(similar) > 0:
		advice = "Did you mean " + group.CommandPath() + " " + strings.Join(similar[:min(len(similar), 3)], " or ") + "?"
	}
	return fmt.Errorf("there is no command %q\n%s", typed, advice)
}

// FlagError explains why the flags of a command can't be parsed.
func FlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return checkSubcommand(cmd, args) // the earlier mistake
	}
	seeHelp := "See: " + cmd.CommandPath() + " --help"
	if e, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return fmt.Errorf("--%s needs a value\n%s", e.GetFlag().Name, seeHelp)
	}
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		switch f := e.GetFlag(); {
		case f.Value.Type() == "duration":
			return fmt.Errorf("--%s can't be %q\nGive a time with its unit, such as 30s, 10m or 2h", f.Name, e.GetValue())
		case strings.Contains(f.Value.Type(), "int"):
			return fmt.Errorf("--%s can't be %q\nGive a whole number, such as 10", f.Name, e.GetValue())
		}
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return fmt.Errorf("%w\n%s", err, seeHelp)
	}
	dashes, name := "--", unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		dashes = "-"
		name, _, _ = strings.Cut(letters, "=") // the value may be a secret
	}
	return fmt.Errorf("%s has no flag %s%s\n%s", commandName(cmd), dashes, name, cmp.Or(flagAdvice(cmd, name), seeHelp))
}

// flagAdvice guesses what an unknown flag was meant to be. It returns "" if it has no idea.
func flagAdvice(cmd *cobra.Command, name string) string {
	if name == "recurse" || name == "recursive" {
		name = "prefix"
	}
	if advice := cmp.Or(foreignFlags[commandName(cmd)+" "+name], foreignFlags[name]); advice != "" && cmd.Flag(name) == nil {
		return advice
	}
	if strings.Trim(name, "0123456789.") == "" {
		return "Put -- before an argument that begins with a dash."
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	if similar := Similar(name, names); len(similar) > 0 {
		return "Did you mean --" + strings.Join(similar, " or --") + "?"
	}
	return ""
}

// Similar returns up to three of the names that a mistyped word may stand for.
func Similar(word string, names []string) []string {
	if len(word) < 2 {
		return nil
	}
	// Cobra finds similar names only among commands.
	group := &cobra.Command{SuggestionsMinimumDistance: min(2, len(word)/3)}
	for _, name := range names {
		group.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	similar := group.SuggestionsFor(word)
	return similar[:min(len(similar), 3)]
}
