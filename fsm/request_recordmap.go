package fsm

import (
	"hash/maphash"
	"slices"
)

// recordMap finds request records by Record.Key. Each write searches among a million of them, adds
// one and drops one, so speed matters. It is a hash table with 32,768 buckets, which are the leaves
// of a tree with three levels. A copy shares the tree, and copies the path to a bucket before it
// changes that. Buckets have no pointers, so the garbage collector does not look into them.
type recordMap struct {
	root     *branch[*branch[*branch[bucket]]]
	ownsRoot bool
	hash     func(key string) uint64
}

const fanOut = 32

type branch[Child any] struct {
	owned    uint32 // a bit for each child that no earlier copy of the map uses
	children [fanOut]Child
}

// bucket has its records in order of age, the oldest first.
type bucket []recordRef

// recordRef refers to a record in a recordQueue.
type recordRef struct {
	hash   uint32 // the upper half; the lower one chooses the bucket
	number uint32 // the lower half, which is enough because a queue is much shorter than that
}

// recordSeed is secret, because clients choose the keys and must not be able to fill one bucket. It
// differs between replicas. That changes no decision, because a search compares the whole key.
var recordSeed = maphash.MakeSeed()

func hashRecordKey(key string) uint64 { return maphash.String(recordSeed, key) }

// copy returns a map that may be changed. m must not be changed afterwards.
func (m *recordMap) copy() recordMap { return recordMap{root: m.root, hash: m.hash} }

// get returns the record of key, or nil.
func (m *recordMap) get(key string, records *recordQueue) *Record {
	hash := m.hash(key)
	top, middle, low := bucketPath(hash)
	return m.root.child(top).child(middle).child(low).find(uint32(hash>>32), key, records)
}

func (b bucket) find(hash uint32, key string, records *recordQueue) *Record {
	for _, ref := range b {
		if ref.hash == hash && ref.in(records).Key == key {
			return ref.in(records)
		}
	}
	return nil
}

func (r recordRef) in(records *recordQueue) *Record {
	return records.at(records.oldest + uint64(r.number-uint32(records.oldest)))
}

// load fills an empty map, and reports whether all keys differ. Each step has its own loop, because
// the processor can then wait for several places in memory at once.
func (m *recordMap) load(records *recordQueue) bool {
	hashes := make([]uint64, 0, records.len())
	for r := range records.all() {
		hashes = append(hashes, m.hash(r.Key))
	}
	var used []*bucket
	for i, hash := range hashes {
		b := m.ownBucket(hash)
		if len(*b) == 0 {
			*b, used = slices.Grow(*b, len(hashes)/(fanOut*fanOut*fanOut)*3/2), append(used, b)
		}
		*b = append(*b, recordRef{uint32(hash >> 32), uint32(records.oldest) + uint32(i)})
	}
	return !slices.ContainsFunc(used, func(b *bucket) bool { return b.hasKeyTwice(records) })
}

func (b bucket) hasKeyTwice(records *recordQueue) bool {
	const bits = 1 << 14
	var seen [bits / 64]uint64 // by hash; saves most searches
	for i, ref := range b {
		word, bit := &seen[ref.hash%bits/64], uint64(1)<<(ref.hash%64)
		if *word&bit != 0 && b[:i].find(ref.hash, ref.in(records).Key, records) != nil {
			return true
		}
		*word |= bit
	}
	return false
}

// add adds the record with a number. Its key must not be in the map.
func (m *recordMap) add(key string, number uint64) {
	hash := m.hash(key)
	b := m.ownBucket(hash)
	if len(*b) == cap(*b) {
		*b = cloneBucket(*b) // append would double it
	}
	*b = append(*b, recordRef{uint32(hash >> 32), uint32(number)})
}

// removeOldest removes the oldest record of all, which has this key.
func (m *recordMap) removeOldest(key string) {
	b := m.ownBucket(m.hash(key))
	if *b = (*b)[1:]; len(*b) == 0 {
		*b = nil
	}
}

// ownBucket returns the bucket of a hash, ready to be changed.
func (m *recordMap) ownBucket(hash uint64) *bucket {
	if !m.ownsRoot {
		m.root, m.ownsRoot = cloneBranch(m.root), true
	}
	top, middle, low := bucketPath(hash)
	second := *m.root.ownChild(top, cloneBranch)
	third := *second.ownChild(middle, cloneBranch)
	return third.ownChild(low, cloneBucket)
}

func bucketPath(hash uint64) (top, middle, low uint64) {
	return hash / fanOut / fanOut % fanOut, hash / fanOut % fanOut, hash % fanOut
}

func (b *branch[Child]) child(i uint64) (child Child) {
	if b != nil {
		child = b.children[i]
	}
	return child
}

func (b *branch[Child]) ownChild(i uint64, clone func(Child) Child) *Child {
	if b.owned&(1<<i) == 0 {
		b.owned |= 1 << i
		b.children[i] = clone(b.children[i])
	}
	return &b.children[i]
}

func cloneBranch[Child any](b *branch[Child]) *branch[Child] {
	if b == nil {
		return new(branch[Child])
	}
	return &branch[Child]{children: b.children}
}

// cloneBucket leaves some space for new records.
func cloneBucket(b bucket) bucket { return append(make(bucket, 0, len(b)+len(b)/2+1), b...) }
