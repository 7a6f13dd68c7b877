package call

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
)

// JsonList builds the JSON of a list item by item, and counts its memory while it grows.
// Callers who ask for long lists and don't read them could otherwise use up all memory.
type JsonList struct {
	Call     *Call
	chunks   [][]byte
	Bytes    int
	Items    int
	reserved int // bytes
}

// Reserve makes sure that there is memory for a list of so many bytes. Call it before work on long items,
// so that a refused caller costs little.
func (l *JsonList) Reserve(bytes int) error {
	if bytes <= l.reserved {
		return nil
	}
	l.reserved = bytes
	return l.Call.ReserveList(bytes)
}

// Add adds an item, unless there is no memory left for it.
func (l *JsonList) Add(item any) error {
	last := len(l.chunks) - 1
	if last < 0 || len(l.chunks[last]) > PieceSize {
		l.chunks = append(l.chunks, nil)
		last++
	}
	chunk := l.chunks[last]
	before := len(chunk)
	if l.Items > 0 {
		chunk = append(chunk, ',')
	}
	chunk = bytes.TrimSuffix(AppendJSON(chunk, item), []byte("\n"))
	l.chunks[last] = chunk
	l.Bytes += len(chunk) - before
	l.Items++
	return l.Reserve(l.Bytes)
}

// Send answers with page. The first field of page must be an empty list, and the items go
// there.
func (l *JsonList) Send(w http.ResponseWriter, page any) {
	l.Call.Ticket.EndBuilding()
	start, end, _ := bytes.Cut(AppendJSON(nil, page), []byte("[]"))
	start, end = append(start, '['), append([]byte("]"), end...)
	header := w.Header()
	header["Content-Type"] = TypeJSON
	header["Content-Length"] = []string{strconv.Itoa(len(start) + l.Bytes + len(end))}
	w.WriteHeader(http.StatusOK)
	sendInPieces(w, slices.Concat([][]byte{start}, l.chunks, [][]byte{end})...)
}

// ReserveList waits until c may build a list of so many bytes, and counts their memory.
func (c *Call) ReserveList(bytes int) error {
	if bytes > PieceSize {
		if err := c.StartBuilding(); err != nil {
			return err
		}
	}
	return c.HoldAnswer(bytes)
}

// StartBuilding waits until c may build a long list.
func (c *Call) StartBuilding() error { return c.Ticket.StartBuilding(c.Context(), c.Who.Principal) }

// HoldAnswer sets how much memory the answer to c uses.
//
// Up to PieceSize doesn't count, because the server can send that at once. So short lists
// work even if other callers read slowly.
func (c *Call) HoldAnswer(bytes int) error {
	if bytes <= PieceSize {
		bytes = 0
	}
	return c.Ticket.HoldAnswer(int64(bytes))
}
