package redact

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
)

// Limits for the memory of a program that follows busy keys for months.
const (
	maxValuesOfKey = 8
	maxGoneKeys    = 1_000
)

// Seen has the current and the earlier values of the keys that a program follows. The zero value is empty.
type Seen struct {
	keys  map[string]*seenKey
	round int // counts the calls of Add
}

type seenKey struct {
	values [][]byte // the newest first
	round  int      // in which it last existed
}

// Add notes one version of all keys. It does not copy the values, so they must not change.
func (s *Seen) Add(keys iter.Seq2[string, []byte]) {
	if s.keys == nil {
		s.keys = map[string]*seenKey{}
	}
	s.round++
	existing := 0
	for name, value := range keys {
		k := s.keys[name]
		if k == nil {
			k = &seenKey{}
			s.keys[name] = k
		}
		if existing, k.round = existing+1, s.round; len(k.values) == 0 || !bytes.Equal(k.values[0], value) {
			earlier := slices.DeleteFunc(k.values, func(v []byte) bool { return bytes.Equal(v, value) })
			k.values = append([][]byte{value}, earlier[:min(len(earlier), maxValuesOfKey-1)]...)
		}
	}
	// Forget many at once, so that sorting is rare.
	if gone := len(s.keys) - existing; gone > 2*maxGoneKeys {
		oldestFirst := slices.SortedFunc(maps.Keys(s.keys), func(a, b string) int { return cmp.Compare(s.keys[a].round, s.keys[b].round) })
		for _, name := range oldestFirst[:gone-maxGoneKeys] {
			delete(s.keys, name)
		}
	}
}

// Keys returns the names of the keys, in order.
func (s *Seen) Keys() []string { return slices.Sorted(maps.Keys(s.keys)) }

// Values yields all values of some of these keys.
func (s *Seen) Values(keys []string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, name := range keys {
			for _, value := range cmp.Or(s.keys[name], &seenKey{}).values {
				if !yield(name, value) {
					return
				}
			}
		}
	}
}
