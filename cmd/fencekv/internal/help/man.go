package help

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

func ManCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write the man pages to a directory",
		Long: `Write a man page for each command to DIR. The deb and rpm packages install
them for you. Read them with man fencekv, or man fencekv-locks-show.`,
		Example: "  fencekv man ~/.local/share/man/man1",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := os.MkdirAll(args[0], 0o755)
			cli.Walk(cmd.Root(), func(cmd *cobra.Command) {
				err = cmp.Or(err, os.WriteFile(filepath.Join(args[0], manName(cmd)+".1"), []byte(manPage(cmd)), 0o644))
			})
			return err
		},
	}
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage returns the help of a command as roff. It has no date, so that releases are reproducible.
// Cobra's generator is no use here, because it reads our plain text as Markdown.
func manPage(cmd *cobra.Command) string {
	var commands, flags strings.Builder
	const item = ".TP\n\\fB%s\\fR%s\n%s\n"
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			fmt.Fprintf(&commands, item, roff(manName(sub)), "(1)", roff(sub.Short))
		}
	}
	for _, f := range flagsOf(cmd) {
		fmt.Fprintf(&flags, item, roff(f.spellings), `\fI`+roff(f.value)+`\fR`, roff(f.usage))
	}
	last := section{"EXIT STATUS", roffParagraphs(exitCodes)}
	if cmd.HasParent() {
		last = section{"SEE ALSO", `\fBfencekv\fR(1) has the global flags and the exit codes.`}
	}
	summary, details := description(cmd)
	var page strings.Builder
	fmt.Fprintf(&page, ".TH %s 1 \"\" fencekv \"fencekv manual\"\n.nh\n.ad l\n", strings.ToUpper(manName(cmd)))
	for _, s := range []section{
		{"NAME", manName(cmd) + ` \- ` + roff(cmd.Short)},
		{"SYNOPSIS", roff(synopsis(cmd))},
		{"DESCRIPTION", roffParagraphs(summary)},
		{"ALIASES", strings.Join(cmd.Aliases, ", ")},
		{"COMMANDS", commands.String()},
		{"OPTIONS", flags.String()},
		{"EXAMPLES", roffParagraphs(ExamplesOf(cmd))},
		{"NOTES", roffParagraphs(details)},
		last,
	} {
		if s.body != "" {
			fmt.Fprintf(&page, ".SH %s\n%s\n", s.title, strings.TrimSpace(s.body))
		}
	}
	return page.String()
}

// roffParagraphs lets man wrap prose. Paragraphs with indented lines keep their layout. They are
// written for 80 columns, so they start at the left edge.
func roffParagraphs(text string) string {
	var all []string
	for p := range strings.SplitSeq(text, "\n\n") {
		if hasLayout(p) {
			all = append(all, ".in 0\n.nf\n"+roff(p)+"\n.fi\n.in")
		} else {
			all = append(all, roff(p))
		}
	}
	return strings.Join(all, "\n.PP\n")
}

var roffEscapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`, "\n.", "\n\\&.")

// roff escapes text, so that it can be copied from the page into a shell.
func roff(text string) string { return roffEscapes.Replace("\n" + text)[1:] }
