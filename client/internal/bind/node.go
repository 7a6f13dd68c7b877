package bind

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/internal/rawjson"
)

// node is a key of the document, with its value or its section.
type node struct {
	span
	name   string
	id     string // of the member that takes it, once its section is fitted
	source string // its path before any nesting, with a slash before each name

	value json.RawMessage
	keys  []*node // replace value, unless they are nil. Names may repeat

	yields  bool // it was a flat key, and its section already had the same one
	dropped bool // it is no part of the result
}

func (n *node) isSection() bool { return n.keys != nil || bytes.HasPrefix(n.value, []byte("{")) }

func (n *node) isNull() bool { return n.keys == nil && string(n.value) == "null" }

// open reads the keys of a section, and reports whether n is one.
func (n *node) open(layers Spans) bool {
	if n.keys != nil {
		return true
	}
	if !rawjson.IsObject(n.value) {
		return false
	}
	n.keys = make([]*node, 0, 16)
	for name, value := range rawjson.Members(n.value) {
		key := &node{name: string(name), value: value, span: span{n.last, n.last}}
		if n.isMixed() {
			key.source = n.source + "/" + key.name
			key.span = layers.of(key)
		}
		n.keys = append(n.keys, key)
	}
	// If a name repeats, its last value counts.
	slices.SortStableFunc(n.keys, byName)
	slices.Reverse(n.keys)
	n.keys = slices.CompactFunc(n.keys, func(a, b *node) bool { return a.name == b.name })
	slices.Reverse(n.keys)
	return true
}

func byName(a, b *node) int { return strings.Compare(a.name, b.name) }

func (n *node) appendJSON(to []byte) []byte {
	if n.keys == nil {
		return append(to, n.value...)
	}
	to = append(to, '{')
	for _, key := range n.keys {
		if !key.dropped {
			to = append(appendString(to, key.name), ':')
			to = append(key.appendJSON(to), ',')
		}
	}
	return append(bytes.TrimSuffix(to, []byte(",")), '}')
}

// span has the indexes of the first and the last layer that contribute to a node.
type span struct{ first, last int }

func (s span) isMixed() bool { return s.first != s.last }

func (s span) with(other span) span { return span{min(s.first, other.first), max(s.last, other.last)} }

func spanOf(nodes []*node) span {
	all := nodes[0].span
	for _, n := range nodes {
		all = all.with(n.span)
	}
	return all
}

// Spans are by node.source. That of a section has another slash at its end.
type Spans map[string]span

// SpansOf takes the index of each key's layer, by the key's path with slashes.
func SpansOf(layers map[string]int) Spans {
	all := make(Spans, len(layers))
	add := func(source string, s span) {
		if known, ok := all[source]; ok {
			s = s.with(known)
		}
		all[source] = s
	}
	for key, layer := range layers {
		source := "/" + key
		add(source, span{layer, layer})
		for i := range len(source) {
			if source[i] == '/' {
				add(source[:i+1], span{layer, layer})
			}
		}
	}
	return all
}

// of keeps the span of a key that no layer has, such as one that somebody has added to a cache.
func (all Spans) of(n *node) span {
	if n.isSection() {
		if s, ok := all[n.source+"/"]; ok {
			return s
		}
	}
	if s, ok := all[n.source]; ok {
		return s
	}
	return n.span
}
