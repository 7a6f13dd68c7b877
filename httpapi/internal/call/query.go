package call

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// parseQuery reads a query string. Each parameter must be known. Only those in lists may be repeated.
func parseQuery(raw string, known, lists []string) (url.Values, error) {
	if raw == "" {
		return nil, nil
	}
	query, err := url.ParseQuery(raw)
	if err != nil {
		return nil, problem.Invalid("query", "is malformed")
	}
	for name, values := range query {
		switch {
		case !slices.Contains(known, name):
			return nil, problem.Invalid(problem.Truncate(name), "is not a parameter of this route%s", adviseParameter(name))
		case len(values) > 1 && !slices.Contains(lists, name):
			return nil, problem.Invalid(name, "appears %d times, but may appear only once", len(values))
		}
	}
	return query, nil
}

// adviseParameter returns a sentence for an unknown parameter that people know from other stores, or "".
func adviseParameter(name string) string {
	if !strings.EqualFold(name, "ttl") && !strings.EqualFold(name, "ttlMs") {
		return ""
	}
	return `. For a key with a TTL, POST {"holder":"me","ttlMs":30000,"replace":true,"value":"text"} to ` +
		wire.RouteAcquire + `{key}. For a lock, leave out replace and value`
}

// QueryFlag returns whether a parameter is set, as in ?meta or ?meta=true.
func (c *Call) QueryFlag(name string) (bool, error) {
	if !c.Query.Has(name) {
		return false, nil
	}
	switch c.Query.Get(name) {
	case "", "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, problem.Invalid(name, "must be true or false")
}

// QueryNumber returns a number, and whether the query has it.
func (c *Call) QueryNumber(name string) (n uint64, given bool, err error) {
	if !c.Query.Has(name) {
		return 0, false, nil
	}
	if n, err = wire.ParseNumber(c.Query.Get(name)); err != nil {
		return 0, false, problem.Invalid(name, "%v", err)
	}
	return n, true, nil
}

// QueryDuration returns a duration above zero, or zero if the query has none.
func (c *Call) QueryDuration(name string, most time.Duration) (time.Duration, error) {
	if !c.Query.Has(name) {
		return 0, nil
	}
	d, err := time.ParseDuration(c.Query.Get(name))
	if err != nil || d <= 0 || d > most {
		return 0, problem.Invalid(name, "must be a duration such as 30s, at most %s", most)
	}
	return d, nil
}

// QueryPrefix returns the beginning of a key, which may be empty or end in the middle of a
// segment.
func (c *Call) QueryPrefix(name string) (string, error) {
	text := c.Query.Get(name)
	if len(text) > fsm.MaxKeyBytes || !utf8.ValidString(text) {
		return "", problem.Invalid(name, "must be UTF-8 of at most %d bytes", fsm.MaxKeyBytes)
	}
	return text, nil
}

// maxLayers limits the prefixes of QueryLayers. Each can cost a walk over keys.
const maxLayers = 64

// QueryLayers returns the prefixes in the parameter prefix, which may have several.
func (c *Call) QueryLayers() ([]string, error) {
	layers := strings.SplitN(c.Query.Get("prefix"), wire.LayerSeparator, maxLayers+1)
	if len(layers) > maxLayers || slices.ContainsFunc(layers, func(p string) bool { return len(p) > fsm.MaxKeyBytes || !utf8.ValidString(p) }) {
		return nil, problem.Invalid("prefix", "must be at most %d lines of UTF-8, each of at most %d bytes", maxLayers, fsm.MaxKeyBytes)
	}
	return layers, nil
}

// QueryRequestID returns the request ID in the parameter id.
func (c *Call) QueryRequestID() (string, error) {
	id, err := wire.ParseRequestID(c.Query.Get("id"))
	if err != nil {
		return "", problem.Invalid("id", "%v", err)
	}
	return id, nil
}

// QueryLimit returns how many items a page of a list may have.
func (c *Call) QueryLimit() (int, error) {
	n, given, err := c.QueryNumber("limit")
	switch {
	case err != nil:
		return 0, err
	case !given:
		return wire.DefaultPage, nil
	case n < 1 || n > wire.MaxPage:
		return 0, problem.Invalid("limit", "must be 1 to %d", wire.MaxPage)
	}
	return int(n), nil
}

// QueryPage returns which page of a list is asked for.
func (c *Call) QueryPage() (prefix, after string, limit int, err error) {
	if prefix, err = c.QueryPrefix("prefix"); err != nil {
		return "", "", 0, err
	}
	if after, err = c.QueryPrefix("after"); err != nil {
		return "", "", 0, err
	}
	if limit, err = c.QueryLimit(); err != nil {
		return "", "", 0, err
	}
	return prefix, after, limit, nil
}

// MaxSince is only there to refuse nonsense.
const MaxSince = 100_000 * time.Hour

// QueryTime returns a time in Unix milliseconds, or 0 if the query has none. A duration counts back
// from now.
func (c *Call) QueryTime(name string, now time.Time) (int64, error) {
	if !c.Query.Has(name) {
		return 0, nil
	}
	if at, err := time.Parse(time.RFC3339, c.Query.Get(name)); err == nil {
		return at.UnixMilli(), nil
	}
	ago, err := c.QueryDuration(name, MaxSince)
	if err != nil {
		return 0, problem.Invalid(name, "must be a duration such as 24h, or a time such as 2026-01-31T08:00:00Z")
	}
	return now.Add(-ago).UnixMilli(), nil
}

// IsDryRun reports whether r only asks what would happen.
func IsDryRun(r *http.Request) bool {
	query := r.URL.Query()
	return query.Has("dry-run") && query.Get("dry-run") != "false"
}
