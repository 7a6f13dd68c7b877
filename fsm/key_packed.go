package fsm

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unsafe"

	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/state/packing"
)

// A small entry with a short history can be packed into one allocation without pointers, which the garbage
// collector need not read (BenchmarkKeyMemory). These bytes never change, and never leave the process:
//
//	length of the rest (2 bytes) | Now.Revision - CreateRevision | values, the newest first
//	value: Version | Revision | Token | WallMs | RequestID | Data
//
// The Data and RequestID of an unpacked value point into them. So whatever outlives its entry needs a copy,
// or it would keep all of the entry's values in memory, even erased ones.

// Each write copies a packed entry, so larger and busier ones stay whole.
const (
	maxPackedValues = 4
	maxPackedBytes  = 1280 // of data and request IDs
)

const packedLengthBytes = 2

// storedEntry is an entry without its key, packed or whole. The zero value is no entry. It has only two words,
// because each key has one, and a write after a read copies a leaf full of them.
type storedEntry struct {
	attributes *attributeList // nil if the entry is whole
	contents   unsafe.Pointer // to the packed bytes, or else to an Entry
}

// attributeList has the Attributes of each value of a packed entry, and then nil. It never changes.
type attributeList [maxPackedValues]*Attributes

// unpackedEntry has room for the parts of any packed entry.
type unpackedEntry struct {
	entry   Entry
	earlier [maxPackedValues - 1]*Value
	values  [maxPackedValues]Value
}

func wholeEntry(e *Entry) storedEntry { return storedEntry{contents: unsafe.Pointer(e)} }

func (s storedEntry) isPacked() bool { return s.attributes != nil }

// entry returns the entry, or nil for none.
func (s storedEntry) entry(key string) *Entry {
	if !s.isPacked() {
		return (*Entry)(s.contents)
	}
	if s.attributes[1] != nil {
		return s.unpackInto(new(unpackedEntry), key)
	}
	d := codec.NewDecoder(s.bytes())
	age := d.Uint()
	now := unpackValue(d, s.attributes[0])
	return NewEntry(key, now.Revision-age, now)
}

// unpackInto overwrites room with the entry, which must be packed.
func (s storedEntry) unpackInto(room *unpackedEntry, key string) *Entry {
	d := codec.NewDecoder(s.bytes())
	age := d.Uint()
	room.values[0] = unpackValue(d, s.attributes[0])
	room.entry = Entry{Key: key, CreateRevision: room.values[0].Revision - age, Now: &room.values[0]}
	for i := 1; d.More(); i++ {
		room.values[i] = unpackValue(d, s.attributes[i])
		room.earlier[i-1] = &room.values[i]
		room.entry.Earlier = room.earlier[:i:i]
	}
	return &room.entry
}

// bytes returns what follows the length of a packed entry.
func (s storedEntry) bytes() []byte {
	first := (*byte)(s.contents)
	length := int(binary.LittleEndian.Uint16(unsafe.Slice(first, packedLengthBytes)))
	return unsafe.Slice(first, packedLengthBytes+length)[packedLengthBytes:]
}

func unpackValue(d *codec.Decoder, a *Attributes) Value {
	v := Value{Attributes: a, Version: d.Uint(), Revision: d.Uint(), Token: d.Uint(), WallMs: d.Int()}
	if id := d.View(maxPackedBytes); len(id) > 0 {
		v.RequestID = unsafe.String(&id[0], len(id))
	}
	if data := d.View(maxPackedBytes); len(data) > 0 {
		v.Data = data[:len(data):len(data)]
	}
	return v
}

func appendPackedValue(to []byte, v *Value) []byte {
	to = binary.AppendUvarint(to, v.Version)
	to = binary.AppendUvarint(to, v.Revision)
	to = binary.AppendUvarint(to, v.Token)
	to = binary.AppendVarint(to, v.WallMs)
	to = append(binary.AppendUvarint(to, uint64(len(v.RequestID))), v.RequestID...)
	return append(binary.AppendUvarint(to, uint64(len(v.Data))), v.Data...)
}

// isPackable reports whether e may be packed. A schema may not, because schemaIndex shares its entry.
func (e *Entry) isPackable() bool {
	if len(e.Earlier) >= maxPackedValues || e.DeletedMs != 0 || strings.HasPrefix(e.Key, SchemaPrefix) {
		return false
	}
	size := len(e.Now.Data) + len(e.Now.RequestID)
	for _, v := range e.Earlier {
		size += len(v.Data) + len(v.RequestID)
	}
	return size <= maxPackedBytes
}

// packer packs entries, and lets them share the lists of attributes that it has made last.
type packer struct{ recent [8]*attributeList }

// pack returns a copy of e, which must be packable.
func (p *packer) pack(e *Entry) storedEntry {
	packed := make([]byte, packedLengthBytes, maxPackedBytes+256) // on the stack, with room for the numbers
	packed = binary.AppendUvarint(packed, e.Now.Revision-e.CreateRevision)
	packed = appendPackedValue(packed, e.Now)
	attributes := attributeList{e.Now.Attributes}
	for i, v := range e.Earlier {
		packed = appendPackedValue(packed, v)
		attributes[i+1] = v.Attributes
	}
	binary.LittleEndian.PutUint16(packed, uint16(len(packed)-packedLengthBytes))
	return storedEntry{p.share(attributes), unsafe.Pointer(&bytes.Clone(packed)[0])}
}

func (p *packer) share(attributes attributeList) *attributeList {
	for _, known := range p.recent {
		if known != nil && *known == attributes {
			return known
		}
	}
	copy(p.recent[1:], p.recent[:])
	p.recent[0] = new(attributes)
	return p.recent[0]
}

// isWorthSharing reports whether a copy of v, the only value of s, should point into s. After the key's next
// write, that copy alone keeps the packed bytes in memory. This must cost no more than v, which keeps its data
// and the Entry that NewEntry has allocated with it.
func (s storedEntry) isWorthSharing(v *Value) bool {
	if !s.isPacked() || len(v.Data) == 0 {
		return false
	}
	return packing.Allocated(packedLengthBytes+len(s.bytes())) <= packing.Allocated(len(v.Data))+int(unsafe.Sizeof(Entry{}))
}

// detached returns v, or a copy if it may be part of a packed entry.
func (v *Value) detached() *Value {
	if !packing.IsOn() || len(v.Data) > maxPackedBytes {
		return v
	}
	own := *v
	own.Data = bytes.Clone(v.Data)
	own.RequestID = strings.Clone(v.RequestID)
	return &own
}
