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

// data reads the data of a value.
func (in *interner) data(d *codec.Decoder) []byte {
	if in.discard {
		return d.View(maxRecord)
	}
	return d.Blob(maxRecord)
}

// newEntry is fsm.NewEntry, but allocates nothing for an entry that nobody keeps.
func (in *interner) newEntry(key string, createRevision uint64, now fsm.Value) *fsm.Entry {
	if !in.discard {
		return fsm.NewEntry(key, createRevision, now)
	}
	in.value, in.entry = now, fsm.Entry{Key: key, CreateRevision: createRevision, Now: &in.value}
	return &in.entry
}

// keyAndID copies the key and request ID of the write at revision into one string, and returns both.
func (in *interner) keyAndID(revision uint64, key, id []byte) (string, string) {
	in.text, in.before = in.before, in.text
	in.text = append(append(append(in.text[:0], key...), 0), id...)
	both := in.keep(in.text)
	if !in.discard && revision > in.horizon {
		page := &in.recordKeys[revision/recordKeyPage%uint64(len(in.recordKeys))]
		if *page == nil {
			*page = new([recordKeyPage]string)
		}
		(*page)[revision%recordKeyPage] = both
	}
	return both[:len(key)], both[len(key)+1:]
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
