package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/shell"
)

// lockError means that a write has failed while it took its lock. The request ID in it is not that
// of the write.
type lockError struct{ error }

func (e *lockError) Unwrap() error { return e.error }

// describeUnknown explains err, which contains unknown. It names only flags that the command has.
func describeUnknown(f *globalFlags, err error, unknown *client.UnknownError) explanation {
	reason, _ := networkTrouble(f, unknown.Err)
	if r := refusalIn(unknown.Err); r != nil {
		reason = DescribeRefusal(r).Wrong
	}
	e := explanation{
		Wrong:  "outcome unknown: the change may have taken effect, or may yet",
		advice: "Check the current state before you run the command again.",
		facts: [][]string{
			{"last try", unknown.Endpoint + ": " + reason},
			{"request", unknown.RequestID},
			{"code", string(wire.CodeOutcomeUnknown)},
			{"outcome", string(wire.Unknown)},
		},
	}
	if client.CodeOf(unknown.Err) == wire.CodeRequestExpired { // neither a resend nor a seal can find out
		e.advice = "Read the current state. If the change is missing, send it as a new request."
		return e
	}
	base := ""
	if unknown.RequestBase != nil {
		base = " --request-base " + wire.FormatNumber(*unknown.RequestBase)
	}
	repeatable := unknown.RequestID != "" && f.has("request-id") && !hasType[*lockError](err)
	if repeatable {
		e.advice = "To get its response, repeat the command with these flags:\n  --request-id " + shell.Word(unknown.RequestID)
		if f.has("request-base") {
			e.advice += base
		}
		e.advice += "\nIt takes effect at most once."
	}
	if unknown.Scope == "" {
		return e
	}
	if repeatable {
		e.advice += " Or make sure that it never does:"
	} else {
		e.advice = "Make sure that it never does, or learn that it did:"
	}
	e.advice += "\n  " + f.Suggest("request seal"+base, unknown.Scope, unknown.RequestID)
	return e
}

// has reports whether the running command has a flag.
func (f *globalFlags) has(flag string) bool { return f.running != nil && f.running.Flag(flag) != nil }

// Allows reports whether the running command has a flag, and whether that goes with the flags that were given.
func (f *globalFlags) Allows(name string) bool {
	if !f.has(name) {
		return false
	}
	flag := f.running.Flag(name)
	wasGiven := flag.Changed
	defer func() { flag.Changed = wasGiven }()
	flag.Changed = true
	return f.running.ValidateFlagGroups() == nil
}

// Suggest returns a line that the user can paste into a shell. It reaches the cluster of the running
// command as the same principal. command may end in flags.
func (f *globalFlags) Suggest(command string, args ...string) string {
	var words []string
	separator := ""
	for _, arg := range args {
		if words = append(words, shell.Word(arg)); shell.LooksLikeFlag(arg) {
			separator = " --"
		}
	}
	line := ""
	for _, flag := range connectionFlags(f.running) {
		line += " --" + flag.Name + " " + shell.Word(typedValue(flag))
	}
	return strings.TrimSpace("fencekv " + command + line + separator + " " + strings.Join(words, " "))
}

// Advise is like Suggest, but formats the whole line like shell.Command.
func (f *globalFlags) Advise(format string, args ...any) string {
	return advise(f.running, format, args)
}

// Advise returns a line like shell.Command, which reaches the same cluster as the command that has made c.
func (c *Caller) Advise(format string, args ...any) string { return advise(c.running, format, args) }

func advise(running *cobra.Command, format string, args []any) string {
	flags := connectionFlags(running)
	if running != nil && strings.HasPrefix(format, "fencekv access ") && running.Flags().Changed("data") {
		flags = append(flags, running.Flag("data"))
	}
	for _, flag := range flags {
		format, args = format+" --"+flag.Name+" %s", append(args, typedValue(flag))
	}
	return shell.Command(format, args...)
}

// typedValue returns the value of a flag as it was before CheckEmptyFlags.
func typedValue(flag *pflag.Flag) string {
	if flag.Value.String() == "" && Without(flag) != "" {
		return None
	}
	return flag.Value.String()
}

// connectionFlags returns the flags on the command line that choose the cluster and the credential.
func connectionFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	if cmd == nil {
		return nil
	}
	for _, name := range []string{"addr", "context", "auth-token-file", "login-token-file", "login-token-command", "login-github", "cacert", "cert", "key"} {
		if flag := cmd.Root().PersistentFlags().Lookup(name); flag != nil && flag.Changed {
			flags = append(flags, flag)
		}
	}
	return flags
}
