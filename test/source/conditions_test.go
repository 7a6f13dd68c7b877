package source

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// maxMixedLines may only fall.
const maxMixedLines = 489

// mixedLines returns the lines that have both && and ||, as file:line.
func mixedLines(f file) (lines []string) {
	first := map[string]token.Token{}
	ast.Inspect(f.syntax, func(node ast.Node) bool {
		e, isBinary := node.(*ast.BinaryExpr)
		if !isBinary || !slices.Contains([]token.Token{token.LAND, token.LOR}, e.Op) {
			return true
		}
		line := f.at(&ast.Ident{NamePos: e.OpPos})
		if op, isKnown := first[line]; !isKnown {
			first[line] = e.Op
		} else if op != e.Op {
			lines = append(lines, line)
		}
		return true
	})
	slices.Sort(lines)
	return slices.Compact(lines)
}

// If this fails, give a part of the new condition a name, on a line of its own.
func TestMixedConditionsDoNotSpread(t *testing.T) {
	count := 0
	for _, f := range readTree(t, "../..").files {
		if f.test() || strings.HasPrefix(f.path, "test/") {
			continue
		}
		count += len(mixedLines(f))
	}
	switch {
	case count > maxMixedLines:
		t.Errorf("%d lines of the product mix && and ||, and at most %d may", count, maxMixedLines)
	case count < maxMixedLines:
		t.Errorf("only %d lines of the product mix && and ||, so lower maxMixedLines to that", count)
	}
}

func TestMixedLinesAreFound(t *testing.T) {
	for condition, want := range map[string]int{
		"a && b || c":               1,
		"a && (b || c) && (d || e)": 1,
		"f(a && b, c || d)":         1,
		"a && b && c":               0,
		"f(a && b,\nc || d)":        0,
		`a && b == "||" // or ||`:   0,
	} {
		if got := mixedLines(parse(t, "a.go", "package a\nvar _ = "+condition)); len(got) != want {
			t.Errorf("%q has the mixed lines %q, want %d", condition, got, want)
		}
	}
}
