package locks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// screenful is how many entries a terminal gets, so that the newest does not scroll away.
const screenful = 7

// decisionFlags select decisions.
type decisionFlags struct {
	resource              string
	codes                 []string
	late, refused, follow bool
	since                 time.Duration
	before, from          uint64
	limit                 int
}

func DecisionsCommand(a *cli.App) *cobra.Command {
	var f decisionFlags
	cmd := &cobra.Command{
		Use:   "decisions",
		Short: "Show refused writes and what happened to locks",
		Long: `Show refused writes and what happened to locks, the newest first. Each entry has
the facts that decided. Times are in UTC. A late write shows the holder of its
token, as long as the grant is on record.

With --from or --follow, the newest comes last.`,
		Example:           "  fencekv decisions --late --since 10m\n  fencekv decisions --resource jobs/report --follow",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flag("limit").Changed && f.since == 0 && a.ScreenOf(a.Stdout).IsTerminal() {
				f.limit = screenful
			}
			if cmd.Flag("from").Changed {
				f.from = max(f.from, 1)
			}
			if f.follow {
				return followDecisions(cmd.Context(), a, f.filter(), f.limit)
			}
			return listDecisions(cmd.Context(), a, f.filter(), f.limit)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.late, "late", false, "show only late writes, whose token was not valid for the key")
	flags.BoolVar(&f.refused, "refused", false, "show only refusals")
	flags.BoolVarP(&f.follow, "follow", "f", false, "keep printing new decisions")
	flags.DurationVar(&f.since, "since", 0, "show only the recent past, such as 10m")
	flags.StringVar(&f.resource, "resource", "", "show only decisions about this `key` or lock")
	flags.StringSliceVar(&f.codes, "code", nil, "show only these `codes`, such as granted,expired")
	flags.Uint64Var(&f.before, "before", 0, "show what is older than the line with this `number`")
	flags.Uint64Var(&f.from, "from", 0, "show the oldest first, beginning at the line with this `number`")
	flags.IntVar(&f.limit, "limit", wire.DefaultPage, fmt.Sprintf("`number` of entries to show at most, up to %d; a terminal gets %d without --since", wire.MaxPage, screenful))
	cmd.MarkFlagsMutuallyExclusive("late", "code")
	cmd.MarkFlagsMutuallyExclusive("follow", "before")
	cmd.MarkFlagsMutuallyExclusive("follow", "from")
	codes := cobra.CompletionFunc(func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
		var all []cobra.Completion
		for _, info := range wire.Codes() {
			all = append(all, cobra.CompletionWithDesc(string(info.Code), info.Title))
		}
		return all, cobra.ShellCompDirectiveNoFileComp
	})
	if err := cmd.RegisterFlagCompletionFunc("code", codes); err != nil {
		panic(err) // the flag is defined above
	}
	return cmd
}

func (f decisionFlags) filter() client.DecisionFilter {
	filter := client.DecisionFilter{Resource: f.resource, Codes: f.codes, Refused: f.refused, Late: f.late, Since: f.since, Before: f.before}
	if f.from != 0 {
		filter.OldestFirst, filter.After = true, new(f.from-1)
	}
	return filter
}

func readDecisions(ctx context.Context, c *cli.Caller, filter client.DecisionFilter, limit int) (*wire.Decisions, error) {
	return cli.Call(ctx, c, func(ctx context.Context) (*wire.Decisions, error) {
		return c.Decisions(ctx, filter, client.Limit(limit))
	})
}

func listDecisions(ctx context.Context, a *cli.App, filter client.DecisionFilter, limit int) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	page, err := readDecisions(ctx, c, filter, limit)
	if client.CodeOf(err) == wire.CodeForbidden && filter.Resource == "" {
		cli.Notef(a, "To see the decisions about a tree that you may read, add --resource PREFIX/\n")
	}
	if err != nil {
		return err
	}
	if a.Flags.Output != cli.AsJSON {
		nameLateHolders(ctx, c, filter.Resource, page.Decisions)
	}
	switch screen := a.ScreenOf(a.Stdout); {
	case a.Flags.Output == cli.AsJSON || !screen.IsTerminal():
		err = a.ShowAs(page, func() term.Sheet { return decisionsSheet(*page) })
	case len(page.Decisions) == 0:
		fmt.Fprintln(a.Stderr, "No such decision is on record.")
	default:
		for _, d := range page.Decisions {
			fmt.Fprintln(a.Stdout, decisionText(d, screen))
		}
	}
	switch {
	case page.Next == 0 || a.Flags.Output == cli.AsJSON:
	case filter.OldestFirst:
		fmt.Fprintf(a.Stderr, "To see newer ones, use --from %d or raise --limit.\n", page.Next+1)
	default:
		fmt.Fprintf(a.Stderr, "To see older ones, add --before %d or raise --limit.\n", page.Next)
	}
	return err
}

// decisionText returns one entry. A table of all facts is too wide for a terminal, so there they
// come below a headline. A pipe gets one line.
func decisionText(d wire.Decision, s term.Screen) string {
	facts := decisionFacts(d)
	what := term.Printable(strings.Join(strings.Fields(d.Op+" "+d.Resource+" "+strings.Join(d.Names, " ")), " "))
	when, code := term.Printable(d.At), term.Printable(string(d.Code))
	if !s.IsTerminal() {
		return strings.Join(append([]string{term.Number(d.Seq), when, code, what}, facts...), "  ")
	}
	if at, err := time.Parse(time.RFC3339, d.At); err == nil {
		when = at.Format(time.DateTime) + "Z"
	}
	tint := term.Green
	if d.Outcome == wire.Refused {
		tint = term.Red
	}
	lines := []string{when + "  " + s.Paint(tint, code) + "  " + what}
	for i, fact := range facts {
		if last := len(lines) - 1; i > 0 && len(lines[last]+", "+fact) <= s.Columns {
			lines[last] += ", " + fact
		} else {
			lines = append(lines, "    "+fact)
		}
	}
	return strings.Join(lines, "\n")
}

func decisionFacts(d wire.Decision) (facts []string) {
	fence := term.Mark(d.MaxToken != d.Token, term.Number(d.MaxToken))
	if e := d.EnforcedBy; fence != "" && e != nil {
		fence += " (" + cmp.Or(whyLate(d), e.Cause+term.Mark(e.Holder != "", ", "+e.Holder)) + ")"
	}
	for _, fact := range [][2]string{
		{"key", d.Key},
		{"token", term.Number(d.Token)},
		{"holder", d.Holder},
		{"max token", fence},
		{"by", term.Mark(d.Author != wire.Anonymous, d.Person.As(d.Author))},
		{"request", d.RequestID},
		{"reason:", d.Reason},
	} {
		if fact[1] != "" {
			facts = append(facts, fact[0]+" "+term.Printable(fact[1]))
		}
	}
	return facts
}

func decisionsSheet(d wire.Decisions) term.Sheet {
	s := term.Sheet{Head: []string{"line", "when", "op", "code", "resource", "token", "max token", "holder", "request"}}
	said := slices.ContainsFunc(d.Decisions, func(e wire.Decision) bool {
		return e.Reason != "" || e.Author != "" && e.Author != wire.Anonymous
	})
	if said {
		s.Head = append(s.Head, "author", "reason")
	}
	late := slices.ContainsFunc(d.Decisions, func(e wire.Decision) bool { return whyLate(e) != "" })
	if late {
		s.Head = append(s.Head, "why late")
	}
	for _, e := range d.Decisions {
		row := []string{term.Number(e.Seq), e.At, e.Op, string(e.Code), strings.TrimSpace(e.Resource + " " + strings.Join(e.Names, " ")), term.Number(e.Token), term.Number(e.MaxToken), e.Holder, e.RequestID}
		if said {
			row = append(row, e.Person.As(e.Author), e.Reason)
		}
		if late {
			row = append(row, whyLate(e))
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}
