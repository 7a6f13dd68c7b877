// Package treediff finds what a copy-on-write B-tree does not share with another version of itself. The work
// depends on the size of the difference, and not on that of the trees.
package treediff

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/tidwall/btree"
)

// Unshared returns the nodes under the root old that are not under the root newer. In each tree, all leaves must
// have the same depth. A zero N is an empty tree.
func Unshared[N comparable](old, newer N, children func(N) []N) (unshared []N) {
	below := func(level []N) (next []N) {
		for _, n := range level {
			next = append(next, children(n)...)
		}
		return next
	}
	ours, ourHeight := top(old, children)
	theirs, theirHeight := top(newer, children)
	for ; theirHeight > ourHeight; theirHeight-- {
		theirs = below(theirs)
	}
	for height := ourHeight; height > 0; height-- {
		if height == theirHeight {
			ours, theirs = without(ours, theirs), without(theirs, ours)
			theirs = below(theirs)
			theirHeight--
		}
		unshared = append(unshared, ours...)
		ours = below(ours)
	}
	return unshared
}

// top returns the highest level of a tree, and the number of levels.
func top[N comparable](root N, children func(N) []N) (level []N, height int) {
	var none N
	if root == none {
		return nil, 0
	}
	level = []N{root}
	for next := level; len(next) > 0; next = children(next[0]) {
		height++
	}
	return level, height
}

func without[N comparable](nodes, others []N) []N {
	isOther := make(map[N]bool, len(others))
	for _, n := range others {
		isOther[n] = true
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n N) bool { return isOther[n] })
}

// MapBytes returns the memory of the nodes that old does not share with newer, plus itemBytes of each item in
// them. It stops once that is above limit.
//
// Package btree does not show its nodes, so this reads them by reflection.
func MapBytes[K cmp.Ordered, V any](old, newer *btree.Map[K, V], limit int64, itemBytes func(K, V) int64) (bytes int64) {
	for _, pointer := range Unshared(rootOf(old), rootOf(newer), childrenOf) {
		if bytes > limit {
			break
		}
		node := reflect.ValueOf(pointer).Elem()
		items := node.FieldByName("items")
		bytes += int64(node.Type().Size()) + arrayBytes(items)
		if children := node.FieldByName("children"); !children.IsNil() {
			bytes += arrayBytes(children.Elem())
		}
		for i := range items.Len() {
			key := expose(items.Index(i).FieldByName("key").Addr()).(*K)
			value := expose(items.Index(i).FieldByName("value").Addr()).(*V)
			bytes += itemBytes(*key, *value)
		}
	}
	return bytes
}

func rootOf[K cmp.Ordered, V any](m *btree.Map[K, V]) any {
	return expose(reflect.ValueOf(m).Elem().FieldByName("root"))
}

func childrenOf(node any) (children []any) {
	list := reflect.ValueOf(node).Elem().FieldByName("children")
	if list.IsNil() {
		return nil
	}
	for i := range list.Elem().Len() {
		children = append(children, expose(list.Elem().Index(i)))
	}
	return children
}

// expose returns a pointer that comes from an unexported field, or nil.
func expose(pointer reflect.Value) any {
	if pointer.IsNil() {
		return nil
	}
	return reflect.NewAt(pointer.Type().Elem(), pointer.UnsafePointer()).Interface()
}

func arrayBytes(slice reflect.Value) int64 {
	return int64(slice.Cap()) * int64(slice.Type().Elem().Size())
}
