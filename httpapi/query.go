package httpapi

import (
	"net/url"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// parseQuery reads a query string. Each parameter must be known and may appear only once.
func parseQuery(raw string, known []string) (url.Values, error) {
	if raw == "" {
		return nil, nil
	}
	query, err := url.ParseQuery(raw)
	if err != nil {
		return nil, invalid("query", "is malformed")
	}
	for name, values := range query {
		switch {
		case !slices.Contains(known, name):
			return nil, invalid(truncate(name), "is not a parameter of this route")
		case len(values) > 1:
			return nil, invalid(name, "appears %d times, but may appear only once", len(values))
		}
	}
	return query, nil
}

// queryFlag returns whether a parameter is set, as in ?meta or ?meta=true.
func (c *call) queryFlag(name string) (bool, error) {
	if !c.query.Has(name) {
		return false, nil
	}
	switch c.query.Get(name) {
	case "", "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, invalid(name, "must be true or false")
}

// queryNumber returns a number, and whether the query has it.
func (c *call) queryNumber(name string) (n uint64, given bool, err error) {
	if !c.query.Has(name) {
		return 0, false, nil
	}
	if n, err = wire.ParseNumber(c.query.Get(name)); err != nil {
		return 0, false, invalid(name, "%v", err)
	}
	return n, true, nil
}

// queryDuration returns a duration above zero, or zero if the query has none.
func (c *call) queryDuration(name string, most time.Duration) (time.Duration, error) {
	if !c.query.Has(name) {
		return 0, nil
	}
	d, err := time.ParseDuration(c.query.Get(name))
	if err != nil || d <= 0 || d > most {
		return 0, invalid(name, "must be a duration such as 30s, at most %s", most)
	}
	return d, nil
}

// queryPrefix returns the beginning of a key, which may be empty or end in the middle of a
// segment.
func (c *call) queryPrefix(name string) (string, error) {
	text := c.query.Get(name)
	if len(text) > fsm.MaxKeyBytes || !utf8.ValidString(text) {
		return "", invalid(name, "must be UTF-8 of at most %d bytes", fsm.MaxKeyBytes)
	}
	return text, nil
}

// queryRequestID returns the request ID in the parameter id.
func (c *call) queryRequestID() (string, error) {
	id, err := wire.ParseRequestID(c.query.Get("id"))
	if err != nil {
		return "", invalid("id", "%v", err)
	}
	return id, nil
}

// queryLimit returns how many items a page of a list may have.
func (c *call) queryLimit() (int, error) {
	n, given, err := c.queryNumber("limit")
	switch {
	case err != nil:
		return 0, err
	case !given:
		return wire.DefaultPage, nil
	case n < 1 || n > wire.MaxPage:
		return 0, invalid("limit", "must be 1 to %d", wire.MaxPage)
	}
	return int(n), nil
}

// queryPage returns which page of a list is asked for.
func (c *call) queryPage() (prefix, after string, limit int, err error) {
	if prefix, err = c.queryPrefix("prefix"); err != nil {
		return "", "", 0, err
	}
	if after, err = c.queryPrefix("after"); err != nil {
		return "", "", 0, err
	}
	if limit, err = c.queryLimit(); err != nil {
		return "", "", 0, err
	}
	return prefix, after, limit, nil
}
