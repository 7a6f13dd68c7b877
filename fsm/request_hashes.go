package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// From Level6 on, a record that goes before the end of its window leaves a hash. That is a bare short record,
// whose time is the end of the window. It gives no verdict, and only keeps the request from running again.

// RequestHashes yields the hashes. Each is valid until the next one.
func (t *recordTable) RequestHashes() iter.Seq[*shortrecord.Record] { return t.hashes.All() }

// RequestHashCount returns the number of RequestHashes.
func (t *recordTable) RequestHashCount() int64 { return t.hashes.Len() }

// AddRequestHash adds a copy of the next of State.RequestHashes.
func (b *Builder) AddRequestHash(r *shortrecord.Record) { b.s.hashes.Load(r) }

// hashLimit returns the number of hashes at which new records get no window. The records in the table and the
// rest of a sample may still follow. All of them together fit into another recordShare.
func (s *Settings) hashLimit() int64 { return max(1, s.recordShare()/shortrecord.Size/2) }

// findHash returns the end of the window of the request with a Record.Key, and whether it has left a hash.
func (t *recordTable) findHash(key string, hash *lazyHash) (untilMs int64, found bool) {
	if t.hashes.Len() == 0 || key == "" {
		return 0, false
	}
	r, found := t.hashes.Find(hash.get(&t.hashKey, key))
	return r.AtMs, found
}

func (t *recordTable) hasHash(key string, hash *lazyHash) bool {
	_, found := t.findHash(key, hash)
	return found
}

// leaveHash adds the hash of the oldest record of l, if its window is still open.
func (s *State) leaveHash(l *recordList) {
	whole, short := l.oldest()
	var left shortrecord.Record
	if short != nil {
		left = shortrecord.Record{Hash: short.Hash, Op: short.Op, AtMs: short.AtMs + s.windows.of(short.Revision, l == &s.brief)}
	} else {
		left = shortrecord.Record{Op: uint8(whole.Op), AtMs: whole.AtMs + s.windows.of(whole.Revision, l == &s.brief)}
	}
	if left.AtMs <= s.clockMs {
		return
	}
	if whole != nil {
		s.chooseHashKey()
		left.Hash = s.hashKey.Hash(whole.Key)
	}
	if _, found := s.hashes.Find(left.Hash); !found {
		s.hashes.Push(&left)
	}
}

// dropHashes drops up to so many hashes whose window has ended. One with a long window holds up those behind it.
// So if there are many, each call also moves two to the end of the queue.
func (s *State) dropHashes(most int) {
	moves := 2
	for ; most > 0 && s.hashes.Len() > 0; most-- {
		first := *s.hashes.Oldest()
		isOpen := first.AtMs > s.clockMs
		if isOpen && (moves == 0 || s.hashes.Len() <= s.settings.hashLimit()/4) {
			return
		}
		s.hashes.Pop()
		if isOpen {
			s.hashes.Push(&first)
			moves--
		}
	}
}
