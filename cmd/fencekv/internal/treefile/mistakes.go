package treefile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Mistakes are the reasons why files of configuration cannot be applied. Each is printed on one line
// as file:line: text, which editors and CI systems understand.
type Mistakes []*tree.Error

func (m Mistakes) Error() string {
	lines := []string{"the configuration has " + term.CountOf(len(m), "mistake"), "Correct " + cmp.Or(term.Mark(len(m) == 1, "it"), "them") + " and try again. Nothing was changed."}
	for _, e := range slices.SortedStableFunc(slices.Values(m), func(a, b *tree.Error) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	}) {
		lines = append(lines, term.Printable(e.Error()))
	}
	return strings.Join(lines, "\n")
}

// mistakesIn returns the mistakes in an error of tree.Parse. Other errors have none.
func mistakesIn(err error) (m Mistakes) {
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
func (m *Mistakes) add(v tree.Value, partLine int, format string, args ...any) {
	file, line := SplitPosition(v.Position)
	*m = append(*m, &tree.Error{File: file, Line: cmp.Or(partLine, line, 1), Text: fmt.Sprintf(format, args...)})
}

// Locator finds the places in files that the store's refusals are about.
type Locator struct {
	path, prefix string
	want         tree.Tree
	lines        partLines
}

// Locator returns the Locator for w, which was read from path for a prefix.
func (w Tree) Locator(path, prefix string) *Locator {
	return &Locator{path, prefix, w.Tree, partLines{}}
}

// Locate turns the refusals of a transaction into mistakes in the files. isPart means that the plan has
// more changes than these.
func (l *Locator) Locate(changes []tree.Change, isPart bool, refusals []client.Problem) (found Mistakes) {
	for _, r := range refusals {
		switch {
		case r.Code == wire.CodeRevisionMismatch || r.Code == wire.CodeKeyNotFound:
		// Somebody has just changed the key. That is no mistake in the file.
		case len(r.Violations) > 0 && r.Violations[0].Key != "":
			note := term.Mark(isPart, " (each part must leave the tree valid)")
			for _, v := range r.Violations {
				near, isOwn := l.findNear(v.Key)
				found.add(near, l.lines.find(near, term.Mark(isOwn, v.At)), "%s%s %s%s", v.Key, v.At, v.Message, note)
			}
		case r.FailedOp == nil || changes[*r.FailedOp].Kind == tree.Delete:
			found = append(found, &tree.Error{File: l.path, Text: r.Detail})
		case len(r.Violations) == 0:
			found.add(changes[*r.FailedOp].Want, 0, "%s", r.Detail)
		default:
			for _, v := range r.Violations {
				want := changes[*r.FailedOp].Want
				found.add(want, l.lines.find(want, v.At), "%s%s %s", r.Key, v.At, v.Message)
			}
		}
	}
	return found
}

// findNear returns the value that the files have for key. If they have none, it returns the first one in
// the nearest folder, because that is where the key belongs.
func (l *Locator) findNear(key string) (near tree.Value, isOwn bool) {
	name, inside := strings.CutPrefix(key, l.prefix)
	if v, has := l.want[name]; has && inside {
		return v, true
	}
	for folder := name + "/"; inside && near.Position == "" && folder != ""; {
		for other, v := range l.want {
			if strings.HasPrefix(other, folder) && (near.Position == "" || comesBefore(v, near)) {
				near = v
			}
		}
		folder = folder[:strings.LastIndexByte(folder[:len(folder)-1], '/')+1]
	}
	near.Position = cmp.Or(near.Position, l.path)
	return near, false
}

func comesBefore(a, b tree.Value) bool {
	fileA, lineA := SplitPosition(a.Position)
	fileB, lineB := SplitPosition(b.Position)
	return cmp.Or(cmp.Compare(fileA, fileB), cmp.Compare(lineA, lineB)) < 0
}
