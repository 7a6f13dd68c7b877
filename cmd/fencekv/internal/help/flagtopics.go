package help

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagTopics is the annotation of a command that has a line "TITLE: FLAG FLAG..." for each topic.
const flagTopics = "flag topics"

// GroupFlags gives some flags their own section in the help of cmd. Sections and flags keep the order in which they
// are named, and all other flags come last.
func GroupFlags(cmd *cobra.Command, title string, names ...string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[flagTopics] += title + ": " + strings.Join(names, " ") + "\n"
}

func flagSections(cmd *cobra.Command, flags *pflag.FlagSet) (sections []section) {
	var grouped []string
	for line := range strings.Lines(cmd.Annotations[flagTopics]) {
		title, names, _ := strings.Cut(line, ": ")
		topic := &pflag.FlagSet{}
		for name := range strings.FieldsSeq(names) {
			topic.AddFlag(flags.Lookup(name))
			grouped = append(grouped, name)
		}
		sections = append(sections, section{title, flagUsages(topic)})
	}
	others := &pflag.FlagSet{SortFlags: flags.SortFlags}
	flags.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(grouped, f.Name) {
			others.AddFlag(f)
		}
	})
	title := "Flags"
	if len(grouped) > 0 {
		title = "Other flags"
	}
	return append(sections, section{title, flagUsages(others)})
}

// flagUsages lists flags for the help. pflag adds [=true|false] to each flag of the type bool, which squeezes the
// descriptions of all into a narrow column. So it gets copies of those flags with another type.
func flagUsages(flags *pflag.FlagSet) string {
	shown := &pflag.FlagSet{SortFlags: flags.SortFlags}
	flags.VisitAll(func(f *pflag.Flag) {
		copied := *f
		if f.Value.Type() == "bool" {
			copied.Value = plainSwitch{f.Value}
		}
		shown.AddFlag(&copied)
	})
	return shown.FlagUsagesWrapped(helpColumns)
}

// plainSwitch is a boolean that pflag lists without a value.
type plainSwitch struct{ pflag.Value }

func (plainSwitch) Type() string     { return "boolfunc" }
func (plainSwitch) IsBoolFlag() bool { return true }
