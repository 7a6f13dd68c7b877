package fsm

import (
	"cmp"
	"math/bits"
	"slices"
)

// revisionSet collects revisions, in words of 64 neighbors. Those of millions of request records are close
// together, so each takes a few bits.
type revisionSet struct {
	words  sortedMap[uint64, uint64] // their bits, by number
	newest revisionWord              // not in words yet
}

type revisionWord struct {
	number uint64 // revision / 64
	bits   uint64
	before uint64 // how many revisions the words before it have
}

func newRevisionSet() *revisionSet { return &revisionSet{words: newSortedMap[uint64, uint64]()} }

func (s *revisionSet) add(revision uint64) {
	if revision/64 != s.newest.number {
		s.flush()
		s.newest = revisionWord{number: revision / 64}
	}
	s.newest.bits |= 1 << (revision % 64)
}

func (s *revisionSet) flush() {
	known, _ := s.words.Get(s.newest.number)
	s.words.Set(s.newest.number, known|s.newest.bits)
}

// revisionRanks is a finished revisionSet.
type revisionRanks struct {
	words []revisionWord // in order
	count uint64
}

func (s *revisionSet) ranks() revisionRanks {
	s.flush()
	r := revisionRanks{words: make([]revisionWord, 0, s.words.Len())}
	for number, set := range walkMap(s.words).Scan {
		r.words = append(r.words, revisionWord{number, set, r.count})
		r.count += uint64(bits.OnesCount64(set))
	}
	return r
}

// countBelow returns how many of the revisions are below one.
func (r *revisionRanks) countBelow(revision uint64) uint64 {
	i, found := slices.BinarySearchFunc(r.words, revision/64, func(w revisionWord, number uint64) int {
		return cmp.Compare(w.number, number)
	})
	switch {
	case i == len(r.words):
		return r.count
	case !found:
		return r.words[i].before
	}
	return r.words[i].before + uint64(bits.OnesCount64(r.words[i].bits&(1<<(revision%64)-1)))
}
