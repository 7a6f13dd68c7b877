package trees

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

// locateRefusals turns the refusals of a transaction into mistakes in the files.
func (p *Plan) locateRefusals(path string, changes []tree.Change, refusals []client.Problem, lines partLines) (found mistakes) {
	for _, r := range refusals {
		switch {
		case r.Code == wire.CodeRevisionMismatch || r.Code == wire.CodeKeyNotFound:
		// Somebody has just changed the key. That is no mistake in the file.
		case len(r.Violations) > 0 && r.Violations[0].Key != "":
			note := term.Mark(len(changes) < len(p.Changes), " (each part must leave the tree valid)")
			for _, v := range r.Violations {
				near, isOwn := p.findNear(path, v.Key)
				found.add(near, lines.find(near, term.Mark(isOwn, v.At)), "%s%s %s%s", v.Key, v.At, v.Message, note)
			}
		case r.FailedOp == nil || changes[*r.FailedOp].Kind == tree.Delete:
			found = append(found, &tree.Error{File: path, Text: r.Detail})
		case len(r.Violations) == 0:
			found.add(changes[*r.FailedOp].Want, 0, "%s", r.Detail)
		default:
			for _, v := range r.Violations {
				want := changes[*r.FailedOp].Want
				found.add(want, lines.find(want, v.At), "%s%s %s", r.Key, v.At, v.Message)
			}
		}
	}
	return found
}

// findNear returns the value that the files have for key. If they have none, it returns the first one in
// the nearest folder, because that is where the key belongs.
func (p *Plan) findNear(path, key string) (near tree.Value, isOwn bool) {
	name, inside := strings.CutPrefix(key, p.Have.Prefix)
	if v, has := p.Want.Tree[name]; has && inside {
		return v, true
	}
	for folder := name + "/"; inside && near.Position == "" && folder != ""; {
		for other, v := range p.Want.Tree {
			if strings.HasPrefix(other, folder) && (near.Position == "" || comesBefore(v, near)) {
				near = v
			}
		}
		folder = folder[:strings.LastIndexByte(folder[:len(folder)-1], '/')+1]
	}
	near.Position = cmp.Or(near.Position, path)
	return near, false
}

func comesBefore(a, b tree.Value) bool {
	fileA, lineA := splitPosition(a.Position)
	fileB, lineB := splitPosition(b.Position)
	return cmp.Or(cmp.Compare(fileA, fileB), cmp.Compare(lineA, lineB)) < 0
}

// CountOf returns "1 key" or "2 keys".
func CountOf(n int, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, term.Mark(n != 1, "s"))
}
