package shortrecord

import (
	"iter"
	"slices"
)

// Queue holds records, the oldest first. The zero value is empty.
//
// An assignment copies a queue in constant time, and neither copy sees the changes of the other. They share
// memory, which is only appended to. So any goroutine may read its copy, but only one at a time may change one.
type Queue struct {
	Bare bool // see Coder; it must be set before the first record

	oldest, next uint64 // records are numbered in the order in which they came

	full    []block // from the one that has the oldest record
	dropped int     // how many earlier blocks the array of full still keeps in memory
	open    block   // follows full
	coder   Coder   // of open

	// claimed is next of the copy that may append to full and open in place. Any other needs its own arrays.
	claimed *uint64

	front  cursor // at the oldest record
	index  index
	shifts Shifts
}

// block is a run of up to blockLen records.
type block struct {
	run      []byte
	newestMs int64
}

const blockLen = 64

// cursor reads the records of a block.
type cursor struct {
	record Record
	end    int // of record in the run
	coder  Coder
}

// advance reads the record with a number. c must be at the one before, unless it is the first of its block.
func (q *Queue) advance(c *cursor, number uint64) {
	if number%blockLen == 0 {
		*c = cursor{coder: Coder{Bare: q.Bare}}
	}
	length, _ := c.coder.Next(q.blockOf(number).run[c.end:], &c.record) // Load has written it
	c.end += length
	if q.shifts.Concern(number) {
		c.record.Revision, c.record.AtMs = q.shifts.Apply(number, c.record.Revision, c.record.AtMs)
	}
}

// Len returns the number of records.
func (q *Queue) Len() int64 { return int64(q.next - q.oldest) }

// Oldest returns the oldest record, or nil. It is valid until q changes.
func (q *Queue) Oldest() *Record {
	if q.Len() == 0 {
		return nil
	}
	return &q.front.record
}

// Push adds r. Its hash must not be in the queue.
func (q *Queue) Push(r *Record) {
	q.makeRoomInIndex()
	q.index.newest().add(codeOf(r.Hash), q.next)
	q.Load(r)
}

// Load is a quicker Push, to fill a new queue. Call Reindex after the last record.
func (q *Queue) Load(r *Record) {
	if q.claimed == nil || *q.claimed != q.next {
		q.full, q.open.run, q.claimed = slices.Clip(q.full), slices.Clip(q.open.run), new(uint64)
	}
	if q.open.run == nil {
		q.openBlock()
	}
	q.open = block{q.coder.Append(q.open.run, r), r.AtMs}
	q.next++
	*q.claimed = q.next
	if q.Len() == 1 {
		q.advance(&q.front, q.oldest)
	}
	if q.next%blockLen == 0 {
		q.full = append(q.full, q.open)
		q.open = block{}
	}
}

func (q *Queue) openBlock() {
	const shareOfIndex = 8
	size := Size
	if q.Bare {
		size = BareSize
	}
	q.open.run = make([]byte, 0, (size-shareOfIndex)*blockLen)
	q.coder = Coder{Bare: q.Bare}
}

// Pop drops the oldest record. There must be one.
func (q *Queue) Pop() {
	q.oldest++
	if q.Len() == 0 {
		*q = Queue{Bare: q.Bare}
		return
	}
	if q.oldest%blockLen == 0 {
		q.dropBlock()
		q.shrinkIndex()
	}
	if !q.shifts.Concern(q.oldest) {
		q.shifts = nil
	}
	q.advance(&q.front, q.oldest)
}

func (q *Queue) dropBlock() {
	q.full = q.full[1:]
	q.dropped++
	if q.dropped > len(q.full)/32 {
		q.full = append(make([]block, 0, len(q.full)+len(q.full)/16), q.full...)
		q.dropped = 0
	}
}

// Find returns the record with a hash, and whether there is one.
func (q *Queue) Find(hash Hash) (Record, bool) {
	code := codeOf(hash)
	for _, t := range q.index {
		for first := range t.candidates(code) {
			if r, found := q.search(first, q.next, hash); found {
				return r, true
			}
		}
	}
	return Record{}, false
}

// search looks for a hash in the block that begins with the number first, among the records before end.
func (q *Queue) search(first, end uint64, hash Hash) (Record, bool) {
	for _, r := range q.between(first, min(first+blockLen, end)) {
		if r.Hash == hash {
			return *r, true
		}
	}
	return Record{}, false
}

// All yields the records, the oldest first. Each is valid until the next one.
func (q *Queue) All() iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		for _, r := range q.between(q.oldest, q.next) {
			if !yield(r) {
				return
			}
		}
	}
}

// between yields the records with numbers from first and before end, as far as they were not dropped.
func (q *Queue) between(first, end uint64) iter.Seq2[uint64, *Record] {
	return func(yield func(uint64, *Record) bool) {
		first := max(first, q.oldest)
		var c cursor
		for number := first - first%blockLen; number < end; number++ {
			q.advance(&c, number)
			if number >= first && !yield(number, &c.record) {
				return
			}
		}
	}
}

// AboutWhen returns the time of the record that has so many older ones, or that of a slightly newer record. The
// result depends on where the blocks begin, which differs between replicas. So no rule of the log may use it.
func (q *Queue) AboutWhen(older int64) int64 { return q.blockOf(q.oldest + uint64(older)).newestMs }

func (q *Queue) blockOf(number uint64) *block {
	if i := number/blockLen - q.oldest/blockLen; i < uint64(len(q.full)) {
		return &q.full[i]
	}
	return &q.open
}
