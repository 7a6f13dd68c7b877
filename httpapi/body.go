package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"runtime"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
)

const (
	maxJSONBody = 64 << 10

	// maxTxnBody has room for the largest transaction. wire.MakeValue makes values at most
	// twice as long, and each operation has a few names and numbers.
	maxTxnBody = 3 * fsm.MaxTxnBytes

	// firstBodyPart is how much memory a body gets before any of it has arrived.
	firstBodyPart = 64 << 10

	// discardTime is how long a caller may take to send the rest of a body that was refused.
	discardTime = time.Second
)

// checkFraming refuses encodings, and bodies where there must be none. It closes the
// connection after a chunked body. Such a request can also have a Content-Length, and a
// proxy may then disagree about where the body ends (RFC 9112, section 6.3). net/http
// doesn't say whether there was one.
func checkFraming(w http.ResponseWriter, r *http.Request) error {
	if len(r.TransferEncoding) > 0 && r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
	for _, name := range []string{"Content-Encoding", "Content-Range"} {
		if len(r.Header[name]) > 0 {
			return refuse(wire.CodeUnsupportedMedia)
		}
	}
	if !mutates(r.Method) && (r.ContentLength != 0 || len(r.TransferEncoding) > 0) {
		closeAfter(w, r)
		return invalid("body", "must be empty on a %s", r.Method)
	}
	return nil
}

// closeAfter closes the connection after the answer, because the rest of the body is not read. HTTP/2 only
// ends the stream. If its connection ended too, curl would say that the answer is incomplete.
func closeAfter(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
}

// discardBody reads what is left of a refused body, for a moment, if the caller wants the connection closed
// after the answer. net/http would close it at once, and the kernel would reset it because of the unread
// bytes. The caller may then never see the answer, and nginx takes the node for broken.
func discardBody(w http.ResponseWriter, r *http.Request) {
	if r.Close && r.ProtoMajor == 1 && r.ContentLength != 0 && r.Header.Get("Expect") == "" {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(discardTime))
		io.Copy(io.Discard, r.Body)
	}
}

// readBody reads the body, of at most so many bytes.
func (c *call) readBody(w http.ResponseWriter, most int64) error {
	if c.ContentLength == 0 {
		// Set no read deadline here. net/http is already waiting for the caller to hang up,
		// and would mistake the deadline for that.
		return nil
	}
	if c.ContentLength > most {
		closeAfter(w, c.Request)
		return tooLarge(most)
	}
	patience := c.bodyTimeout
	if c.needs == nil { // a stranger, and the body is short
		patience = min(patience, headerTimeout)
	}
	if patience < requestTimeout { // otherwise the server's own deadline comes first
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(patience))
	}
	err := c.readAll(http.MaxBytesReader(w, c.Body, most), most)
	if err == nil {
		return nil
	}
	if _, exceeded := errors.AsType[*http.MaxBytesError](err); exceeded {
		return tooLarge(most)
	}
	closeAfter(w, c.Request)
	if refusal, ok := errors.AsType[*admit.Refusal](err); ok {
		return refusal
	}
	return invalid("body", "ended early or did not arrive within %s", patience)
}

// readAll reads the body. Its memory grows with what has arrived, so nobody can use up memory by only
// announcing long bodies.
func (c *call) readAll(r io.Reader, most int64) error {
	length := c.ContentLength
	if length < 0 { // unknown
		length = most + 1 // one more to see the end
	}
	for {
		have, room := int64(len(c.body)), int64(cap(c.body))
		if have == room {
			room = min(length, max(2*have, firstBodyPart))
			if err := c.ticket.HoldBody(room); err != nil {
				return err
			}
			c.body = withCapacity(c.body, room)
		}
		n, err := r.Read(c.body[have:room])
		c.body = c.body[:have+int64(n)]
		switch {
		case int64(len(c.body)) == c.ContentLength, errors.Is(err, io.EOF) && c.ContentLength < 0:
			return nil
		case err != nil:
			return err
		}
	}
}

// withCapacity returns a copy of body. It copies in steps, because Go can't interrupt a copy. A garbage
// collection could stall the node until a long one ends, and that can cost it the leadership.
func withCapacity(body []byte, capacity int64) []byte {
	const step = 256 << 10
	larger := make([]byte, 0, capacity)
	for ; len(body) > step; body = body[step:] {
		larger = append(larger, body[:step]...)
		runtime.Gosched()
	}
	return append(larger, body...)
}

func (c *call) releaseBody() {
	c.ticket.HoldBody(0)
	c.body = nil
}

func tooLarge(limit int64) *problem {
	return &problem{code: wire.CodeTooLarge, detail: fmt.Sprintf("the body is longer than %d bytes", limit), facts: wire.Facts{Limit: "body", Bound: limit}}
}

// readEmptyBody makes sure that the request has no body.
func (c *call) readEmptyBody(w http.ResponseWriter) error {
	if err := c.readBody(w, maxJSONBody); err != nil {
		return err
	}
	if len(c.body) > 0 {
		return invalid("body", "must be empty")
	}
	return nil
}

// readJSON reads a body that is one JSON object into v.
func (c *call) readJSON(w http.ResponseWriter, most int64, v any) error {
	if err := checkMediaType(c.Header, wire.TypeJSON); err != nil {
		return err
	}
	if err := c.readBody(w, most); err != nil {
		return err
	}
	return decodeJSON(c.body, v)
}

// decodeJSON reads one JSON object into v, which must have all its fields.
func decodeJSON(text []byte, v any) error {
	if err := checkJSON(text); err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(v)
	if wrongType, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrongType.Field != "" {
		return invalid(wrongType.Field, "must not be a JSON %s", wrongType.Value)
	}
	if err != nil {
		return invalid("body", "can't be read: %v", err)
	}
	return nil
}

// checkMediaType refuses any other content type than want. Browsers let every site send
// forms and plain text, but ask the node before they send JSON for another site.
func checkMediaType(header http.Header, want string) error {
	text, given := headerValue(header, "Content-Type")
	if !given {
		return nil
	}
	if media, _, err := mime.ParseMediaType(text); err != nil || media != want {
		return refuse(wire.CodeUnsupportedMedia)
	}
	return nil
}
