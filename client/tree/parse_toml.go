package tree

import (
	"errors"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// parseTOML reads text twice. The decoder finds all mistakes and builds the lists. The parser below it
// knows the lines, and how a number was written.
func (p *parser) parseTOML(text []byte) {
	w := &tomlWalk{parser: p}
	if err := toml.Unmarshal(text, &w.decoded); err != nil {
		line := 0
		if located, ok := errors.AsType[*toml.DecodeError](err); ok {
			line, _ = located.Position()
		}
		p.fail(line, "%s", strings.TrimPrefix(err.Error(), "toml: "))
		return
	}
	for i, c := range text {
		if c == '\n' {
			w.lineEnds = append(w.lineEnds, i)
		}
	}
	var expressions unstable.Parser
	expressions.Reset(text)
	var table []string
	lists := map[string]bool{} // the keys of the lists of tables that were added
	for expressions.NextExpression() {
		n := expressions.Expression()
		if n.Kind == unstable.KeyValue {
			w.addPair(table, n)
			continue
		}
		var line int
		table, line = w.names(nil, n)
		if _, inList := w.lookup(table); n.Kind == unstable.ArrayTable && !inList && !lists[pathOf(table)] {
			lists[pathOf(table)] = true
			w.addList(line, table)
		}
	}
}

// tomlWalk adds the keys of a valid TOML file.
type tomlWalk struct {
	*parser
	decoded  map[string]any
	lineEnds []int // offsets
}

// names returns the names of table, followed by those in the dotted key of n, and the line of n.
func (w *tomlWalk) names(table []string, n *unstable.Node) (names []string, line int) {
	names = slices.Clone(table)
	for key := n.Key(); key.Next(); {
		before, _ := slices.BinarySearch(w.lineEnds, int(key.Node().Raw.Offset))
		name := string(key.Node().Data)
		names, line = append(names, name), before+1
		if _, inList := w.lookup(names); inList {
			continue // part of a JSON value, which can have any name
		}
		if name == "" {
			w.fail(line, "a name is empty")
		} else if isValueField(name) && (!key.IsLast() || n.Kind == unstable.Table) {
			w.fail(line, "%s must be text", name)
		}
	}
	return names, line
}

// lookup returns the decoded value with these names, or reports that it is inside a list of tables.
func (w *tomlWalk) lookup(names []string) (value any, inList bool) {
	value = w.decoded
	for _, name := range names {
		table, ok := value.(map[string]any)
		if !ok {
			return nil, true
		}
		value = table[name]
	}
	return value, false
}

func (w *tomlWalk) addPair(table []string, pair *unstable.Node) {
	names, line := w.names(table, pair)
	if _, inList := w.lookup(names); inList {
		return
	}
	last := len(names) - 1
	switch value := pair.Value(); {
	case value.Kind == unstable.InlineTable && !isValueField(names[last]):
		for inner := value.Children(); inner.Next(); {
			w.addPair(names, inner.Node())
		}
	case value.Kind == unstable.InlineTable || value.Kind == unstable.Array:
		w.addList(line, names)
	default:
		w.addScalar(line, pathOf(names[:last]), names[last], string(value.Data))
	}
}

func (w *tomlWalk) addList(line int, names []string) {
	list, _ := w.lookup(names)
	last := len(names) - 1
	w.addJSON(line, pathOf(names[:last]), names[last], list)
}

func pathOf(names []string) (path string) {
	for _, name := range names {
		path = joinKey(path, name)
	}
	return path
}
