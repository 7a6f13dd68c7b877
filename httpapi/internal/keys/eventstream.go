package keys

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// eventStream sends the events of a watch. It has no time limit as long as the caller reads.
type eventStream struct {
	call.PieceSender
	sse    bool // server-sent events, otherwise a line of JSON for each event
	buffer []byte
}

func newEventStream(w http.ResponseWriter, contentType string) *eventStream {
	s := &eventStream{PieceSender: call.NewPieceSender(w), sse: contentType == wire.TypeEvents}
	// The server's deadline for reading the request still applies while it is answered, and
	// would end the request's context.
	s.Control.SetReadDeadline(time.Time{})
	return s
}

// streamType returns the first content type that the caller accepts and a watch can have.
func streamType(c *call.Call) (string, error) {
	accept := strings.Join(c.Header["Accept"], ",")
	for part := range strings.SplitSeq(accept, ",") {
		mediaType, _, _ := strings.Cut(part, ";")
		switch strings.ToLower(strings.TrimSpace(mediaType)) {
		case wire.TypeEvents, "text/*", "*/*", "":
			return wire.TypeEvents, nil
		case wire.TypeLines, "application/*":
			return wire.TypeLines, nil
		}
	}
	return "", problem.Invalid("Accept", "must include %s or %s", wire.TypeEvents, wire.TypeLines)
}

// withCharset names the encoding of server-sent events. They are always UTF-8, but Python's requests reads
// every text type as Latin-1 by default.
func withCharset(contentType string) string {
	if contentType == wire.TypeEvents {
		return contentType + "; charset=utf-8"
	}
	return contentType
}

// nextLine is the only character that ends a line in Python, and that encoding/json doesn't escape.
var nextLine = []byte("\u0085")

// add adds an event. Its JSON is one line with a newline.
func (s *eventStream) add(kind wire.WatchType, revision uint64, json []byte) {
	if s.sse {
		if kind != wire.WatchEnd { // a browser that reconnects sends the last ID
			s.buffer = append(strconv.AppendUint(append(s.buffer, "id: "...), revision, 10), '\n')
		}
		s.buffer = append(append(append(s.buffer, "event: "...), kind...), "\ndata: "...)
	}
	if bytes.Contains(json, nextLine) {
		json = bytes.ReplaceAll(json, nextLine, []byte(`\u0085`))
	}
	s.buffer = append(s.buffer, json...)
	if s.sse {
		s.buffer = append(s.buffer, '\n')
	}
	if len(s.buffer) > call.PieceSize {
		s.writeBuffer()
	}
}

func (s *eventStream) writeBuffer() {
	for piece := range slices.Chunk(s.buffer, call.PieceSize) {
		s.Write(piece)
	}
	if s.buffer = s.buffer[:0]; cap(s.buffer) > 2*call.PieceSize {
		s.buffer = nil // a large event made it grow
	}
}

// flush sends all events that were added.
func (s *eventStream) flush() {
	s.writeBuffer()
	s.PieceSender.Flush()
}
