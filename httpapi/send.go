package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

func sendOK(w http.ResponseWriter, body any) { sendJSON(w, typeJSON, http.StatusOK, body) }

// buffers holds buffers for the JSON of answers.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

const (
	// maxPooledBuffer keeps buffers of large answers out of the pool.
	maxPooledBuffer = 64 << 10
	// bufferedByServer is how much of an answer net/http keeps until the handler returns. If
	// that is all of it, net/http adds the Content-Length.
	bufferedByServer = 2048
)

func sendJSON(w http.ResponseWriter, contentType []string, status int, body any) {
	buffer := buffers.Get().(*[]byte)
	*buffer = appendJSON((*buffer)[:0], body)
	header := w.Header()
	header["Content-Type"] = contentType
	if len(*buffer) > bufferedByServer {
		header["Content-Length"] = []string{strconv.Itoa(len(*buffer))}
	}
	w.WriteHeader(status)
	sendBody(w, *buffer)
	if cap(*buffer) <= maxPooledBuffer { // net/http has sent or copied it
		buffers.Put(buffer)
	}
}

// appendJSON appends body and a newline.
func appendJSON(to []byte, body any) []byte {
	buffer := bytes.NewBuffer(to)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false) // people read keys and values in a terminal, and browsers get nosniff
	if err := encoder.Encode(body); err != nil {
		panic(fmt.Sprintf("httpapi: encode %T: %v", body, err)) // all types of answers can be encoded
	}
	return buffer.Bytes()
}

const (
	// pieceSize is how much of a long answer is sent at once.
	pieceSize = 32 << 10
	// pieceTimeout is how long a caller may take to read a piece. It is shorter than the
	// time a node has to shut down.
	pieceTimeout = 5 * time.Second
)

// pieceSender sends a long answer in pieces, and gives up if the caller doesn't read one in
// time.
//
// It sets a deadline only while it sends. Over HTTP/2, a deadline that passes also ends a
// stream that has nothing to send.
type pieceSender struct {
	w       http.ResponseWriter
	control *http.ResponseController
	err     error // why it gave up
}

func newPieceSender(w http.ResponseWriter) pieceSender {
	return pieceSender{w: w, control: http.NewResponseController(w)}
}

// write passes a piece to the server. Call flush after the last one.
func (s *pieceSender) write(piece []byte) {
	if s.err == nil {
		s.control.SetWriteDeadline(time.Now().Add(pieceTimeout))
		_, s.err = s.w.Write(piece)
	}
}

// flush sends what the server still has.
func (s *pieceSender) flush() {
	if s.err == nil {
		s.err = s.control.Flush()
		s.control.SetWriteDeadline(time.Time{})
	}
}

// end sets a deadline for what the server sends after the body.
func (s *pieceSender) end() { s.control.SetWriteDeadline(time.Now().Add(pieceTimeout)) }

// sendBody sends the body of an answer whose headers are set. If net/http doesn't keep all of it, they
// include its length.
func sendBody(w http.ResponseWriter, body []byte) {
	if len(body) <= bufferedByServer {
		w.Write(body)
		return
	}
	sendInPieces(w, body)
}

// flushShort sends what net/http has kept of an answer. The caller has as long to read it as a piece.
func flushShort(w http.ResponseWriter) {
	sender := newPieceSender(w)
	sender.end()
	sender.control.Flush()
}

// sendInPieces sends a long body. It gives up if the caller doesn't read a piece in time, or
// takes longer than answerTimeout for everything. The server then closes the connection,
// because the body is shorter than its Content-Length.
func sendInPieces(w http.ResponseWriter, body ...[]byte) { sendParts(w, slices.Values(body)) }

// sendParts is sendInPieces for a body that is made meanwhile. It keeps no part.
func sendParts(w http.ResponseWriter, body iter.Seq[[]byte]) {
	sender := newPieceSender(w)
	defer sender.end()
	start := time.Now()
	for part := range body {
		for piece := range slices.Chunk(part, pieceSize) {
			if sender.err != nil || time.Since(start) > answerTimeout {
				return
			}
			sender.write(piece)
		}
	}
	sender.flush()
}
