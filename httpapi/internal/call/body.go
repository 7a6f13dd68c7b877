package call

import (
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"runtime"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

const (
	MaxJSONBody = 64 << 10 // for all routes that name no other limit

	// MaxTxnBody has room for the largest transaction. wire.MakeValue makes values at most
	// twice as long, and each operation has a few names and numbers.
	MaxTxnBody = 3 * fsm.MaxTxnBytes

	// FirstBodyPart is how much memory a body gets before any of it has arrived.
	FirstBodyPart = 64 << 10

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
			return problem.New(wire.CodeUnsupportedMedia)
		}
	}
	if !Mutates(r.Method) && (r.ContentLength != 0 || len(r.TransferEncoding) > 0) {
		CloseAfter(w, r)
		return problem.Invalid("body", "must be empty on a %s", r.Method)
	}
	return nil
}

// CloseAfter closes the connection after the answer, because the rest of the body is not read. HTTP/2 only
// ends the stream. If its connection ended too, curl would say that the answer is incomplete.
func CloseAfter(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
}

// DiscardBody reads what is left of a refused body, for a moment, if the caller wants the connection closed
// after the answer. net/http would close it at once, and the kernel would reset it because of the unread
// bytes. The caller may then never see the answer, and nginx takes the node for broken.
func DiscardBody(w http.ResponseWriter, r *http.Request) {
	if r.Close && r.ProtoMajor == 1 && r.ContentLength != 0 && r.Header.Get("Expect") == "" {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(discardTime))
		io.Copy(io.Discard, r.Body)
	}
}

// ReadBody reads the body, of at most so many bytes.
func (c *Call) ReadBody(w http.ResponseWriter, most int64) error {
	if c.ContentLength == 0 {
		// Set no read deadline here. net/http is already waiting for the caller to hang up,
		// and would mistake the deadline for that.
		return nil
	}
	if c.ContentLength > most {
		CloseAfter(w, c.Request)
		return TooLarge(most)
	}
	patience := c.BodyTimeout
	if c.Needs == nil { // a stranger, and the body is short
		patience = min(patience, HeaderTimeout)
	}
	if patience < RequestTimeout { // otherwise the server's own deadline comes first
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(patience))
	}
	body := c.Body
	if c.ContentLength < 0 { // readAll never reads beyond a known length
		body = http.MaxBytesReader(w, body, most)
	}
	err := c.readAll(body, most)
	if err == nil {
		return nil
	}
	if _, exceeded := errors.AsType[*http.MaxBytesError](err); exceeded {
		return TooLarge(most)
	}
	CloseAfter(w, c.Request)
	if refusal, ok := errors.AsType[*admit.Refusal](err); ok {
		return refusal
	}
	return problem.Invalid("body", "ended early or did not arrive within %s", patience)
}

// readAll reads the body. Its memory grows with what has arrived, so nobody can use up memory by only
// announcing long bodies.
func (c *Call) readAll(r io.Reader, most int64) error {
	length := c.ContentLength
	if length < 0 { // unknown
		length = most + 1 // one more to see the end
	}
	for {
		have, room := int64(len(c.Data)), int64(cap(c.Data))
		if have == room {
			room = min(length, max(2*have, FirstBodyPart))
			if err := c.Ticket.HoldBody(room); err != nil {
				return err
			}
			c.Data = withCapacity(c.Data, room)
		}
		n, err := r.Read(c.Data[have:room])
		c.Data = c.Data[:have+int64(n)]
		switch {
		case int64(len(c.Data)) == c.ContentLength, errors.Is(err, io.EOF) && c.ContentLength < 0:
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

// ReplaceBody lets c read its body from another source. It copies the request, which belongs to net/http.
func (c *Call) ReplaceBody(body io.ReadCloser) {
	c.Request = c.WithContext(c.Context())
	c.Body = body
}

// ReleaseBody gives up the body and its memory.
func (c *Call) ReleaseBody() {
	c.Ticket.HoldBody(0)
	c.Data = nil
}

// TooLarge returns the problem of a body above the limit.
func TooLarge(limit int64) *problem.Problem {
	return &problem.Problem{Code: wire.CodeTooLarge, Detail: fmt.Sprintf("the body is longer than %d bytes", limit), Facts: wire.Facts{Limit: "body", Bound: limit}}
}

// ReadEmptyBody makes sure that the request has no body.
func (c *Call) ReadEmptyBody(w http.ResponseWriter) error {
	if err := c.ReadBody(w, MaxJSONBody); err != nil {
		return err
	}
	if len(c.Data) > 0 {
		return problem.Invalid("body", "must be empty")
	}
	return nil
}

// ReadJSON reads a body that is one JSON object into v.
func (c *Call) ReadJSON(w http.ResponseWriter, most int64, v any) error {
	if err := CheckMediaType(c.Header, wire.TypeJSON); err != nil {
		return err
	}
	if err := c.ReadBody(w, most); err != nil {
		return err
	}
	return DecodeJSON(c.Data, v)
}

// DecodeJSON reads one JSON object into v, which must have all its fields.
func DecodeJSON(text []byte, v any) error {
	if err := checkJSON(text); err != nil {
		return err
	}
	err := jsonerror.UnmarshalKnown(text, v)
	if wrongType, ok := errors.AsType[*jsonerror.TypeError](err); ok && wrongType.Field != "" {
		return problem.Invalid(wrongType.Field, "must not be %s%s", describeKind(wrongType), adviseType(wrongType.Want))
	}
	if err != nil {
		return problem.Invalid("body", "can't be read: %v", err)
	}
	return nil
}

// describeKind names a value that doesn't fit its field. It leaves out a number, which may be a password.
func describeKind(wrong *jsonerror.TypeError) string {
	zero := reflect.Zero(wrong.Want)
	takesNumbers := zero.CanInt() || zero.CanUint() || zero.CanFloat()
	if takesNumbers && wrong.Kind == "number" {
		return "this JSON number"
	}
	return "a JSON " + wrong.Kind
}

// adviseType returns a sentence that says what belongs in place of a value of the wrong type, or "".
func adviseType(wanted reflect.Type) string {
	const advice = ". Replace it with "
	for wanted.Kind() == reflect.Pointer {
		wanted = wanted.Elem()
	}
	switch wanted.Kind() {
	case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint32, reflect.Uint64:
		return advice + "an integer: at most 15 digits, without quotes, a sign or a decimal point"
	case reflect.Float64:
		return advice + "a number"
	case reflect.Bool:
		return advice + "true or false, without quotes"
	case reflect.String:
		return advice + "a string"
	case reflect.Struct, reflect.Map:
		return advice + "an object"
	case reflect.Slice:
		if wanted.Elem().Kind() == reflect.Uint8 {
			return advice + "a string in base64"
		}
		return advice + "an array"
	}
	return ""
}

// CheckMediaType refuses any other content type than want. Browsers let every site send
// forms and plain text, but ask the node before they send JSON for another site.
func CheckMediaType(header http.Header, want string) error {
	text, given := HeaderValue(header, "Content-Type")
	if !given {
		return nil
	}
	if media, _, err := mime.ParseMediaType(text); err != nil || media != want {
		return problem.New(wire.CodeUnsupportedMedia)
	}
	return nil
}

// UploadReader moves the deadline of a request with each read. An upload may take long, but
// the caller must keep sending.
type UploadReader struct {
	From    io.Reader
	Control *http.ResponseController
	Timeout time.Duration
	End     time.Time // of the whole upload; zero for none
	Err     error     // why the upload failed
}

// Read implements io.Reader.
func (u *UploadReader) Read(b []byte) (int, error) {
	deadline := time.Now().Add(u.Timeout)
	if !u.End.IsZero() && u.End.Before(deadline) {
		deadline = u.End
	}
	u.Control.SetReadDeadline(deadline)
	n, err := u.From.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		u.Err = err
	}
	return n, err
}
