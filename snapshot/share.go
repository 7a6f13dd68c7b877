package snapshot

import (
	"unsafe"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// interner lets the records of a file share memory, as they did in the state that was written.
type interner struct {
	// discard says that nobody keeps the records. Entries and request records are then only valid
	// until the next record is read, including their strings.
	discard bool
	// isCopied reports whether the same holds for one entry. It is required unless discard is set.
	isCopied func(*fsm.Entry) bool

	known      map[string]string
	attributes fsm.AttributeCache

	// A value's key and request ID are parts of one string, which is also the key of its request
	// record. recordKeys has these strings by revision, in pages. If two revisions get the same place,
	// one of the records makes a copy.
	recordKeys [1 << 10]*[recordKeyPage]string
	horizon    uint64 // revisions up to this one have no record

	// Reused for each record.
	text   []byte
	before []byte // text of the entry before, whose key the checker still needs
	entry  fsm.Entry
	value  fsm.Value
	record fsm.Record
}

const (
	maxInterned   = 4096 // strings that an interner remembers
	recordKeyPage = 1 << 11
)

// string reads a string that many records have in common, such as a holder.
func (in *interner) string(d *codec.Decoder) string {
	text := d.View(maxText)
	if len(text) == 0 {
		return ""
	}
	if shared, ok := in.known[string(text)]; ok {
		return shared
	}
	if in.known == nil || len(in.known) == maxInterned {
		in.known = make(map[string]string)
	}
	s := string(text)
	in.known[s] = s
	return s
}

// keepData returns a copy of a value's data, unless nobody keeps the records.
func (in *interner) keepData(data []byte) []byte {
	switch {
	case in.discard:
		return data
	case len(data) == 0:
		return nil
	}
	return append(make([]byte, 0, len(data)), data...)
}

// borrowEntry is fsm.NewEntry, but allocates nothing. The entry is only valid until the next record is read.
func (in *interner) borrowEntry(key, id []byte, createRevision uint64, now fsm.Value) *fsm.Entry {
	in.text, in.before = in.before, in.text
	in.text = append(append(append(in.text[:0], key...), 0), id...)
	both := unsafe.String(unsafe.SliceData(in.text), len(in.text))
	now.RequestID = both[len(key)+1:]
	in.value, in.entry = now, fsm.Entry{Key: both[:len(key)], CreateRevision: createRevision, Now: &in.value}
	return &in.entry
}

// keepEntry returns a lasting copy of the borrowed entry. Its key and request ID are parts of one string.
func (in *interner) keepEntry() *fsm.Entry {
	both, keyLength, now := string(in.text), len(in.entry.Key), in.value
	if now.Revision > in.horizon {
		page := &in.recordKeys[now.Revision/recordKeyPage%uint64(len(in.recordKeys))]
		if *page == nil {
			*page = new([recordKeyPage]string)
		}
		(*page)[now.Revision%recordKeyPage] = both
	}
	now.Data, now.RequestID = in.keepData(now.Data), both[keyLength+1:]
	kept := fsm.NewEntry(both[:keyLength], in.entry.CreateRevision, now)
	kept.Earlier, kept.DeletedMs = in.entry.Earlier, in.entry.DeletedMs
	for _, v := range kept.Earlier {
		v.Data = in.keepData(v.Data)
	}
	return kept
}

// recordKey returns the key of the request record at revision as a string.
func (in *interner) recordKey(revision uint64, key []byte) string {
	page := in.recordKeys[revision/recordKeyPage%uint64(len(in.recordKeys))]
	if page != nil && page[revision%recordKeyPage] == string(key) {
		return page[revision%recordKeyPage]
	}
	return in.keep(key)
}

// keep returns text as a string. It makes no copy if nobody keeps the records. A node verifies each
// snapshot while it serves writes, and two million copies would cost it half a garbage collection.
func (in *interner) keep(text []byte) string {
	if in.discard {
		return unsafe.String(unsafe.SliceData(text), len(text))
	}
	return string(text)
}
