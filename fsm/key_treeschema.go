package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm/codec"
)

// From Level2 on, the key _schema/P/@tree holds the schema of the document that the keys under P/
// form. A segment * in P matches any name. The state machine can't read such a schema either. A node
// checks the trees as a write would leave them, and notes in Request.TreeSum what it saw. The write
// is refused if the trees or their schemas have changed since.

// TreeSchemaName is the last segment of the key of a tree schema.
const TreeSchemaName = "@tree"

// TreePattern returns the pattern of the prefixes that a tree schema with this key is for, such as
// app/*/. It reports whether key names a tree schema.
func TreePattern(key string) (pattern string, ok bool) {
	path, ok := strings.CutPrefix(key, SchemaPrefix)
	if !ok || !strings.HasSuffix(path, "/"+TreeSchemaName) || path[0] == '_' {
		return "", false
	}
	return strings.TrimSuffix(path, TreeSchemaName), true
}

// SchemaTree is a tree and one of its schemas.
type SchemaTree struct {
	Prefix string
	Schema string // the key
}

// TreesOf returns the trees with a schema that key is in.
func (s *State) TreesOf(key string) []SchemaTree { return s.schemas.trees.appendOf(nil, s.level, key) }

// TreeEntries yields the entries of the keys that exist under prefix, in order of key.
func (s *State) TreeEntries(prefix string) iter.Seq[*Entry] {
	return s.entries.withPrefix(prefix, "", toKeep)
}

// TreesToCheck returns the trees that must be checked before op is applied, in order: those in which
// it changes a key, and those whose schema it writes.
func (s *State) TreesToCheck(op Op) (trees []SchemaTree) {
	if s.level < Level2 {
		return nil
	}
	for key := range Writes(op) {
		trees = s.schemas.trees.appendOf(trees, s.level, key)
	}
	for schema, put := range Writes(op) {
		pattern, ok := TreePattern(schema)
		if !ok {
			continue
		}
		trees = slices.DeleteFunc(trees, func(t SchemaTree) bool { return t.Schema == schema })
		if put == nil {
			continue
		}
		for _, prefix := range s.appendFolders(nil, "", pattern) {
			trees = append(trees, SchemaTree{prefix, schema})
		}
		for key := range Writes(op) {
			if prefix, ok := matchTree(pattern, key); ok {
				trees = append(trees, SchemaTree{prefix, schema})
			}
		}
	}
	slices.SortFunc(trees, func(a, b SchemaTree) int {
		return cmp.Or(cmp.Compare(a.Prefix, b.Prefix), cmp.Compare(a.Schema, b.Schema))
	})
	return slices.Compact(trees)
}

// appendFolders appends the prefixes that have keys, and consist of parent and a match of pattern.
func (s *State) appendFolders(to []string, parent, pattern string) []string {
	name, rest, more := strings.Cut(pattern, "/")
	switch {
	case !more && s.entries.hasPrefix(parent):
		return append(to, parent)
	case !more:
		return to
	case name != "*":
		return s.appendFolders(to, parent+name+"/", rest)
	}
	for key, found := s.entries.first(parent, ""); found; {
		name, _, isFolder := strings.Cut(key[len(parent):], "/")
		if !isFolder {
			key, found = s.entries.first(parent, key+"\x00")
			continue
		}
		if folder := parent + name + "/"; folder[0] != '_' {
			to = s.appendFolders(to, folder, rest)
		}
		key, found = s.entries.first(parent, parent+name+"0") // the character after the slash
	}
	return to
}

// TreeSum identifies the contents of trees and of their schemas. It is 0 only for no trees.
//
// The number of keys and their newest revision are enough. If a key that exists was written later, it
// has a newer revision. Otherwise keys were at most deleted, and then there are fewer.
func (s *State) TreeSum(trees []SchemaTree) uint64 {
	if len(trees) == 0 {
		return 0
	}
	e := codec.Encoder{Bytes: make([]byte, 0, 128)}
	e.Uint(s.epoch)
	if s.level >= Level4 { // a put that was compared below it would now get another type, see Stored
		e.Uint(Level4)
	}
	for _, t := range trees {
		var schema uint64
		if entry, exists := s.entries.Get(t.Schema); exists {
			schema = entry.Now.Revision
		}
		totals := s.TreeTotals(t.Prefix)
		e.String(t.Prefix)
		e.String(t.Schema)
		e.Uint(schema)
		e.Uint(uint64(totals.Keys))
		e.Uint(totals.Newest)
	}
	sum := sha256.Sum256(e.Bytes)
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// checkTrees refuses a write that was not checked against its trees as they are now. Like that of
// checkSchema, the refusal is not recorded.
func (b *Batch) checkTrees(op Op) *Decision {
	trees := b.s.TreesToCheck(op)
	if sum := b.cmd.Request.TreeSum; len(trees) == 0 || sum != 0 && sum == b.s.TreeSum(trees) {
		return nil
	}
	return b.refuseSchema(trees[0].Prefix)
}

// treeIndex holds the keys of the tree schemas, by the part of their pattern before the first *. Its
// slices never change.
type treeIndex struct{ byStart sortedMap[string, []string] }

// update notes the newest entry of a key.
func (x treeIndex) update(e *Entry) {
	pattern, ok := TreePattern(e.Key)
	if !ok {
		return
	}
	start := pattern
	if star := strings.Index("/"+pattern, "/*/"); star >= 0 {
		start = pattern[:star]
	}
	keys, _ := x.byStart.Get(start)
	keys = slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key == e.Key })
	if !e.Now.Deleted {
		keys = append(keys, e.Key)
		slices.Sort(keys)
	}
	if len(keys) == 0 {
		x.byStart.Delete(start)
	} else {
		x.byStart.Set(start, keys)
	}
}

// appendOf appends the trees that key is in, in a store of that level.
func (x treeIndex) appendOf(to []SchemaTree, level uint64, key string) []SchemaTree {
	if level < Level2 || x.byStart.Len() == 0 {
		return to
	}
	for end := range len(key) {
		if end > 0 && key[end-1] != '/' {
			continue
		}
		schemas, _ := x.byStart.Get(key[:end])
		for _, schema := range schemas {
			pattern, _ := TreePattern(schema)
			if prefix, ok := matchTree(pattern, key); ok {
				to = append(to, SchemaTree{prefix, schema})
			}
		}
	}
	return to
}

// matchTree returns the prefix of key that matches pattern. Keys that begin with an underscore are in
// no tree.
func matchTree(pattern, key string) (prefix string, ok bool) {
	rest := key
	for pattern != "" {
		var want, name string
		want, pattern, _ = strings.Cut(pattern, "/")
		if name, rest, ok = strings.Cut(rest, "/"); !ok || want != "*" && want != name {
			return "", false
		}
	}
	return key[:len(key)-len(rest)], key[0] != '_'
}
