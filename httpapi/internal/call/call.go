// Package call reads one request strictly, and has the means to send its answer.
package call

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Call is a request and what was read from it so far.
type Call struct {
	*http.Request
	Route     string   // the path up to arg
	Traits    Traits   // of the endpoint
	Accepted  []string // protocol headers that the endpoint accepts
	Arg       string   // the path after the route, decoded
	Query     url.Values
	RequestID string // empty if the endpoint takes none, or the write has a sequence number instead
	Data      []byte

	Needs      []fsm.Need // what the caller must be allowed to do; nil if everybody may do it
	Ops        int        // number of operations, if the first needs are theirs
	Scope      string     // under which the store records the request; empty if that is not known
	Permission Permission
	Who        fsm.Who  // the caller; if Checker.Require refuses it, this is only for the audit log
	Names      []string // of principals, credentials or members that the caller wants to change, if the path has none

	AnswerHeaders headerValues
	Warning       string // for the body of the response to a write
	IsUrgent      bool   // the node has honoured wire.HeaderNow
	KeyPending    bool   // for the body of the response to an acquire
	Reads         *Reads // for the audit log; nil unless the node audits reads and the endpoint returns values

	// For the audit log. They may be nil.
	Person       *fsm.Person // who the caller is
	PersonRules  *fsm.Access // that have admitted Person, whose session the call itself may end
	Roles        []fsm.Role  // with which Person has signed in
	AccessChange *AccessChange
	ForwardedOp  fsm.Op // that the leader will make of the request

	Ticket      admit.Ticket  // what is counted for the call until release
	BodyTimeout time.Duration // Config.BodyTimeout
}

// AccessChange is what a call does to who may do what, if it is applied.
type AccessChange struct {
	Before, After *fsm.Access
	Exact         bool // no other change can have come between them
}

// Parse checks the headers and the query, which may have params, and decodes the rest of the path. The params
// that are in lists may be repeated.
func (c *Call) Parse(w http.ResponseWriter, params, lists []string, rest string) error {
	if err := checkOrigin(c); err != nil {
		return err
	}
	if err := checkFraming(w, c.Request); err != nil {
		return err
	}
	if err := checkNodeHeaders(c.Request); err != nil {
		return err
	}
	if err := checkHeaders(c.Method, c.Header, c.Accepted); err != nil {
		return err
	}
	var err error
	if c.Query, err = parseQuery(c.URL.RawQuery, params, lists); err != nil && !c.Is(AnyQuery) {
		return err
	}
	if c.Arg, err = url.PathUnescape(rest); err != nil {
		return problem.Invalid("path", "is not percent-encoded UTF-8")
	}
	if slices.Contains(c.Accepted, wire.HeaderIdempotencyKey) {
		return c.setRequestID(w)
	}
	return nil
}

// Key returns the key in the path.
func (c *Call) Key() (string, error) {
	if wrong := fsm.KeyProblem(c.Arg); wrong != "" {
		return "", problem.Invalid("key", "%s", wrong)
	}
	return c.Arg, nil
}

// Resource returns the resource in the path: a key, or a prefix that ends in a slash.
func (c *Call) Resource() (string, error) {
	if wrong := fsm.ResourceProblem(c.Arg); wrong != "" {
		return "", problem.Invalid("resource", "%s", wrong)
	}
	return c.Arg, nil
}

// Permission says that the caller of a request may do what it needs, according to one state.
type Permission struct {
	Granted  bool
	Revision uint64    // State.AccessRevision
	Until    time.Time // when the credential expires; zero for never
	Limits   fsm.PrincipalLimits
	Checked  time.Time

	DefaultInFlight bool // no administrator has set Limits.InFlight
}

// Holds reports whether p is valid by these rules too.
func (p *Permission) Holds(rules *fsm.Access, now time.Time) bool {
	return p.Granted && p.Revision == rules.AccessRevision() && (p.Until.IsZero() || now.Before(p.Until))
}

// Expired returns a channel that gets a value when the credential expires, and a function to stop
// waiting for that.
func (p *Permission) Expired() (expired <-chan time.Time, stop func() bool) {
	if p.Until.IsZero() {
		return nil, func() bool { return false }
	}
	timer := time.NewTimer(time.Until(p.Until))
	return timer.C, timer.Stop
}

// NeedsIn makes scope that of c, and returns a need for each of the rights on it.
func (c *Call) NeedsIn(scope string, rights ...fsm.Right) []fsm.Need {
	c.Scope = scope
	all := make([]fsm.Need, len(rights))
	for i, right := range rights {
		all[i] = fsm.Need{Right: right, Key: scope}
	}
	return all
}

// Point returns the resource and the enforcement point in the path.
func (c *Call) Point() (resource, name string, err error) {
	slash := strings.LastIndexByte(c.Arg, '/')
	if slash < 0 {
		return "", "", problem.Invalid("path", "must name a resource and a point, as in /v1/points/app/db/postgres")
	}
	return c.Arg[:slash], c.Arg[slash+1:], nil
}

// Prefix returns the resource in the path, which must be a prefix.
func (c *Call) Prefix() (string, error) {
	prefix, err := c.Resource()
	if err == nil && !strings.HasSuffix(prefix, "/") {
		return "", problem.Invalid("prefix", "must end in a slash")
	}
	return prefix, err
}

// Release gives up the body, and what is counted for the call. It may be called again.
func (c *Call) Release() {
	c.Ticket.Release()
	c.Data = nil
}

// Finish sends what is left of the answer. Call it before release, so that the call counts until then.
//
// net/http would send a short answer later. Over HTTP/2, a caller can keep it from doing so, on any number
// of streams. Over HTTP/1.1 there is only one answer on each connection.
func (c *Call) Finish(w http.ResponseWriter) {
	if c.ProtoMajor != 2 || ForwardedBy(c.Request) != "" {
		return
	}
	if !c.Permission.Granted && !c.Ticket.HasPrincipal() && c.Ticket.StartStranger(c.Network()) != nil {
		panic(http.ErrAbortHandler) // resets the stream, because no answer can be sent
	}
	if c.Ticket.Waiting() == admit.ForLock && c.Permission.Granted && !c.Ticket.Resume(c.CountsFor()) {
		panic(http.ErrAbortHandler)
	}
	FlushShort(w)
}

// CountsFor returns whose quotas c uses.
func (c *Call) CountsFor() admit.Caller {
	switch {
	case ForwardedBy(c.Request) != "": // the other node has counted it
		return admit.Caller{}
	case c.Needs == nil: // everybody may send it, so nobody has looked who did
		return admit.Caller{Stranger: c.Network()}
	}
	return admit.Caller{Principal: c.Who.Principal, Limits: c.Permission.Limits, MayExceed: c.Permission.DefaultInFlight}
}

// Handler answers a request, or returns why it can't.
type Handler = func(w http.ResponseWriter, c *Call) error
