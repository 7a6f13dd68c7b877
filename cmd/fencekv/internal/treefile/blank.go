package treefile

import (
	"bytes"
	"slices"
	"unicode"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// BlankProblem describes a file of Tree.Blank.
const BlankProblem = "has only white space. Restore it, or write a comment into it if it is meant to be empty"

// isBlank reports whether a file has only white space, in any encoding.
func isBlank(data []byte) bool {
	text, err := textfile.Decode("", data)
	return err == nil && !bytes.ContainsFunc(text, func(r rune) bool { return !unicode.IsSpace(r) && !textfile.IsInvisible(r) })
}

// checkBlank turns the blank files into mistakes, if the rules of version 2 apply.
func (t *Tree) checkBlank() {
	t.Blank = slices.DeleteFunc(t.Blank, func(file string) bool {
		return slices.ContainsFunc(t.Mistakes, func(m *tree.Error) bool { return m.File == file })
	})
	if !t.Strict {
		return
	}
	for _, file := range t.Blank {
		t.Mistakes = append(t.Mistakes, &tree.Error{File: file, Line: 1, Text: BlankProblem})
	}
	t.Blank = nil
}
