package trees

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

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

var fileAndLine = regexp.MustCompile(`^(.+):([0-9]+)$`)

// add adds a mistake in a value. Pointer is a JSON pointer to the wrong part, or empty.
func (m *mistakes) add(v tree.Value, pointer, format string, args ...any) {
	file, line := v.Position, 0 // in a directory, the value is the whole file
	if found := fileAndLine.FindStringSubmatch(file); found != nil {
		file = found[1]
		line, _ = strconv.Atoi(found[2]) // they are digits
	}
	*m = append(*m, &tree.Error{File: file, Line: cmp.Or(lineOfPart(file, line, pointer), line, 1), Text: fmt.Sprintf(format, args...)})
}

// lineOfPart returns the line of a part of a value, or 0 if it is not known. The value is the list
// whose name is at nameLine, or the whole file if nameLine is 0.
func lineOfPart(file string, nameLine int, pointer string) int {
	if info, err := os.Stat(file); pointer == "" || err != nil || !info.Mode().IsRegular() {
		return 0 // a pipe cannot be read twice
	}
	var document yaml.Node // the parser also reads JSON
	if text, err := os.ReadFile(file); err != nil || yaml.Unmarshal(text, &document) != nil || len(document.Content) == 0 {
		return 0
	}
	node := document.Content[0]
	if nameLine > 0 {
		node = listAtLine(node, nameLine)
	}
	for _, name := range strings.Split(pointer, "/")[1:] {
		if node = childNode(node, strings.NewReplacer("~1", "/", "~0", "~").Replace(name)); node == nil {
			return 0
		}
	}
	return node.Line
}

func listAtLine(n *yaml.Node, line int) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if name.Line == line && value.Kind == yaml.SequenceNode {
			return value
		}
		if list := listAtLine(value, line); list != nil {
			return list
		}
	}
	return nil
}

func childNode(n *yaml.Node, name string) *yaml.Node {
	for i := 0; n != nil && i < len(n.Content); i++ {
		switch {
		case n.Kind == yaml.SequenceNode && strconv.Itoa(i) == name:
			return n.Content[i]
		case n.Kind == yaml.MappingNode && i%2 == 0 && n.Content[i].Value == name:
			return n.Content[i+1]
		}
	}
	return nil
}

// CountOf returns "1 key" or "2 keys".
func CountOf(n int, noun string) string {
	return fmt.Sprintf("%d %s%s", n, noun, term.Mark(n != 1, "s"))
}
