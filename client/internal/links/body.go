package links

import (
	"bufio"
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

// ReadBody reads up to one byte more than limit, from a link or from plain HTTP.
// It avoids a buffer that grows, because that costs more than the transfer of a large value.
func ReadBody(r *http.Response, limit int64) ([]byte, error) {
	length := announcedLength(r.Header)
	if stream, onLink := r.Body.(*link.Stream); onLink && length > 0 && length <= link.Window {
		return stream.ReadShort()
	}
	body := bytes.NewBuffer(make([]byte, 0, length+bytes.MinRead))
	_, err := body.ReadFrom(io.LimitReader(r.Body, limit+1))
	return body.Bytes(), err
}

// readSize is how much one system call can read: many frames of a large value.
const readSize = 128 << 10

// growingReader gets a buffer of readSize once a read has found more than it could take. Most links never do.
type growingReader struct {
	from  io.Reader
	grown bool
}

func (r *growingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if !r.grown && n == len(p) && n > 1<<10 {
		r.from, r.grown = bufio.NewReaderSize(r.from, readSize), true
	}
	return n, err
}
