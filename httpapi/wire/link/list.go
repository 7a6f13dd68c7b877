package link

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"unicode/utf8"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// TypeList is the media type of a wire.List in the compact form. Unlike TypeTree, it has the same pages and
// fields as JSON.
const TypeList = "application/vnd.fencekv.list"

// AppendListHead appends all of page but its keys.
func AppendListHead(to []byte, page *wire.List, keys int, values bool) []byte {
	var ageMs int64
	if page.AgeMs != nil {
		ageMs = *page.AgeMs
	}
	to = (&TreePage{Revision: page.StoreRevision, Keys: keys, Next: page.Next}).Append(to)
	return appendTexts(appendNumbers(to, packFlags(values, page.AgeMs != nil), uint64(page.ClockMs), uint64(ageMs)), page.Node)
}

// AppendListedKey appends k without its value. In a list with values, k.Size bytes must follow.
func AppendListedKey(to []byte, k *wire.ListedKey) []byte {
	to = appendNumbers(to, packFlags(k.Leased, k.Deleted, k.Expired), k.CreateRevision, k.Revision, k.Version, k.Token, uint64(k.Size))
	return appendTexts(to, k.Key, k.ContentType, k.Kind, k.Holder, k.RequestID, k.Author, k.Reason, k.At)
}

// ReadList reads a page of TypeList while it arrives.
func ReadList(body io.Reader) (*wire.List, error) {
	r := &TreeReader{in: bufio.NewReaderSize(body, MaxPayload)}
	number := func() uint64 { return r.number(math.MaxUint64) }
	head, pageFlags := r.Page(), number()
	page := &wire.List{Keys: make([]wire.ListedKey, head.Keys), Next: head.Next}
	page.Read = wire.Read{StoreRevision: head.Revision, ClockMs: int64(number()), AgeMs: new(int64(number())), Node: r.text()}
	if pageFlags&2 == 0 {
		page.AgeMs = nil
	}
	var texts [8]string // of the key before
	var buffer []byte
	for i := range page.Keys {
		k, flags := &page.Keys[i], number()
		k.Leased, k.Deleted, k.Expired = flags&1 != 0, flags&2 != 0, flags&4 != 0
		k.CreateRevision, k.Revision, k.Version, k.Token, k.Size = number(), number(), number(), number(), int(r.number(maxTreeValue))
		for j, field := range [...]*string{&k.Key, &k.ContentType, &k.Kind, &k.Holder, &k.RequestID, &k.Author, &k.Reason, &k.At} {
			if buffer = r.fill(buffer, int(r.number(maxTreeValue))); string(buffer) != texts[j] { // most repeat, and need no memory
				texts[j] = textAsInJSON(buffer)
			}
			*field = texts[j]
		}
		if pageFlags&1 != 0 {
			buffer = r.fill(buffer, k.Size)
			if k.Value = wire.MakeValue(buffer); k.ValueBase64 != nil {
				*k.ValueBase64 = bytes.Clone(buffer)
			}
		}
	}
	return page, r.End()
}

// fill reads size bytes, into buffer if they fit.
func (r *TreeReader) fill(buffer []byte, size int) []byte {
	if size == 0 || r.err != nil {
		return buffer[:0]
	}
	if size > cap(buffer) {
		buffer = make([]byte, size)
	}
	_, r.err = io.ReadFull(r.in, buffer[:size])
	return buffer[:size]
}

// textAsInJSON replaces each byte that is not UTF-8.
func textAsInJSON(text []byte) string {
	if utf8.Valid(text) {
		return string(text)
	}
	return string(bytes.Runes(text))
}
