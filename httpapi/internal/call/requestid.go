package call

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// setRequestID reads the request ID, or generates one. It also puts the ID on the answer,
// because a caller that doesn't know the outcome needs it. A write with a sequence number
// needs no ID, and without one the store saves the record of the request.
func (c *Call) setRequestID(w http.ResponseWriter) (err error) {
	name := wire.HeaderIdempotencyKey
	id, given := HeaderValue(c.Header, name)
	if !given {
		name = wire.HeaderRequestID
		if id, given, err = c.aliasID(); err != nil {
			return err
		}
	}
	if !given {
		if _, hasSequence := HeaderValue(c.Header, wire.HeaderSequence); hasSequence {
			return nil
		}
		id = randomid.New()
	}
	if c.RequestID, err = wire.ParseRequestID(id); err != nil {
		return problem.Invalid(name, "%v", err)
	}
	c.AnswerHeaders.Set(w.Header(), wire.HeaderIdempotencyKey, wire.FormatRequestID(c.RequestID))
	return nil
}

// aliasID returns the request ID in Request-Id. Tracers use a header of that name too, and may give several
// requests the same value. As a request ID, that would turn the second write into a replay of the first.
func (c *Call) aliasID() (id string, given bool, err error) {
	values := c.Header[wire.HeaderRequestID]
	for _, value := range values {
		if isTraceID(value) && (len(values) > 1 || !c.meansRequestID()) {
			continue
		}
		if given {
			return "", false, problem.Invalid(wire.HeaderRequestID, "appears %d times, but may appear only once", len(values))
		}
		id, given = value, true
	}
	return id, given, nil
}

// meansRequestID reports whether Request-Id is known to be a request ID, whatever it looks like.
func (c *Call) meansRequestID() bool {
	return len(c.Header[wire.HeaderRequestBase]) > 0 || ForwardedBy(c.Request) != "" || IsOnLink(c.Request)
}

// traceID matches the hierarchical IDs of .NET and Application Insights, and a W3C traceparent.
// deploy/nginx/fencekv.conf has the same pattern.
var traceID = regexp.MustCompile(`^(\|[\w+/=-]+\.|00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$)`)

func isTraceID(value string) bool {
	return (strings.HasPrefix(value, "|") || strings.HasPrefix(value, "00-")) && traceID.MatchString(value)
}
