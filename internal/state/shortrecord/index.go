package shortrecord

import (
	"hash/maphash"
	"iter"
	"math/bits"
	"slices"
	"sync/atomic"
)

// index says in which blocks a hash may be. Each write searches it, and nearly always finds nothing.
//
// It is a few hash tables, the oldest first. A table only gains entries, and is dropped with its last record. So
// all copies of a queue can share it: an entry that belongs to another copy only costs the search of a block.
type index []*table

// table uses linear probing. A slot is 0, or has some bits of a code above the position of a block.
type table struct {
	slots     []atomic.Uint32
	blockMask uint32
	from      uint64 // number of its first record
	free      int64  // how many more it takes; owned by the goroutine that changes queues
}

// quickToIndex is how many records take only a few milliseconds to index again. Fewer need only one table.
const quickToIndex = 1 << 15

// codeSeed differs between processes, so that nobody can choose IDs that crowd one part of a table.
var codeSeed = maphash.MakeSeed()

func codeOf(hash Hash) uint64 { return maphash.Comparable(codeSeed, hash) }

func newTable(from uint64, records int64) *table {
	blockBits := bits.Len64(uint64(records)/blockLen + 2)
	return &table{slots: make([]atomic.Uint32, records*4/3+1), blockMask: 1<<blockBits - 1, from: from, free: records}
}

// add adds the record with a code and a number. It reports whether the table may have had the code before.
func (t *table) add(code, number uint64) (again bool) {
	i := t.home(code)
	for slot := t.slots[i].Load(); slot != 0; slot = t.slots[i].Load() {
		again = again || (slot^uint32(code))&^t.blockMask == 0
		i = t.after(i)
	}
	t.slots[i].Store(uint32(code)&^t.blockMask | uint32(number/blockLen-t.from/blockLen+1))
	t.free--
	return again
}

// candidates yields the first number of each block that may have a code.
func (t *table) candidates(code uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for i := t.home(code); ; i = t.after(i) {
			slot := t.slots[i].Load()
			if slot == 0 {
				return
			}
			matches := (slot^uint32(code))&^t.blockMask == 0
			if matches && !yield((t.from/blockLen+uint64(slot&t.blockMask)-1)*blockLen) {
				return
			}
		}
	}
}

func (t *table) home(code uint64) int {
	i, _ := bits.Mul64(code, uint64(len(t.slots)))
	return int(i)
}

func (t *table) after(i int) int {
	if i+1 == len(t.slots) {
		return 0
	}
	return i + 1
}

func (x index) newest() *table { return x[len(x)-1] }

// Reindex replaces the index by one table, and reports whether all hashes differ. If not, the queue is unusable.
func (q *Queue) Reindex() bool {
	t := newTable(q.oldest, q.Len()+min(q.Len(), quickToIndex)+blockLen)
	coder, buffer := Coder{Bare: q.Bare}, make([]Hash, 0, blockLen)
	for first := q.oldest; first < q.next; first += blockLen - first%blockLen {
		hashes := coder.appendHashes(buffer, q.blockOf(first).run)
		if !q.indexBlock(t, first, hashes[first%blockLen:]) {
			return false
		}
	}
	q.index = index{t}
	return true
}

// indexBlock adds the hashes of the records from a number on to t, and reports whether all are new. Each step has
// its own loop, because the processor can then wait for several slots at once (BenchmarkRestore in machine).
func (q *Queue) indexBlock(t *table, first uint64, hashes []Hash) bool {
	var codes [blockLen]uint64
	for i, hash := range hashes {
		codes[i] = codeOf(hash)
	}
	for _, code := range codes[:len(hashes)] {
		t.slots[t.home(code)].Load()
	}
	for i, hash := range hashes {
		number := first + uint64(i)
		again := t.add(codes[i], number)
		if !again {
			continue
		}
		for candidate := range t.candidates(codes[i]) {
			if _, twice := q.search(candidate, number, hash); twice {
				return false
			}
		}
	}
	return true
}

// makeRoomInIndex sees to it that the newest table takes another record. At a steady rate, there are three tables.
func (q *Queue) makeRoomInIndex() {
	switch {
	case len(q.index) > 0 && q.index.newest().free > 0:
	case q.Len() <= quickToIndex:
		q.Reindex()
	default:
		q.index = append(slices.Clip(q.index), newTable(q.next, q.Len()/2))
	}
}

// shrinkIndex frees a table whose records are gone, or a large one that is left from a burst.
func (q *Queue) shrinkIndex() {
	switch {
	case len(q.index) > 1 && q.index[1].from <= q.oldest:
		q.index = slices.Clone(q.index[1:])
	case q.Len() <= quickToIndex && len(q.index.newest().slots) > 8*quickToIndex:
		q.Reindex()
	}
}
