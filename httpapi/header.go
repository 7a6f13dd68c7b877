package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/randomid"
)

// protocolHeaders change what a request does. Each is refused where the endpoint doesn't
// accept it.
var protocolHeaders = []string{
	wire.HeaderToken, wire.HeaderIdempotencyKey, wire.HeaderRequestID, wire.HeaderRequestBase,
	wire.HeaderSequence, wire.HeaderIfMatch, wire.HeaderIfNoneMatch, wire.HeaderReason, wire.HeaderLastEventID,
	"If-Unmodified-Since", // no endpoint accepts it, because two values can have the same date
}

// singleHeaders may appear only once in any request.
var singleHeaders = append([]string{"Content-Type", wire.HeaderStore}, protocolHeaders...)

// nodePrefix begins the names of headers that only nodes set. With one of them, a client could pretend
// that a node vouches for it.
const nodePrefix = "Fencekv-"

// checkNodeHeaders refuses headers of nodes in the request of a client.
func checkNodeHeaders(r *http.Request) error {
	if forwardedBy(r) != "" {
		return nil
	}
	for name := range r.Header {
		if strings.HasPrefix(name, nodePrefix) {
			return invalid(truncate(name), "is only for nodes")
		}
	}
	return nil
}

func checkHeaders(method string, header http.Header, accepted []string) error {
	for _, name := range singleHeaders {
		isList := name == wire.HeaderIfNoneMatch && !mutates(method)
		if n := len(header[name]); n > 1 && !isList {
			return invalid(name, "appears %d times, but may appear only once", n)
		}
	}
	for _, name := range protocolHeaders {
		if len(header[name]) > 0 && !slices.Contains(accepted, name) {
			return invalid(name, "is not a header of this route")
		}
	}
	return nil
}

// headerValue returns the value of a header, and whether it is there. It may be empty.
func headerValue(header http.Header, name string) (string, bool) {
	values := header[name]
	if len(values) == 0 {
		return "", false
	}
	return values[0], true
}

// headerNumber returns the number in a header, and whether it is there.
func headerNumber(header http.Header, name string, least uint64) (n uint64, given bool, err error) {
	text, given := headerValue(header, name)
	if !given {
		return 0, false, nil
	}
	n, err = wire.ParseNumber(text)
	if err != nil {
		return 0, false, invalid(name, "%v", err)
	}
	if n < least {
		return 0, false, invalid(name, "must be at least %d", least)
	}
	return n, true, nil
}

// setRequestID reads the request ID, or generates one. It also puts the ID on the answer,
// because a caller that doesn't know the outcome needs it. A write with a sequence number
// needs no ID, and without one the store saves the record of the request.
func (c *call) setRequestID(w http.ResponseWriter) error {
	id, hasKey := headerValue(c.Header, wire.HeaderIdempotencyKey)
	alias, hasAlias := headerValue(c.Header, wire.HeaderRequestID)
	_, hasSequence := headerValue(c.Header, wire.HeaderSequence)
	name := wire.HeaderIdempotencyKey
	switch {
	case hasKey && hasAlias:
		return invalid(wire.HeaderRequestID, "means the same as %s. Send only one of them", wire.HeaderIdempotencyKey)
	case hasAlias:
		name, id = wire.HeaderRequestID, alias
	case !hasKey && hasSequence:
		return nil
	case !hasKey:
		id = randomid.New()
	}
	var err error
	if c.requestID, err = wire.ParseRequestID(id); err != nil {
		return invalid(name, "%v", err)
	}
	c.answerHeaders.set(w.Header(), wire.HeaderIdempotencyKey, wire.FormatRequestID(c.requestID))
	return nil
}

// request returns the headers that every mutation can have.
func (c *call) request() (fsm.Request, error) {
	base, hasBase, err := headerNumber(c.Header, wire.HeaderRequestBase, 0)
	if err != nil {
		return fsm.Request{}, err
	}
	reason, _ := headerValue(c.Header, wire.HeaderReason)
	if !isReason(reason) {
		return fsm.Request{}, invalid(wire.HeaderReason, "must be UTF-8 without control characters")
	}
	return c.newRequest(base, hasBase, reason), nil
}

func isReason(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// newRequest returns what the command of c says about its request and its caller.
func (c *call) newRequest(base uint64, hasBase bool, reason string) fsm.Request {
	return fsm.Request{
		ID: c.requestID, Base: base, HasBase: hasBase, Reason: reason,
		Author: c.who.Principal, Credential: c.who.Credential, Issued: c.who.Issued,
	}
}

// token returns the fencing token of a request that must have one.
func (c *call) token() (uint64, error) {
	token, given, err := headerNumber(c.Header, wire.HeaderToken, 1)
	if err == nil && !given {
		err = invalid(wire.HeaderToken, "is missing")
	}
	return token, err
}

// writeConditions are the headers that decide whether a write of one key is applied.
type writeConditions struct {
	condition fsm.Condition
	token     uint64 // 0 for none
	sequence  uint64 // 0 for none
}

func (c *call) writeConditions() (conditions writeConditions, err error) {
	if conditions.condition, err = c.precondition(); err != nil {
		return writeConditions{}, err
	}
	if conditions.token, _, err = headerNumber(c.Header, wire.HeaderToken, 1); err != nil {
		return writeConditions{}, err
	}
	if conditions.sequence, _, err = headerNumber(c.Header, wire.HeaderSequence, 1); err != nil {
		return writeConditions{}, err
	}
	return conditions, nil
}

// precondition reads If-Match and If-None-Match.
func (c *call) precondition() (fsm.Condition, error) {
	match, hasMatch := headerValue(c.Header, wire.HeaderIfMatch)
	none, hasNone := headerValue(c.Header, wire.HeaderIfNoneMatch)
	switch {
	case hasMatch && hasNone:
		return fsm.Condition{}, invalid(wire.HeaderIfNoneMatch, "contradicts %s. Send only one of them", wire.HeaderIfMatch)
	case hasNone && none != "*":
		return fsm.Condition{}, invalid(wire.HeaderIfNoneMatch, "must be * on a write")
	case hasNone:
		return fsm.Condition{Absent: true}, nil
	case !hasMatch:
		return fsm.Condition{}, nil
	case match == "*":
		return fsm.Condition{Exists: true}, nil
	}
	if strings.HasPrefix(match, "W/") {
		return fsm.Condition{}, invalid(wire.HeaderIfMatch, "can't have a weak ETag. Send the revision without the W/ that a proxy may have added")
	}
	revision, err := wire.ParseETag(match)
	if err != nil {
		return fsm.Condition{}, invalid(wire.HeaderIfMatch, "%v, or *", err)
	}
	return ifRevision(revision), nil
}

// ifRevision requires a revision of a key. A key that doesn't exist is reported with revision 0, so
// that means that it must not exist.
func ifRevision(revision uint64) fsm.Condition {
	return fsm.Condition{Revision: revision, Absent: revision == 0}
}

// storedType returns the content type that is stored with a value. The type of a form counts as
// none, because curl sends it unless the user names another.
func storedType(text string, given bool) (string, error) {
	if !given {
		return "", nil
	}
	if problem := fsm.ContentTypeProblem(text); problem != "" {
		return "", invalid("Content-Type", "%s", problem)
	}
	if media, _, _ := strings.Cut(text, ";"); strings.EqualFold(strings.TrimSpace(media), "application/x-www-form-urlencoded") {
		return "", nil
	}
	return text, nil
}
