package source

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"strings"
)

// variable stands for a part of a string that is only known when the program runs.
const variable = "%s"

var (
	// printedCommand matches the words after "fencekv", up to the end of their clause.
	printedCommand = regexp.MustCompile(`\bfencekv((?: +(?:[^\s,.;:)` + "`" + `]|[,.:][^\s])+)+)`)
	textVerb       = regexp.MustCompile(`%(\[\d\])?[sqv]`)
	quotingCall    = regexp.MustCompile(`^shell\.Command$|\.Advise$`)
	plainWord      = regexp.MustCompile(`^[a-z][a-z'-]*$`)
)

// adviceRule keeps variables out of printed commands, unless package shell quotes them.
func adviceRule() rule {
	check := func(t tree) (found []string) {
		commands := commandNames(t)
		for _, f := range t.files {
			if f.test() || strings.HasPrefix(f.path, "test/") {
				continue
			}
			ast.Inspect(f.syntax, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok && quotingCall.MatchString(types.ExprString(call.Fun)) {
					return false
				}
				if field, ok := n.(*ast.KeyValueExpr); ok && fmt.Sprint(field.Key) == "Example" {
					return false
				}
				text := textOf(n)
				for _, command := range printedCommand.FindAllStringSubmatch(text, -1) {
					if hasVariable(strings.Fields(command[1]), commands) {
						found = append(found, fmt.Sprintf("%s: build %q with shell.Command", f.at(n), command[0]))
					}
				}
				return strings.ReplaceAll(text, variable, "") == ""
			})
		}
		return found
	}
	const get = "var _ = Command{Use: `get KEY`}\n"
	return rule{
		name: "advice", check: check,
		bad: map[string]string{
			"cmd/a.go verb": get + `var _ = fmt.Sprintf("Run: fencekv get %s", key)`,
			"cmd/a.go flag": get + `var _ = fmt.Sprintf("Run fencekv get KEY --output raw --addr %[1]q.", addr)`,
			"cmd/a.go sum":  get + `var _ = "See: fencekv get " + key`,
		},
		good: map[string]string{
			"cmd/a.go quoted":   get + `var _ = "Run: " + shell.Command("fencekv get %s", key)`,
			"cmd/a.go sentence": get + `var _ = fmt.Sprintf("fencekv get has read %s. Run fencekv get KEY, not %s", a, b)`,
		},
	}
}

// commandNames returns the first word of each field Use.
func commandNames(t tree) map[string]bool {
	names := map[string]bool{"postgres": true, "mysql": true} // those come from a table
	for _, f := range t.files {
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if field, ok := n.(*ast.KeyValueExpr); ok && fmt.Sprint(field.Key) == "Use" {
				name, _, _ := strings.Cut(textOf(field.Value), " ")
				names[name] = plainWord.MatchString(name)
			}
			return true
		})
	}
	return names
}

// hasVariable reports whether words begin with a command, and have a variable before the sentence continues.
func hasVariable(words []string, commands map[string]bool) bool {
	if !commands[words[0]] {
		return false
	}
	for i, word := range words[1:] {
		if textVerb.MatchString(word) {
			return true
		}
		if plainWord.MatchString(word) && !commands[word] && !strings.HasPrefix(words[i], "--") {
			return false
		}
	}
	return false
}

// textOf returns the text of a string or a sum of strings, and "" for other nodes.
func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // empty for a number
		return text
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return cmp.Or(textOf(n.X), variable) + cmp.Or(textOf(n.Y), variable)
		}
	}
	return ""
}
