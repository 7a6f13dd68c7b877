package help

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

const commandsIntro = `# Command reference

This page has the help of every command, and its special cases. [Command line](cli.md) explains what
they have in common. The [global flags](#global-flags) and [exit codes](errors.md#exit-codes) apply
to all.`

// CommandsPage returns the help of all commands as Markdown, for the manual.
func CommandsPage(root *cobra.Command) string {
	index := "| group | commands |\n|---|---|"
	shared := sharedFlagsOf(root)
	described := map[string]*cobra.Command{}
	var details []string
	for _, group := range CommandGroups {
		var links []string
		details = append(details, "## "+group.title)
		for name := range strings.FieldsSeq(group.Commands) {
			cmd := Subcommand(root, name)
			links = append(links, linkTo(cmd))
			cli.Walk(cmd, func(cmd *cobra.Command) { details = append(details, commandBlocks(cmd, shared, described)...) })
		}
		index += tableRow(group.title, strings.Join(links, ", "))
	}
	blocks := []string{
		commandsIntro, index,
		"## Global flags", flagTable(flagsOf(root)),
		"## Shared flags", "A command has only those that it lists.", flagTable(shared.sorted()),
	}
	return strings.Join(append(blocks, details...), "\n\n") + "\n"
}

const settingsIntro = `# Node settings

These are the settings of [fencekv serve](commands.md#fencekv-serve). In the YAML file --config,
a key is the flag's name without the leading dashes. Only --config itself can't be there.
[Run a node](serve.md) explains more.`

// SettingsPage returns the flags of serve as Markdown, each with its environment variable.
func SettingsPage(serve *cobra.Command, variableOf func(flag string) string) string {
	table := "| flag | environment variable | meaning |\n|---|---|---|"
	for _, f := range flagsOf(serve) {
		table += tableRow(flagCell(f), "`"+variableOf(f.name)+"`", markdown(f.usage))
	}
	return flagName.ReplaceAllString(settingsIntro, "`$0`") + "\n\n" + table + "\n"
}

// commandBlocks returns the heading, paragraphs and tables that describe one command.
func commandBlocks(cmd *cobra.Command, shared sharedFlags, described map[string]*cobra.Command) []string {
	blocks := []string{"### " + cmd.CommandPath()}
	if !cmd.HasSubCommands() && synopsis(cmd) != cmd.CommandPath() {
		blocks = append(blocks, codeBlock(synopsis(cmd)))
	}
	blocks = append(blocks, descriptionBlocks(cmd, described)...)
	if len(cmd.Aliases) > 0 {
		blocks = append(blocks, "Aliases: `"+strings.Join(cmd.Aliases, "`, `")+"`")
	}
	if cmd.HasAvailableSubCommands() {
		var links []string
		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() {
				links = append(links, linkTo(sub))
			}
		}
		blocks = append(blocks, "Commands: "+strings.Join(links, ", "))
	}
	if hasTellingExample(cmd) {
		blocks = append(blocks, "Examples:", codeBlock(cmd.Example))
	}
	return append(blocks, flagBlocks(cmd, shared)...)
}

// descriptionBlocks returns the description of cmd, or a link to an earlier command with the same one.
// described has the first command of each description.
func descriptionBlocks(cmd *cobra.Command, described map[string]*cobra.Command) (blocks []string) {
	summary, details := description(cmd)
	text := strings.TrimSpace(summary + "\n\n" + details)
	if first := described[text]; first != nil {
		return []string{fmt.Sprintf("This works like [%s](#%s).", first.CommandPath(), manName(first))}
	}
	described[text] = cmd
	for p := range strings.SplitSeq(text, "\n\n") {
		if hasLayout(p) {
			blocks = append(blocks, codeBlock(p))
		} else {
			blocks = append(blocks, markdown(p))
		}
	}
	return blocks
}

// hasTellingExample reports whether the examples show more than the synopsis. One line that only fills in
// its placeholders doesn't.
func hasTellingExample(cmd *cobra.Command) bool {
	isNew := func(flag string) bool { return !strings.Contains(cmd.Use, flag) }
	return strings.ContainsAny(cmd.Example, "\n#") || slices.ContainsFunc(flagName.FindAllString(cmd.Example, -1), isNew)
}

// hasSettingsPage reports whether SettingsPage describes the flags of cmd.
func hasSettingsPage(cmd *cobra.Command) bool { return cmd.CommandPath() == "fencekv serve" }

// flagBlocks describes the flags that only cmd has, and names its shared ones.
func flagBlocks(cmd *cobra.Command, shared sharedFlags) (blocks []string) {
	if hasSettingsPage(cmd) {
		return []string{"[Node settings](settings.md) lists the flags."}
	}
	var own []flagHelp
	var names []string
	for _, f := range flagsOf(cmd) {
		if shared[f.name] == f {
			names = append(names, "`--"+f.name+"`")
		} else {
			own = append(own, f)
		}
	}
	if len(own) > 0 {
		blocks = append(blocks, flagTable(own))
	}
	if len(names) > 0 {
		blocks = append(blocks, "[Shared flags](#shared-flags): "+strings.Join(names, ", "))
	}
	return blocks
}

func flagTable(flags []flagHelp) string {
	table := "| flag | meaning |\n|---|---|"
	for _, f := range flags {
		table += tableRow(flagCell(f), markdown(f.usage))
	}
	return table
}

func flagCell(f flagHelp) string { return "`" + f.spellings + f.value + "`" }

func linkTo(cmd *cobra.Command) string { return fmt.Sprintf("[%s](#%s)", cmd.Name(), manName(cmd)) }

func codeBlock(text string) string { return "```text\n" + text + "\n```" }

var cellEscapes = strings.NewReplacer("|", `\|`, "\n", " ")

// tableRow returns a line break and the row.
func tableRow(cells ...string) string {
	row := "\n|"
	for _, cell := range cells {
		row += " " + cellEscapes.Replace(cell) + " |"
	}
	return row
}

var (
	flagName = regexp.MustCompile(`--[a-z][a-z0-9-]*(=[A-Za-z]+)?`)
	// markup matches the characters that Markdown would interpret. An underscore inside a word is none.
	markup = regexp.MustCompile("(?m)[\\\\`*<[$~]|\\b_|^[#>]")
)

// markdown escapes plain text, and sets its flags as code.
func markdown(text string) string {
	return flagName.ReplaceAllString(markup.ReplaceAllString(text, `\$0`), "`$0`")
}
