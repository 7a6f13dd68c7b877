package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/gorilla/mux"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
)

// call is a request and what was read from it so far.
type call struct {
	*http.Request
	route     string   // the path up to arg
	accepted  []string // protocol headers that the endpoint accepts
	arg       string   // the path after the route, decoded
	query     url.Values
	requestID string // empty if the endpoint takes none, or the write has a sequence number instead
	body      []byte

	needs      []fsm.Need // what the caller must be allowed to do; nil if everybody may do it
	ops        int        // number of operations, if the first needs are theirs
	permission permission
	who        fsm.Who  // the caller; if access.require refuses it, this is only for the audit log
	names      []string // of principals, credentials or members that the caller wants to change, if the path has none

	answerHeaders headerValues
	warning       string // for the body of the response to a write

	ticket      admit.Ticket  // what is counted for the call until release
	bodyTimeout time.Duration // Config.BodyTimeout
}

// parse checks the headers and the query, reads the rest of the path, and finds out what the caller
// must be allowed to do.
func (c *call) parse(w http.ResponseWriter, e *endpoint) error {
	if err := checkOrigin(c.Request); err != nil {
		return err
	}
	if err := checkFraming(w, c.Request); err != nil {
		return err
	}
	if err := checkNodeHeaders(c.Request); err != nil {
		return err
	}
	if err := checkHeaders(c.Method, c.Header, e.headers); err != nil {
		return err
	}
	var err error
	if c.query, err = parseQuery(c.URL.RawQuery, e.params); err != nil {
		return err
	}
	if c.arg, err = url.PathUnescape(mux.Vars(c.Request)["arg"]); err != nil {
		return invalid("path", "is not percent-encoded UTF-8")
	}
	if slices.Contains(e.headers, wire.HeaderIdempotencyKey) {
		if err := c.setRequestID(w); err != nil {
			return err
		}
	}
	c.needs, err = e.needs(c)
	return err
}

// key returns the key in the path.
func (c *call) key() (string, error) {
	if problem := fsm.KeyProblem(c.arg); problem != "" {
		return "", invalid("key", "%s", problem)
	}
	return c.arg, nil
}

// resource returns the resource in the path: a key, or a prefix that ends in a slash.
func (c *call) resource() (string, error) {
	if problem := fsm.ResourceProblem(c.arg); problem != "" {
		return "", invalid("resource", "%s", problem)
	}
	return c.arg, nil
}
