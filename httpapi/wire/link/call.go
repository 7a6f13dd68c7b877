package link

import (
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Op says what a Call does.
type Op byte

// The operations with a compact form.
const (
	Get Op = iota
	Put
	Delete
	Acquire // without a wait or delegates
	Renew
	Release
	Ops // their number
)

// Route returns the HTTP method of op, and its path without the key.
func (op Op) Route() (method, route string) {
	switch op {
	case Get:
		return http.MethodGet, wire.RouteKV + "/"
	case Put:
		return http.MethodPut, wire.RouteKV + "/"
	case Delete:
		return http.MethodDelete, wire.RouteKV + "/"
	case Acquire:
		return http.MethodPost, wire.RouteAcquire
	case Renew:
		return http.MethodPost, wire.RouteRenew
	}
	return http.MethodPost, wire.RouteRelease
}

// Condition says in which state the key of a write must be.
type Condition byte

// The conditions.
const (
	Always Condition = iota
	IfRevision
	IfExists
	IfAbsent
)

// Call is the compact form of an HTTP request. Only the fields of its Op are sent.
type Call struct {
	Op  Op
	Key string // or resource

	Stale bool // Get

	// All but Get.
	RequestID string
	HasBase   bool
	Base      uint64

	// Put and Delete.
	HasToken bool
	Token    uint64
	Sequence uint64
	If       Condition
	Revision uint64 // with IfRevision
	Reason   string

	// Put.
	ContentType string
	Value       []byte

	// Acquire.
	TTLMs   int64
	IfToken uint64
	Holder  string
	Fence   string

	LeaseID string // Renew and Release
}

// Append appends c as a payload.
func (c *Call) Append(to []byte) []byte {
	to = appendTexts(append(to, byte(c.Op)), c.Key)
	if c.Op == Get {
		return appendNumbers(to, packFlags(c.Stale))
	}
	to = appendNumbers(appendTexts(to, c.RequestID), packFlags(c.HasBase), c.Base)
	switch c.Op {
	case Acquire:
		return appendTexts(appendNumbers(to, uint64(c.TTLMs), c.IfToken), c.Holder, c.Fence)
	case Renew, Release:
		return appendTexts(to, c.LeaseID)
	}
	to = appendTexts(appendNumbers(to, packFlags(c.HasToken), c.Token, c.Sequence, uint64(c.If), c.Revision), c.Reason)
	if c.Op == Put {
		to = append(appendTexts(to, c.ContentType), c.Value...)
	}
	return to
}

// Parse reads a payload into c.
func (c *Call) Parse(payload []byte) error {
	f := fields{rest: payload}
	*c = Call{Op: Op(f.numberUpTo(uint64(Ops - 1))), Key: f.text()}
	if c.Op == Get {
		f.flags(&c.Stale)
		return f.end()
	}
	c.RequestID = f.text()
	f.flags(&c.HasBase)
	c.Base = f.number()
	switch c.Op {
	case Acquire:
		c.TTLMs, c.IfToken, c.Holder, c.Fence = int64(f.number()), f.number(), f.text(), f.text()
	case Renew, Release:
		c.LeaseID = f.text()
	default:
		f.flags(&c.HasToken)
		c.Token, c.Sequence = f.number(), f.number()
		c.If, c.Revision, c.Reason = Condition(f.numberUpTo(uint64(IfAbsent))), f.number(), f.text()
	}
	if c.Op == Put {
		c.ContentType, c.Value = f.text(), f.value()
	}
	if c.Base != 0 && !c.HasBase || c.Token != 0 && !c.HasToken || c.Revision != 0 && c.If != IfRevision {
		f.fail() // the caller would rely on a number that has no effect
	}
	return f.end()
}

// Acquire returns the body of an acquire.
func (c *Call) Acquire() wire.Acquire {
	return wire.Acquire{Holder: c.Holder, TTLMs: c.TTLMs, Fence: c.Fence, IfToken: c.IfToken}
}

// HTTP returns the request that c means. The method is that of c.Op.Route.
func (c *Call) HTTP() (path string, query url.Values, header http.Header, body []byte) {
	header, body = c.Header(), c.Value
	var object any
	switch c.Op {
	case Acquire:
		object = c.Acquire()
	case Renew:
		object = wire.Renew{LeaseID: c.LeaseID}
	case Release:
		object = wire.Release{LeaseID: c.LeaseID}
	}
	if object != nil {
		body, _ = json.Marshal(object) // strings and numbers can always be encoded
		header.Set("Content-Type", wire.TypeJSON)
	}
	if c.Stale {
		query = url.Values{"consistency": {"stale"}}
	}
	_, route := c.Op.Route()
	return route + wire.KeyPath(c.Key), query, header, body
}

// Header returns those fields of c that are headers in HTTP.
func (c *Call) Header() http.Header {
	header := http.Header{}
	set := func(given bool, name, value string) {
		if given {
			header[name] = []string{value}
		}
	}
	set(c.RequestID != "", wire.HeaderRequestID, wire.FormatRequestID(c.RequestID))
	set(c.HasBase, wire.HeaderRequestBase, wire.FormatNumber(c.Base))
	set(c.HasToken, wire.HeaderToken, wire.FormatNumber(c.Token))
	set(c.Sequence != 0, wire.HeaderSequence, wire.FormatNumber(c.Sequence))
	set(c.If == IfRevision, wire.HeaderIfMatch, wire.FormatETag(c.Revision))
	set(c.If == IfExists, wire.HeaderIfMatch, "*")
	set(c.If == IfAbsent, wire.HeaderIfNoneMatch, "*")
	set(c.Reason != "", wire.HeaderReason, c.Reason)
	set(c.ContentType != "", "Content-Type", c.ContentType)
	return header
}

// Result is the compact answer to a Call that succeeded. A node may send a Response instead, and
// does so for a replay.
type Result struct {
	Created, Continuity bool

	Revision                 uint64 // of the change, or of the store on a Get
	Version, Token, MaxToken uint64

	// Changes.
	ClockMs, WallMs, TTLMs, RemainingMs int64
	Holder, LeaseID, Fence              string

	// Get.
	ValueRevision uint64
	AgeMs         int64
	ContentType   string // empty if the writer gave none
	Value         []byte
}

// Append appends r as the payload that answers op.
func (r *Result) Append(to []byte, op Op) []byte {
	to = appendNumbers(to, r.Revision, r.Version, r.Token, r.MaxToken)
	if op == Get {
		return append(appendTexts(appendNumbers(to, r.ValueRevision, uint64(r.AgeMs)), r.ContentType), r.Value...)
	}
	to = appendNumbers(to, packFlags(r.Created, r.Continuity), uint64(r.ClockMs), uint64(r.WallMs))
	if op == Acquire || op == Renew {
		to = appendTexts(appendNumbers(to, uint64(r.TTLMs), uint64(r.RemainingMs)), r.Holder)
	}
	if op == Acquire {
		to = appendTexts(to, r.LeaseID, r.Fence)
	}
	return to
}

// Parse reads the payload that answers op into r.
func (r *Result) Parse(payload []byte, op Op) error {
	f := fields{rest: payload}
	*r = Result{Revision: f.number(), Version: f.number(), Token: f.number(), MaxToken: f.number()}
	if op == Get {
		r.ValueRevision, r.AgeMs, r.ContentType, r.Value = f.number(), int64(f.number()), f.text(), f.value()
		return f.end()
	}
	f.flags(&r.Created, &r.Continuity)
	r.ClockMs, r.WallMs = int64(f.number()), int64(f.number())
	if op == Acquire || op == Renew {
		r.TTLMs, r.RemainingMs, r.Holder = int64(f.number()), int64(f.number()), f.text()
	}
	if op == Acquire {
		r.LeaseID, r.Fence = f.text(), f.text()
	}
	return f.end()
}
