package cli

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/text/lazy"
)

// completionTime is how long the Tab key waits for the cluster, unless --timeout is given.
const completionTime = 700 * time.Millisecond

// plainWord matches names that mean nothing special to a shell, a terminal or the flag parser. Other
// people choose the names in the store, so completion offers only these.
var plainWord = lazy.Regexp(`^[\pL\pN_./][\pL\pN_./:=@+-]*$`)

// AddFlagCompletions completes the flags whose value is a name in the store.
func AddFlagCompletions(a *App, root *cobra.Command) {
	completions := map[string]cobra.CompletionFunc{"prefix": CompleteKeys(a), "from-prefix": CompleteKeys(a), "resource": CompleteLocks(a)}
	Walk(root, func(cmd *cobra.Command) {
		for name, complete := range completions {
			// To look for a missing flag, cobra would copy all global flags, which slows down each start.
			if cmd.Flags().Lookup(name) != nil || cmd.PersistentFlags().Lookup(name) != nil {
				_ = cmd.RegisterFlagCompletionFunc(name, complete) // fails if the command has its own
			}
		}
	})
}

// ByPosition completes each argument with its function, and offers nothing for further ones.
func ByPosition(each ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) >= len(each) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return each[len(args)](cmd, args, typed)
	}
}

func CompleteFiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// OrFiles lets the shell complete a file if complete finds nothing.
func OrFiles(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		names, directive := complete(cmd, args, typed)
		return names, directive &^ cobra.ShellCompDirectiveNoFileComp
	}
}

func CompleteKeys(a *App) cobra.CompletionFunc {
	return completeNames(a, func(ctx context.Context, c *Caller, typed string) []string {
		return oneLevel(typed, func(options ...client.ReadOption) (names []string, next string) {
			page := orEmpty(c.List(ctx, typed, options...))
			for _, k := range page.Keys {
				names = append(names, k.Key)
			}
			return names, page.Next
		})
	})
}

// CompleteLocks also offers the free locks that the store remembers.
func CompleteLocks(a *App) cobra.CompletionFunc {
	return completeNames(a, func(ctx context.Context, c *Caller, typed string) []string {
		return oneLevel(typed, func(options ...client.ReadOption) (names []string, next string) {
			page := orEmpty(c.Locks(ctx, typed, append(options, client.AlsoFree())...))
			for _, l := range page.Locks {
				names = append(names, l.Resource)
			}
			return names, page.Next
		})
	})
}

func CompleteMembers(a *App) cobra.CompletionFunc {
	return completeNames(a, func(ctx context.Context, c *Caller, _ string) (names []string) {
		for _, m := range orEmpty(c.Cluster(ctx)).Members {
			names = append(names, m.Name)
		}
		return names
	})
}

// completeNames offers the names that find gets from the cluster. It prints no errors and asks no
// questions, because the user is in the middle of a line.
func completeNames(a *App, find func(ctx context.Context, c *Caller, typed string) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		directive := cobra.ShellCompDirectiveNoFileComp
		a.Stdin, a.Stderr = strings.NewReader(""), io.Discard
		if a.CompleteFlags(cmd) != nil {
			return nil, directive
		}
		if !cmd.Flag("timeout").Changed {
			a.Flags.Timeout = completionTime
		}
		c, err := a.Caller()
		if err != nil {
			return nil, directive
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), a.Flags.Timeout)
		defer cancel()
		names := slices.DeleteFunc(find(ctx, c, typed), func(name string) bool {
			return !strings.HasPrefix(name, typed) || !plainWord().MatchString(name)
		})
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "/") }) {
			directive |= cobra.ShellCompDirectiveNoSpace
		}
		return names, directive
	}
}

// oneLevel lists the names that begin with prefix, each up to its next slash. Its reads are stale, so
// they work without a leader.
func oneLevel(prefix string, page func(...client.ReadOption) (names []string, next string)) []string {
	var level []string
	for options := []client.ReadOption{client.Stale()}; ; {
		names, next := page(options...)
		for _, name := range names {
			if part, _, deeper := strings.Cut(strings.TrimPrefix(name, prefix), "/"); deeper {
				name = prefix + part + "/"
			}
			level = append(level, name)
		}
		if next == "" {
			return slices.Compact(level)
		}
		if part, _, deeper := strings.Cut(strings.TrimPrefix(next, prefix), "/"); deeper {
			next = max(next, prefix+part+"/"+string(utf8.MaxRune)) // skip the rest of this subtree
		}
		options = []client.ReadOption{client.Stale(), client.After(next)}
	}
}

// orEmpty returns the result of a read, or an empty one after any error.
func orEmpty[T any](result *T, err error) *T {
	if err != nil {
		return new(T)
	}
	return result
}

// Walk visits a command and all commands below it, except for hidden ones and help topics.
func Walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			Walk(sub, visit)
		}
	}
}
