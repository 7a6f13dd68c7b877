package httpapi

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
)

// jsonList builds the JSON of a list item by item, and counts its memory while it grows.
// Callers who ask for long lists and don't read them could otherwise use up all memory.
type jsonList struct {
	call     *call
	chunks   [][]byte
	bytes    int
	items    int
	reserved int // bytes
}

// reserve makes sure that there is memory for a list of so many bytes. Call it before work on long items,
// so that a refused caller costs little.
func (l *jsonList) reserve(bytes int) error {
	if bytes <= l.reserved {
		return nil
	}
	l.reserved = bytes
	return l.call.reserveList(bytes)
}

// add adds an item, unless there is no memory left for it.
func (l *jsonList) add(item any) error {
	last := len(l.chunks) - 1
	if last < 0 || len(l.chunks[last]) > pieceSize {
		l.chunks = append(l.chunks, nil)
		last++
	}
	chunk := l.chunks[last]
	before := len(chunk)
	if l.items > 0 {
		chunk = append(chunk, ',')
	}
	chunk = bytes.TrimSuffix(appendJSON(chunk, item), []byte("\n"))
	l.chunks[last] = chunk
	l.bytes += len(chunk) - before
	l.items++
	return l.reserve(l.bytes)
}

// send answers with page. The first field of page must be an empty list, and the items go
// there.
func (l *jsonList) send(w http.ResponseWriter, page any) {
	l.call.ticket.EndBuilding()
	start, end, _ := bytes.Cut(appendJSON(nil, page), []byte("[]"))
	start, end = append(start, '['), append([]byte("]"), end...)
	header := w.Header()
	header["Content-Type"] = typeJSON
	header["Content-Length"] = []string{strconv.Itoa(len(start) + l.bytes + len(end))}
	w.WriteHeader(http.StatusOK)
	sendInPieces(w, slices.Concat([][]byte{start}, l.chunks, [][]byte{end})...)
}

// reserveList waits until c may build a list of so many bytes, and counts their memory.
func (c *call) reserveList(bytes int) error {
	if bytes > pieceSize {
		if err := c.startBuilding(); err != nil {
			return err
		}
	}
	return c.holdAnswer(bytes)
}

// startBuilding waits until c may build a long list.
func (c *call) startBuilding() error { return c.ticket.StartBuilding(c.Context(), c.who.Principal) }

// holdAnswer sets how much memory the answer to c uses.
//
// Up to pieceSize doesn't count, because the server can send that at once. So short lists
// work even if other callers read slowly.
func (c *call) holdAnswer(bytes int) error {
	if bytes <= pieceSize {
		bytes = 0
	}
	return c.ticket.HoldAnswer(int64(bytes))
}
