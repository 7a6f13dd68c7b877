package snapshot

import (
	"errors"
	"io"

	"github.com/fencekv/fencekv/fsm"
)

// Peek reads only the beginning of a file, which says what store it holds and at which revision. The
// result has no counts, size, checksum or mark, and the file may still be damaged.
func Peek(r io.Reader) (Info, error) {
	const nothing = -1 // the first record after the header exceeds this limit
	var header fsm.Header
	_, err := read(r, nothing, &interner{discard: true}, func(h fsm.Header) { header = h }, func(any) {})
	if err != nil && !errors.Is(err, ErrTooLarge) {
		return Info{}, err
	}
	return makeInfo(header, fsm.Counts{}, &recordCounts{}, 0, 0), nil
}
