package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// filledIn stands for a part of a message that is only known when the program runs.
const filledIn = "§"

var (
	formatVerb = regexp.MustCompile(`%(\[\d\])?[a-z]`)
	// mention matches what leads to a command, and the rest of its clause.
	mention = regexp.MustCompile("(?im)(\\b(?:run|use|with|see):? +`?|: +`?|`|^ +)?\\bfencekv ((?-i:[a-z])(?:[^.,;:`\"()|#<>\n]|[.,:]\\w)*)")
	// argument matches the words of a command line that are not English.
	argument = regexp.MustCompile(`^[A-Z]{2}|^'|[§/=.\d]`)
	flagName = regexp.MustCompile("(?:^|[ (`])--([a-z][a-z-]*[a-z])")
)

// foreignFlags are the flags of other programs that our messages name outside of a command line.
var foreignFlags = []string{
	"keys-only", "limit", // etcdctl
	"input-type", "output-type", // sops
	"no-defaults",        // mysql
	"fail", "fail-early", // curl
}

// foreignLine matches a command line of another program, up to the end of its clause.
var foreignLine = regexp.MustCompile(`\b(git|etcdctl) [^,;\n]*`)

// flagsIn returns the names of the flags of fencekv in a text.
func flagsIn(text string) (names []string) {
	if !strings.Contains(text, " ") { // a single word is an argument for a program
		return nil
	}
	for _, found := range flagName.FindAllStringSubmatch(foreignLine.ReplaceAllString(text, ""), -1) {
		if !slices.Contains(foreignFlags, found[1]) {
			names = append(names, found[1])
		}
	}
	return names
}

// If this fails, a message sends people to a command or a flag that does not exist, or tells them to
// run a line that is refused. TestAdviceAfterInterrupt runs the lines that depend on the situation.
func TestSuggestedCommands(t *testing.T) {
	t.Parallel()
	root, mentions := rootCommand(&cli.App{Stderr: io.Discard}), 0
	flags := map[string]bool{"help": true, "version": true}
	cli.Walk(root, func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { flags[f.Name] = true })
	})
	for file, texts := range messages(t) {
		for _, text := range texts {
			for _, found := range mention.FindAllStringSubmatch(text, -1) {
				mentions++
				if err := checkMention(root, found[1], strings.Fields(found[2])); err != nil {
					t.Errorf("%s: %q: %v", file, found[0], err)
				}
			}
			if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "/curl.go") {
				continue
			}
			for _, name := range flagsIn(text) {
				if !flags[name] {
					t.Errorf("%s: no command has the flag --%s", file, name)
				}
			}
		}
	}
	if mentions < 100 {
		t.Errorf("found only %d commands in the messages", mentions)
	}
}

func TestSuggestedCommandsCatches(t *testing.T) {
	t.Parallel()
	root := rootCommand(&cli.App{Stderr: io.Discard})
	for text, wrong := range map[string]bool{
		"Run fencekv heal.":                        true,
		"Use fencekv members heal.":                true,
		"See `fencekv restore FILE --force`.":      true,
		"Renew it: fencekv tls renew":              true,
		"Run fencekv get a/b c/d to see it.":       true,
		"Run fencekv get § --timeout 1s to see it": false,
		"Run fencekv rollout § § --revision §":     false,
		"Run fencekv rollout § § --heal":           true,
		"Check it with fencekv verify.":            false,
		"This is not a fencekv node.":              false,
	} {
		found := mention.FindStringSubmatch(text)
		if err := checkMention(root, found[1], strings.Fields(found[2])); (err != nil) != wrong {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// checkMention checks the words after "fencekv". A sentence may name a command without its arguments,
// but what follows a colon or "run" must be complete.
func checkMention(root *cobra.Command, lead string, words []string) error {
	lead = strings.ToLower(lead)
	cmd := root
	for len(words) > 0 {
		i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == words[0] || c.HasAlias(words[0]) })
		if i < 0 {
			break
		}
		cmd, words = cmd.Commands()[i], words[1:]
	}
	if cmd != root && cmd.HasSubCommands() && len(words) > 0 && words[0] == filledIn && slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool {
		return checkMention(sub, lead, words[1:]) == nil
	}) {
		return nil // the program fills in the subcommand, and there is one that fits
	}
	if cmd.HasSubCommands() && len(words) > 0 && !argument.MatchString(words[0]) && !strings.HasPrefix(words[0], "-") {
		if strings.Trim(lead, " :") == "" {
			return nil // a sentence about fencekv
		}
		return fmt.Errorf("%s has no command %s", cmd.CommandPath(), words[0])
	}
	args, open, err := commandArguments(cmd, words)
	again := slices.Contains(words, "again")
	if complete := strings.HasPrefix(lead, "run") || strings.Contains(lead, ":"); err != nil || !complete || open || again {
		return err
	}
	if cmd.Args == nil || cmd.HasSubCommands() {
		return nil
	}
	return cmd.ValidateArgs(args)
}

// commandArguments checks the flags among the words, and returns the arguments before the sentence
// continues. open means that their number can't be checked.
func commandArguments(cmd *cobra.Command, words []string) (args []string, open bool, err error) {
	for i := 0; i < len(words); i++ {
		name, isFlag := strings.CutPrefix(strings.TrimSuffix(words[i], filledIn), "--")
		name, _, hasValue := strings.Cut(name, "=")
		switch {
		case isFlag && (name == "" || name == "help"):
			return args, true, nil
		case isFlag && cmd.Flag(name) == nil:
			return nil, false, errors.New(cmd.CommandPath() + " has no flag --" + name)
		case isFlag && cmd.Flag(name).NoOptDefVal == "" && !hasValue:
			i++
		case isFlag:
		case argument.MatchString(words[i]) || len(words) <= 2 && i == len(words)-1:
			args = append(args, words[i])
		default:
			return args, false, nil
		}
	}
	return args, false, nil
}

// messages returns the texts of the product by file: the strings of its Go code, and all of the
// console, the clients for other languages and the runbook.
func messages(t *testing.T) map[string][]string {
	all := map[string][]string{}
	for _, dir := range strings.Fields("client clients cluster cmd configuration docs/operate/runbook.md fsm httpapi internal snapshot") {
		err := filepath.WalkDir("../../"+dir, func(path string, entry fs.DirEntry, err error) error {
			switch extension := filepath.Ext(path); {
			case err != nil:
			case entry.IsDir() && (strings.HasPrefix(entry.Name(), "test") || entry.Name() == "buckets"):
				return fs.SkipDir
			case extension == ".go" && !strings.HasSuffix(path, "_test.go"):
				all[path], err = goStrings(path)
			case extension == ".java" || extension == ".js" || extension == ".py" || dir == "docs/operate/runbook.md":
				var text []byte
				text, err = os.ReadFile(path)
				all[path] = []string{regexp.MustCompile(`\$?\{[\w.]+\}`).ReplaceAllString(string(text), filledIn)}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// goStrings returns the stringsIn a file.
func goStrings(path string) (texts []string, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return stringsIn(file), nil
}

// stringsIn returns the strings of some code, joined where it adds them up, and the advice that it builds. It leaves
// out the examples of the help, which TestHelpExamples checks.
func stringsIn(code ast.Node) (texts []string) {
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			if fmt.Sprint(n.Key) == "Example" {
				return false
			}
		case *ast.CallExpr:
			if advice := adviceOf(n); advice != "" {
				texts = append(texts, advice)
			}
		}
		text := stringOf(n)
		if strings.Trim(text, filledIn) == "" {
			return true
		}
		texts = append(texts, formatVerb.ReplaceAllString(strings.ReplaceAll(text, "\\\n", ""), filledIn))
		return false
	})
	return texts
}

// adviceOf returns what a call of Suggest, or of a method of treefile.Wording, puts into a message. Otherwise it
// returns "".
func adviceOf(call *ast.CallExpr) string {
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	if !isMethod || len(call.Args) == 0 || stringOf(call.Args[0]) == "" {
		return ""
	}
	first := stringOf(call.Args[0])
	isWording := strings.Contains(strings.ToLower(types.ExprString(method.X)), "wording")
	switch {
	case method.Sel.Name == "Suggest":
		return "run fencekv " + first + strings.Repeat(" "+filledIn, len(call.Args)-1)
	case method.Sel.Name == "SetForApply":
		return "use fencekv apply --" + first
	case isWording:
		return "use --" + first
	}
	return ""
}

func stringOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // empty for a number
		return text
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return cmp.Or(stringOf(n.X), filledIn) + cmp.Or(stringOf(n.Y), filledIn)
		}
	}
	return ""
}
