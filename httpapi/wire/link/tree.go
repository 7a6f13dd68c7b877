package link

import (
	"bufio"
	"encoding/binary"
	"io"
	"math"
	"math/bits"
)

// TypeTree is the media type of a [TreePage]. A client asks for it with the header Accept, over a link or
// over plain HTTP. A node may respond with JSON instead.
const TypeTree = "application/vnd.fencekv.tree"

// TypeTree2 is like TypeTree, but each key is followed by its [TreeTraits].
const TypeTree2 = TypeTree + "2"

const (
	// MaxTreeKeys limits the keys of a TreePage.
	MaxTreeKeys = 16_384
	// maxTreeValue is far above the longest value. It keeps a wrong length from using up the memory.
	maxTreeValue = 64 << 20
)

// TreePage begins the compact form of a page of keys with their values. Its keys follow.
type TreePage struct {
	Revision uint64 // of the store, at which the keys were read
	Keys     int    // how many follow
	Next     string // the next page begins after this key; empty on the last page
}

// Append appends the beginning of the page.
func (p *TreePage) Append(to []byte) []byte {
	return appendTexts(appendNumbers(to, p.Revision, uint64(p.Keys)), p.Next)
}

// TreeKey is one key of a TreePage.
type TreeKey struct {
	Key, ContentType  string
	Revision, Version uint64
	Value             []byte
}

// Append appends k.
func (k *TreeKey) Append(to []byte) []byte {
	to = appendNumbers(appendTexts(to, k.Key, k.ContentType), k.Revision, k.Version, uint64(len(k.Value)))
	return append(to, k.Value...)
}

// Size returns how many bytes Append appends.
func (k *TreeKey) Size() int {
	size := len(k.Key) + len(k.ContentType) + len(k.Value)
	for _, n := range [...]uint64{uint64(len(k.Key)), uint64(len(k.ContentType)), k.Revision, k.Version, uint64(len(k.Value))} {
		size += (bits.Len64(n|1) + 6) / 7
	}
	return size
}

// TreeTraits is what a page of TypeTree2 adds to a key.
type TreeTraits struct {
	Kind   string
	Leased bool
}

// Append appends t.
func (t TreeTraits) Append(to []byte) []byte {
	var flags uint64
	if t.Leased {
		flags = 1
	}
	return appendNumbers(appendTexts(to, t.Kind), flags)
}

// Size returns how many bytes Append appends.
func (t TreeTraits) Size() int { return (bits.Len(uint(len(t.Kind))|1)+6)/7 + len(t.Kind) + 1 }

// TreeReader reads a page while it arrives. After an error its results mean nothing, so check End.
type TreeReader struct {
	in  *bufio.Reader
	err error
}

// NewTreeReader returns a reader of the page in body.
func NewTreeReader(body io.Reader) *TreeReader {
	return &TreeReader{in: bufio.NewReaderSize(body, 4*MaxPayload)}
}

// Page reads the beginning of the page.
func (r *TreeReader) Page() TreePage {
	return TreePage{Revision: r.number(math.MaxUint64), Keys: int(r.number(MaxTreeKeys)), Next: r.text()}
}

// Key reads the next key. It shares no memory with other keys.
func (r *TreeReader) Key() TreeKey {
	k := TreeKey{Key: r.text(), ContentType: r.text(), Revision: r.number(math.MaxUint64), Version: r.number(math.MaxUint64)}
	if k.Value = make([]byte, r.number(maxTreeValue)); r.err == nil {
		_, r.err = io.ReadFull(r.in, k.Value)
	}
	return k
}

// Traits reads the traits of the key before. It ignores flags that it doesn't know.
func (r *TreeReader) Traits() TreeTraits {
	return TreeTraits{Kind: r.text(), Leased: r.number(math.MaxUint64)&1 != 0}
}

// End returns an error unless everything that was read was complete, and the body ends here.
func (r *TreeReader) End() error {
	if r.err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	if r.err != nil {
		return r.err
	}
	switch _, err := r.in.ReadByte(); err {
	case io.EOF:
		return nil
	case nil:
		return ErrProtocol
	default:
		return err
	}
}

func (r *TreeReader) number(most uint64) (n uint64) {
	if r.err == nil {
		if n, r.err = binary.ReadUvarint(r.in); n > most {
			r.err = ErrProtocol
		}
	}
	if r.err != nil {
		return 0
	}
	return n
}

func (r *TreeReader) text() string {
	length := int(r.number(MaxPayload))
	if length == 0 {
		return ""
	}
	var view []byte
	view, r.err = r.in.Peek(length)
	text := string(view)
	_, _ = r.in.Discard(len(view)) // it is in the buffer
	return text
}
