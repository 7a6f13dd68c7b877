package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
)

// typeLine runs a command line that needs no cluster.
func typeLine(t *testing.T, line string) (output string, code int) {
	var out strings.Builder
	code = run(t.Context(), strings.Fields(line)[1:], strings.NewReader(""), &out, &out, nil)
	return strings.TrimSpace(out.String()), code
}

// If this fails, the help scrolls away or wraps on a terminal of 80 by 24.
func TestHelpFits(t *testing.T) {
	if shown, _ := typeLine(t, "fencekv --help"); strings.Count(shown, "\n") >= 23 {
		t.Errorf("the overview leaves no line for the prompt:\n%s", shown)
	}
	lines := []string{"fencekv help commands", "fencekv help flags", "fencekv help exit-codes"}
	cli.Walk(rootCommand(&cli.App{}), func(cmd *cobra.Command) { lines = append(lines, cmd.CommandPath()+" --help") })
	for _, typed := range lines {
		shown, _ := typeLine(t, typed)
		for line := range strings.SplitSeq(shown, "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s is too wide: %s", typed, line)
			}
			if strings.Contains(line, "[=true") || strings.Contains(line, "(default false)") {
				t.Errorf("%s wastes columns on a switch: %s", typed, line)
			}
		}
	}
}

// If this fails, people can't tell how long apply waits for its lock.
func TestHelpGivesWaitOneDefault(t *testing.T) {
	if shown, _ := typeLine(t, "fencekv apply --help"); strings.Contains(strings.Join(strings.Fields(shown), " "), "20s (default") {
		t.Errorf("--wait has two defaults:\n%s", shown)
	}
}

// If this fails, people must scroll past special cases to find an example, or find those cases nowhere.
func TestHelpLeavesOutDetails(t *testing.T) {
	root, dir := rootCommand(&cli.App{}), t.TempDir()
	cli.Walk(root, func(cmd *cobra.Command) {
		shown, _ := typeLine(t, cmd.CommandPath()+" --help")
		if summary, _, _ := strings.Cut(shown, "\nUsage:"); strings.Count(summary, "\n") > 24 {
			t.Errorf("%s --help fills a screen before its usage. Put special cases after help.Details", cmd.CommandPath())
		}
	})

	const specialCase = "consul kv export"
	if shown, _ := typeLine(t, "fencekv apply --help"); strings.Contains(shown, specialCase) || !strings.Contains(shown, "man fencekv-apply") {
		t.Errorf("want a pointer to the man page instead of special cases:\n%s", shown)
	}
	typeLine(t, "fencekv man "+dir)
	man, err := os.ReadFile(filepath.Join(dir, "fencekv-apply.1"))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"man page": string(man), "reference": help.CommandsPage(root)} {
		if !strings.Contains(text, specialCase) {
			t.Errorf("the %s lacks the special cases", name)
		}
		if strings.Contains(text, help.Details) {
			t.Errorf("the %s shows help.Details, which needs a line to itself", name)
		}
	}
}

// If this fails, the overview hides a command or names one that does not exist.
func TestHelpGroups(t *testing.T) {
	var want, got []string
	for _, cmd := range rootCommand(&cli.App{}).Commands() {
		if cmd.IsAvailableCommand() {
			want = append(want, cmd.Name())
		}
	}
	for _, group := range help.CommandGroups {
		got = append(got, strings.Fields(group.Commands)...)
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("commandGroups (-want +got):\n%s", diff)
	}
}

// If this fails, a command has no example, or one that is refused when people copy it.
func TestHelpExamples(t *testing.T) {
	commandLine, word := regexp.MustCompile(`fencekv ([^#|<>\n]*)`), regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
	cli.Walk(rootCommand(&cli.App{}), func(cmd *cobra.Command) {
		shown, _ := typeLine(t, cmd.CommandPath()+" --help")
		if text := help.ExamplesOf(cmd); !strings.Contains(text, cmd.CommandPath()) || !strings.Contains(shown, text) {
			t.Errorf("%s --help has no example", cmd.CommandPath())
		}
		for _, example := range commandLine.FindAllStringSubmatch(strings.ReplaceAll(cmd.Example, "\\\n", ""), -1) {
			c, args, err := rootCommand(&cli.App{Stderr: t.Output()}).Find(word.FindAllString(example[1], -1))
			err = errors.Join(err, c.ParseFlags(args), c.ValidateArgs(c.Flags().Args()), c.ValidateRequiredFlags(), c.ValidateFlagGroups())
			if err != nil {
				t.Errorf("%s: %v", example[0], err)
			}
		}
	})
}

// If this fails, people have to guess what is wrong with their command line.
func TestUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"release a":           "release needs the lease ID: fencekv release NAME LEASE",
		"release":             "release needs the name of the lock: fencekv release NAME LEASE",
		"release a --force":   "fencekv locks revoke NAME",
		"unlock a":            "locks revoke",
		"put a":               "put needs the value:",
		"members rm":          "members remove needs the name of the node:",
		"render --prefix a/":  "render needs a template:",
		"get a b":             `get does not expect "b": fencekv get KEY`,
		"bench all":           `bench does not know "all":`,
		"lock a":              "lock needs the command:",
		"lock a true":         "lock needs -- before the command:",
		"lock -- true":        "lock needs the name of the lock:",
		"exec a -- true":      `exec does not expect "a":`,
		"lock a --tll 1s":     "lock has no flag --tll\nDid you mean --ttl?",
		"kv get -recurse a":   "there is no command \"kv\"\nLeave out kv: fencekv get KEY",
		"snapshot save f":     "Use fencekv backup or restore.",
		"member add n4":       "Use fencekv members join.",
		"stauts":              "Did you mean fencekv status?",
		"help stauts":         "Did you mean fencekv status?",
		"--endpoints=a get k": "get has no flag --endpoints\nUse --addr.",
		"get --prefix a/":     "fencekv list PREFIX --values",
		"get a -token=secret": "get has no flag -token\n",
		"put a -1":            "Put -- before",
		"acquire a --ttl 10":  "--ttl can't be \"10\"\nGive a time with its unit",
		"acquire a --ttl":     "--ttl needs a value",
	} {
		if got, code := typeLine(t, "fencekv "+line); code == 0 || !strings.Contains(got, want) {
			t.Errorf("%s: exit code %d and %q, want a failure with %q", line, code, got, want)
		}
	}
}
