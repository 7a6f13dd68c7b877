package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// recordQueue holds the request records, oldest first. It keeps them in blocks, so that the
// garbage collector has to look at one object per block and not at a million records. That works
// because records are added and dropped in order.
type recordQueue struct {
	blocks sortedMap[uint64, *recordBlock] // by number / len(records)
	oldest uint64                          // number of the oldest record
	next   uint64                          // number the next record will get
	shifts shortrecord.Shifts
}

// recordBlock is shared by successive states. Each state uses only the records between its oldest
// and its next one. If two states continue from the same one, the first to append keeps the block,
// and the second notices by used that it needs a copy.
type recordBlock struct {
	records [255]Record // with 256, the allocator would round a block up by 4 KiB
	used    uint64
}

const blockLen = uint64(len(recordBlock{}.records))

func newRecordQueue() recordQueue {
	return recordQueue{blocks: newSortedMap[uint64, *recordBlock]()}
}

func (q recordQueue) copy() recordQueue {
	q.blocks = q.blocks.Copy()
	return q
}

// shifted returns the records after a restore. It only reads q, and shares all blocks that are full.
func (q recordQueue) shifted(by shortrecord.Shift) recordQueue {
	q.blocks = cloneMap(q.blocks)
	if q.len() > 0 {
		q.shifts = q.shifts.With(by, q.next)
	}
	if last, found := q.blocks.Get(q.next / blockLen); found {
		own := &recordBlock{used: q.next % blockLen}
		copy(own.records[:own.used], last.records[:])
		q.blocks.Set(q.next/blockLen, own)
	}
	return q
}

func (q recordQueue) len() int { return int(q.next - q.oldest) }

// at returns the record with a number, which must be in the queue.
func (q recordQueue) at(number uint64) *Record {
	block, _ := q.blocks.Get(number / blockLen)
	return q.in(block, number)
}

// in is at for a caller that has the block.
func (q recordQueue) in(block *recordBlock, number uint64) *Record {
	stored := &block.records[number%blockLen]
	if !q.shifts.Concern(number) {
		return stored
	}
	r := *stored
	r.Revision, r.AtMs = q.shifts.Apply(number, r.Revision, r.AtMs)
	return &r
}

// first returns the oldest record, or nil.
func (q recordQueue) first() *Record {
	if q.oldest == q.next {
		return nil
	}
	return q.at(q.oldest)
}

// push adds r.
func (q *recordQueue) push(r Record) {
	slot := q.next % blockLen
	block, _ := q.blocks.Get(q.next / blockLen)
	if block == nil || block.used != slot {
		fresh := new(recordBlock)
		if block != nil {
			copy(fresh.records[:slot], block.records[:slot])
		}
		q.blocks.Set(q.next/blockLen, fresh)
		block = fresh
	}
	block.records[slot] = r
	block.used = slot + 1
	q.next++
}

// pop drops the oldest record. There must be one.
func (q *recordQueue) pop() {
	q.oldest++
	if q.oldest%blockLen == 0 {
		q.blocks.Delete(q.oldest/blockLen - 1)
	}
	if !q.shifts.Concern(q.oldest) {
		q.shifts = nil
	}
}

func (q recordQueue) all() iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		var block *recordBlock
		for number := q.oldest; number < q.next; number++ {
			if block == nil || number%blockLen == 0 {
				block, _ = q.blocks.Get(number / blockLen)
			}
			if !yield(q.in(block, number)) {
				return
			}
		}
	}
}
