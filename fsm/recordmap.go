package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"

	"github.com/tidwall/btree"
)

// recordMap finds request records by Record.Key. Each write searches among a million of them, so
// speed matters. The tree is sorted by a hash of the key, because its nodes contain the hashes,
// while comparing keys would fetch each one from memory. A record whose hash is taken gets the
// next free number.
//
// Clients choose the keys. The hash is a cryptographic one, so that nobody can find many keys
// that collide.
type recordMap struct {
	tree *btree.Map[uint64, *Record]
	hash func(key string) uint64
}

func newRecordMap(hash func(string) uint64) recordMap {
	return recordMap{tree: new(btree.Map[uint64, *Record]), hash: hash}
}

func hashRecordKey(key string) uint64 {
	var buffer [128]byte // most keys fit, which saves an allocation
	sum := sha256.Sum256(append(buffer[:0], key...))
	return binary.BigEndian.Uint64(sum[:])
}

func (m recordMap) copy() recordMap { return recordMap{tree: m.tree.Copy(), hash: m.hash} }

func (m recordMap) len() int { return m.tree.Len() }

func (m recordMap) get(key string) *Record {
	for at := m.hash(key); ; at++ {
		r, found := m.tree.Get(at)
		if !found || r.Key == key {
			return r
		}
	}
}

// set adds r. Like remove, it changes the tree first and checks for a collision afterwards,
// because usually there is none and one search is enough.
func (m recordMap) set(r *Record) { m.setAt(m.hash(r.Key), r) }

// setAt is set for a record whose hash is known.
func (m recordMap) setAt(at uint64, r *Record) {
	for ; ; at++ {
		other, found := m.tree.Set(at, r)
		if !found || other.Key == r.Key {
			return
		}
		m.tree.Set(at, other)
	}
}

// load adds n records. It is much faster than set, because it fills the tree in order. Hashes are
// spread evenly, so it sorts by their first bits into buckets that get only a few records each.
// It goes through records twice, and needs the same order both times.
func (m recordMap) load(records iter.Seq[*Record], n int) {
	type hashed struct {
		hash   uint64
		record *Record
	}
	width := bits.Len(uint(n / 8))
	hashes, next := make([]uint64, 0, n), make([]int32, 1<<width+1) // next is each bucket's next place
	for r := range records {
		hash := m.hash(r.Key)
		hashes = append(hashes, hash)
		next[hash>>(64-width)+1]++
	}
	for i := 1; i < len(next); i++ {
		next[i] += next[i-1]
	}
	all := make([]hashed, n)
	for r := range records {
		bucket := hashes[0] >> (64 - width)
		all[next[bucket]], hashes = hashed{hashes[0], r}, hashes[1:]
		next[bucket]++
	}
	start := int32(0)
	for _, end := range next {
		slices.SortFunc(all[start:end], func(x, y hashed) int { return cmp.Compare(x.hash, y.hash) })
		start = end
	}
	for _, one := range all {
		if other, taken := m.tree.Load(one.hash, one.record); taken {
			m.tree.Set(one.hash, other)
			m.setAt(one.hash, one.record)
		}
	}
}

// remove removes the record of key. It also moves up the records after it, because get stops
// searching at the first gap.
func (m recordMap) remove(key string) {
	at := m.hash(key)
	for {
		other, found := m.tree.Delete(at)
		if !found {
			return
		}
		if other.Key == key {
			break
		}
		m.tree.Set(at, other)
		at++
	}
	for {
		at++
		r, found := m.tree.Delete(at)
		if !found {
			return
		}
		m.set(r)
	}
}
