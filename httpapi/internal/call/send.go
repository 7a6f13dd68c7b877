package call

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// SendOK answers with 200 and body as JSON.
func SendOK(w http.ResponseWriter, body any) { SendJSON(w, TypeJSON, http.StatusOK, body) }

// buffers holds buffers for the JSON of answers.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

const (
	// maxPooledBuffer keeps buffers of large answers out of the pool.
	maxPooledBuffer = 64 << 10
	// BufferedByServer is how much of an answer net/http keeps until the handler returns. If
	// that is all of it, net/http adds the Content-Length.
	BufferedByServer = 2048
)

// SendJSON answers with body as JSON.
func SendJSON(w http.ResponseWriter, contentType []string, status int, body any) {
	buffer := buffers.Get().(*[]byte)
	*buffer = AppendJSON((*buffer)[:0], body)
	header := w.Header()
	header["Content-Type"] = contentType
	if len(*buffer) > BufferedByServer {
		header["Content-Length"] = []string{strconv.Itoa(len(*buffer))}
	}
	w.WriteHeader(status)
	SendBody(w, *buffer)
	if cap(*buffer) <= maxPooledBuffer { // net/http has sent or copied it
		buffers.Put(buffer)
	}
}

// AppendJSON appends body and a newline.
func AppendJSON(to []byte, body any) []byte {
	if written, ok := body.(*wire.Written); ok {
		return appendWritten(to, written)
	}
	return appendEncoded(to, body)
}

func appendEncoded(to []byte, body any) []byte {
	buffer := bytes.NewBuffer(to)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false) // people read keys and values in a terminal, and browsers get nosniff
	if err := encoder.Encode(body); err != nil {
		panic(fmt.Sprintf("httpapi: encode %T: %v", body, err)) // all types of answers can be encoded
	}
	return buffer.Bytes()
}

const (
	// PieceSize is how much of a long answer is sent at once.
	PieceSize = 32 << 10
	// PieceTimeout is how long a caller may take to read a piece. It is shorter than the
	// time a node has to shut down.
	PieceTimeout = 5 * time.Second
)

// PieceSender sends a long answer in pieces, and gives up if the caller doesn't read one in
// time.
//
// It sets a deadline only while it sends. Over HTTP/2, a deadline that passes also ends a
// stream that has nothing to send.
type PieceSender struct {
	w       http.ResponseWriter
	Control *http.ResponseController
	Err     error // why it gave up
}

// NewPieceSender returns a sender for the body of w.
func NewPieceSender(w http.ResponseWriter) PieceSender {
	return PieceSender{w: w, Control: http.NewResponseController(w)}
}

// Write passes a piece to the server. Call flush after the last one.
func (s *PieceSender) Write(piece []byte) {
	if s.Err == nil {
		s.Control.SetWriteDeadline(time.Now().Add(PieceTimeout))
		_, s.Err = s.w.Write(piece)
	}
}

// Flush sends what the server still has.
func (s *PieceSender) Flush() {
	if s.Err == nil {
		s.Err = s.Control.Flush()
		s.Control.SetWriteDeadline(time.Time{})
	}
}

// End sets a deadline for what the server sends after the body.
func (s *PieceSender) End() { s.Control.SetWriteDeadline(time.Now().Add(PieceTimeout)) }

// SendBody sends the body of an answer whose headers are set. If net/http doesn't keep all of it, they
// include its length.
func SendBody(w http.ResponseWriter, body []byte) {
	if len(body) <= BufferedByServer {
		w.Write(body)
		return
	}
	sendInPieces(w, body)
}

// FlushShort sends what net/http has kept of an answer. The caller has as long to read it as a piece.
func FlushShort(w http.ResponseWriter) {
	sender := NewPieceSender(w)
	sender.End()
	sender.Control.Flush()
}

// sendInPieces sends a long body. It gives up if the caller doesn't read a piece in time, or
// takes longer than AnswerTimeout for everything. The server then closes the connection,
// because the body is shorter than its Content-Length.
func sendInPieces(w http.ResponseWriter, body ...[]byte) { SendParts(w, slices.Values(body)) }

// SendParts is sendInPieces for a body that is made meanwhile. It keeps no part.
func SendParts(w http.ResponseWriter, body iter.Seq[[]byte]) {
	sender := NewPieceSender(w)
	defer sender.End()
	start := time.Now()
	for part := range body {
		for piece := range slices.Chunk(part, PieceSize) {
			if sender.Err != nil || time.Since(start) > AnswerTimeout {
				return
			}
			sender.Write(piece)
		}
	}
	sender.Flush()
}

// Header values that many answers share. net/http copies them before it sends them.
var (
	NoStore      = []string{"no-store, no-transform"} // a proxy that compresses would change the ETag
	VaryByCaller = []string{"Authorization"}
	Bearer       = []string{"Bearer"}
	NoSniff      = []string{"nosniff"}
	SameOrigin   = []string{"same-origin"}
	TypeJSON     = []string{wire.TypeJSON}
	TypeProblem  = []string{wire.TypeProblem}
	Booleans     = map[bool][]string{false: {"false"}, true: {"true"}}
	Outcomes     = map[wire.Outcome][]string{
		wire.Applied: {string(wire.Applied)}, wire.Replayed: {string(wire.Replayed)}, wire.Refused: {string(wire.Refused)},
		wire.NotApplied: {string(wire.NotApplied)}, wire.Unknown: {string(wire.Unknown)},
	}
)

// HeaderETag is wire.HeaderETag in the spelling that net/http uses as a key. The other names
// in package wire are spelled that way already.
var HeaderETag = http.CanonicalHeaderKey(wire.HeaderETag)

// usualDigits is enough for all numbers in the headers of a usual answer.
const usualDigits = 48

// headerValues stores the header values of one answer in a single allocation.
type headerValues struct {
	values [12]string
	used   int
	digits strings.Builder // of all numbers. It only grows, so the values can point into it
}

// Set sets a header. The name must be spelled the way net/http spells it.
func (v *headerValues) Set(header http.Header, name, value string) {
	if v.used == len(v.values) {
		header[name] = []string{value}
		return
	}
	v.values[v.used] = value
	header[name] = v.values[v.used : v.used+1 : v.used+1]
	v.used++
}

// SetNumber is Set for a number.
func (v *headerValues) SetNumber(header http.Header, name string, value uint64) {
	start := v.digits.Len()
	if start == 0 {
		v.digits.Grow(usualDigits)
	}
	v.digits.Write(strconv.AppendUint(make([]byte, 0, 20), value, 10))
	v.Set(header, name, v.digits.String()[start:])
}
