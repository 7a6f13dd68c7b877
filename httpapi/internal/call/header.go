package call

import (
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// protocolHeaders change what a request does. Each is refused where the endpoint doesn't
// accept it. Request-Id is not among them, because tracers add it to every request.
var protocolHeaders = []string{
	wire.HeaderToken, wire.HeaderIdempotencyKey, wire.HeaderRequestBase,
	wire.HeaderSequence, wire.HeaderIfMatch, wire.HeaderIfNoneMatch, wire.HeaderReason, wire.HeaderChangeID, wire.HeaderNow,
	wire.HeaderLastEventID,
	"If-Unmodified-Since", // no endpoint accepts it, because two values can have the same date
}

// singleHeaders may appear only once in any request.
var singleHeaders = append([]string{"Content-Type", wire.HeaderStore}, protocolHeaders...)

// nodePrefix begins the names of headers that only nodes set. With one of them, a client could pretend
// that a node vouches for it.
const nodePrefix = "Fencekv-"

// checkNodeHeaders refuses headers of nodes in the request of a client.
func checkNodeHeaders(r *http.Request) error {
	if ForwardedBy(r) != "" {
		return nil
	}
	for name := range r.Header {
		if strings.HasPrefix(name, nodePrefix) {
			return problem.Invalid(problem.Truncate(name), "is only for nodes")
		}
	}
	return nil
}

func checkHeaders(method string, header http.Header, accepted []string) error {
	for _, name := range singleHeaders {
		isList := name == wire.HeaderIfNoneMatch && !Mutates(method)
		if n := len(header[name]); n > 1 && !isList {
			return problem.Invalid(name, "appears %d times, but may appear only once", n)
		}
	}
	for _, name := range protocolHeaders {
		if len(header[name]) > 0 && !slices.Contains(accepted, name) {
			return problem.Invalid(name, "is not a header of this route")
		}
	}
	return nil
}

// HeaderValue returns the value of a header, and whether it is there. It may be empty.
func HeaderValue(header http.Header, name string) (string, bool) {
	values := header[name]
	if len(values) == 0 {
		return "", false
	}
	return values[0], true
}

// IsUnnamedGoProgram reports whether r has the User-Agent that Go sends by default.
func IsUnnamedGoProgram(r *http.Request) bool {
	return strings.HasPrefix(r.UserAgent(), "Go-http-client/")
}

// HeaderNumber returns the number in a header, and whether it is there.
func HeaderNumber(header http.Header, name string, least uint64) (n uint64, given bool, err error) {
	text, given := HeaderValue(header, name)
	if !given {
		return 0, false, nil
	}
	n, err = wire.ParseNumber(text)
	if err != nil {
		return 0, false, problem.Invalid(name, "%v", err)
	}
	if n < least {
		return 0, false, problem.Invalid(name, "must be at least %d", least)
	}
	return n, true, nil
}

// StoreRequest returns the headers that every mutation can have.
func (c *Call) StoreRequest() (fsm.Request, error) {
	base, hasBase, err := HeaderNumber(c.Header, wire.HeaderRequestBase, 0)
	if err != nil {
		return fsm.Request{}, err
	}
	reason, _ := HeaderValue(c.Header, wire.HeaderReason)
	if !IsReason(reason) {
		return fsm.Request{}, problem.Invalid(wire.HeaderReason, "must be UTF-8 without control characters")
	}
	if now, given := HeaderValue(c.Header, wire.HeaderNow); given && now != "true" && now != "false" {
		return fsm.Request{}, problem.Invalid(wire.HeaderNow, "must be true or false")
	}
	return c.NewRequest(base, hasBase, reason), nil
}

// WantsNow reports whether the caller asks for an urgent write. StoreRequest refuses a wrong value of that header.
func (c *Call) WantsNow() bool {
	now, _ := HeaderValue(c.Header, wire.HeaderNow)
	return now == "true"
}

// IsReason reports whether text may be the reason of a change.
func IsReason(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// NewRequest returns what the command of c says about its request and its caller.
func (c *Call) NewRequest(base uint64, hasBase bool, reason string) fsm.Request {
	return fsm.Request{
		ID: c.RequestID, Base: base, HasBase: hasBase, Reason: reason,
		Author: c.Who.Principal, Credential: c.Who.Credential, Issued: c.Who.Issued,
	}
}

// Token returns the fencing token of a request that must have one.
func (c *Call) Token() (uint64, error) {
	token, given, err := HeaderNumber(c.Header, wire.HeaderToken, 1)
	if err == nil && !given {
		err = problem.Invalid(wire.HeaderToken, "is missing")
	}
	return token, err
}

// writeConditions are the headers that decide whether a write of one key is applied.
type writeConditions struct {
	Condition fsm.Condition
	Token     uint64 // 0 for none
	Sequence  uint64 // 0 for none
}

// WriteConditions reads the token, the sequence number and the precondition of a write.
func (c *Call) WriteConditions() (conditions writeConditions, err error) {
	if conditions.Condition, err = c.precondition(); err != nil {
		return writeConditions{}, err
	}
	if conditions.Token, _, err = HeaderNumber(c.Header, wire.HeaderToken, 1); err != nil {
		return writeConditions{}, err
	}
	if conditions.Sequence, _, err = HeaderNumber(c.Header, wire.HeaderSequence, 1); err != nil {
		return writeConditions{}, err
	}
	return conditions, nil
}

// precondition reads If-Match and If-None-Match.
func (c *Call) precondition() (fsm.Condition, error) {
	match, hasMatch := HeaderValue(c.Header, wire.HeaderIfMatch)
	none, hasNone := HeaderValue(c.Header, wire.HeaderIfNoneMatch)
	switch {
	case hasMatch && hasNone:
		return fsm.Condition{}, problem.Invalid(wire.HeaderIfNoneMatch, "contradicts %s. Send only one of them", wire.HeaderIfMatch)
	case hasNone && none != "*":
		return fsm.Condition{}, problem.Invalid(wire.HeaderIfNoneMatch, "must be * on a write")
	case hasNone:
		return fsm.Condition{Absent: true}, nil
	case !hasMatch:
		return fsm.Condition{}, nil
	case match == "*":
		return fsm.Condition{Exists: true}, nil
	}
	revision, err := wire.ParseETag(match)
	if err != nil {
		return fsm.Condition{}, problem.Invalid(wire.HeaderIfMatch, "%v, or *", err)
	}
	return IfRevision(revision), nil
}

// IfRevision requires a revision of a key. A key that doesn't exist is reported with revision 0, so
// that means that it must not exist.
func IfRevision(revision uint64) fsm.Condition {
	return fsm.Condition{Revision: revision, Absent: revision == 0}
}

// StoredType returns the content type that is stored with a value. The type of a form counts as
// none, because curl sends it unless the user names another.
func StoredType(text string, given bool) (string, error) {
	if !given {
		return "", nil
	}
	if wrong := fsm.ContentTypeProblem(text); wrong != "" {
		return "", problem.Invalid("Content-Type", "%s", wrong)
	}
	if media, _, _ := strings.Cut(text, ";"); strings.EqualFold(strings.TrimSpace(media), "application/x-www-form-urlencoded") {
		return "", nil
	}
	return text, nil
}

// Authorization returns the Authorization header of r. OpenTofu and Terraform send the secret as a
// password, so on their route it turns that into a bearer token. Other routes refuse passwords,
// because browsers remember them and add them to requests by themselves.
func Authorization(r *Call) string {
	if r.Is(ForTerraform) {
		if _, password, basic := r.BasicAuth(); basic {
			return "Bearer " + password
		}
	}
	return r.Header.Get("Authorization")
}

// Mutates reports whether requests with this method can change the store. Their answers have
// an outcome.
func Mutates(method string) bool {
	switch method {
	case http.MethodPut, http.MethodPost, http.MethodDelete, wire.MethodLock, wire.MethodUnlock:
		return true
	}
	return false
}
