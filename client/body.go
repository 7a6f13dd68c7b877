package client

import (
	"bytes"
	"io"
	"net/http"
	"strconv"

	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// maxAnnounced is the longest body that gets its memory before it has arrived. It has room for a page of
// a list.
const maxAnnounced = 8 << 20

// announcedLength returns the length that header announces, or 0 if there is none or it is too long.
func announcedLength(header http.Header) int {
	length, err := strconv.Atoi(header.Get("Content-Length"))
	if err != nil || length < 0 || length > maxAnnounced {
		return 0
	}
	return length
}

// readBody reads up to one byte more than maxAnswer. It avoids a buffer that grows, because that costs more
// than the transfer of a large value, see the row large of make bench-peers.
func readBody(r *http.Response) ([]byte, error) {
	length := announcedLength(r.Header)
	if stream, onLink := r.Body.(*link.Stream); onLink && length > 0 && length <= link.Window {
		return stream.ReadShort()
	}
	body := bytes.NewBuffer(make([]byte, 0, length+bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(r.Body, maxAnswer+1))
	return body.Bytes(), err
}
