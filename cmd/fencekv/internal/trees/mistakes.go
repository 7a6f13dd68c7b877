package trees

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// mistakes are the reasons why files of configuration cannot be applied. Each is printed on one line
// as file:line: text, which editors and CI systems understand.
type mistakes []*tree.Error

func (m mistakes) Error() string {
	lines := []string{"the configuration has " + CountOf(len(m), "mistake"), "Correct " + cmp.Or(term.Mark(len(m) == 1, "it"), "them") + " and try again. Nothing was changed."}
	for _, e := range slices.SortedStableFunc(slices.Values(m), func(a, b *tree.Error) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	}) {
		lines = append(lines, term.Printable(e.Error()))
	}
	return strings.Join(lines, "\n")
}

// mistakesIn returns the mistakes in an error of tree.Parse. Other errors have none.
func mistakesIn(err error) (m mistakes) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			if e, ok := errors.AsType[*tree.Error](err); ok {
				m = append(m, e)
			}
		}
	}
	return m
}

// add adds a mistake in a value. PartLine is the line of the wrong part, or 0 for the whole value.
func (m *mistakes) add(v tree.Value, partLine int, format string, args ...any) {
	file, line := splitPosition(v.Position)
	*m = append(*m, &tree.Error{File: file, Line: cmp.Or(partLine, line, 1), Text: fmt.Sprintf(format, args...)})
}

// CountOf returns "1 key" or "2 keys".
func CountOf(n int, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, term.Mark(n != 1, "s"))
}
