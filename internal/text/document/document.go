// Package document has the one mapping from the keys of a tree to the document that they stand for. Tree
// schemas, exports, templates, the route of documents and the Go clients all use it.
//
//  1. Each slash of a key begins a level, unless the kind of the key says that it is part of a name. A key
//     without a kind follows the section that it is in, see Sections.
//  2. A null or an empty object only keeps the place of a section, and gives way to keys under it.
//  3. Any other value stays, and the keys under it keep their slash: "db" and "db/host".
//  4. Key.Value says what a value is.
package document

import (
	"bytes"
	"slices"
	"strings"
)

// Node is a section of a document, or a value.
type Node struct {
	Key    *Key             // nil for a section
	Fields map[string]*Node // nil for a value

	names []string // of Fields
}

// Arrange returns the top section of the document of keys, which may come in any order. It points into keys.
func Arrange(keys []Key) *Node {
	top := &Node{Fields: map[string]*Node{}}
	order := make([]*Key, len(keys))
	for i := range keys {
		order[i] = &keys[i]
	}
	slices.SortFunc(order, func(a, b *Key) int { return strings.Compare(a.Name, b.Name) }) // a value precedes the keys under it
	values, sections := make([]Node, len(order)), SectionsOf(keys)
	var names []string
	for i, k := range order {
		values[i].Key, names = k, sections.Adopt(*k).kind().appendNames(names[:0], k.Name)
		top.add(names, &values[i])
	}
	return top
}

func (n *Node) add(names []string, value *Node) {
	name := names[0]
	for _, next := range names[1:] {
		child := n.Fields[name]
		if child == nil || child.Key != nil && child.Key.KeepsPlace() {
			child = &Node{Fields: map[string]*Node{}}
			n.set(name, child)
		}
		if child.Key != nil {
			name += "/" + next
		} else {
			n, name = child, next
		}
	}
	n.set(name, value)
}

func (n *Node) set(name string, field *Node) {
	if n.Fields[name] = field; len(n.Fields) > len(n.names) {
		n.names = append(n.names, name)
	}
}

// KeepsPlace reports whether k gives way to keys under it. The text {} or null does too, unless it is known to
// be a string.
func (k Key) KeepsPlace() bool {
	text := string(bytes.Join(bytes.Fields(k.Data[:min(len(k.Data), 64)]), nil))
	return len(k.Data) <= 64 && (text == "{}" || text == "null") && (k.Type() == JSON || k.kind().Type == Unknown)
}

// Above returns the paths of the sections that k is in.
func (k Key) Above() (paths []string) {
	names, end := k.kind().Names(k.Name), -1
	for _, name := range names[:len(names)-1] {
		end += len("/") + len(name)
		paths = append(paths, k.Name[:end])
	}
	return paths
}

// GiveWay deletes the values of earlier where later has a section, and its sections where later has a value.
func GiveWay(earlier map[string]Key, later []Key) {
	if len(earlier) == 0 {
		return
	}
	values := map[string]bool{}
	for _, k := range later {
		values[k.Name] = !k.KeepsPlace()
		for _, path := range k.Above() {
			delete(earlier, path)
		}
	}
	for name, k := range earlier {
		if slices.ContainsFunc(k.Above(), func(path string) bool { return values[path] }) {
			delete(earlier, name)
		}
	}
}
