package call

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// usualSilence is for a caller that wants to hear from the node in between, and names no time.
const usualSilence = 20 * time.Second

// PreferredSilence returns after how long the caller of an acquire wants to hear that it still waits, or 0 if
// it wants only the final answer.
func (c *Call) PreferredSilence() time.Duration {
	if _, async := c.preference("respond-async"); !async || IsOnLink(c.Request) { // a link has pings
		return 0
	}
	silence, _ := c.preference("wait")
	return silence
}

// PreferredHeartbeat returns how often the caller of a slow request wants a sign of life, or 0 for never.
func (c *Call) PreferredHeartbeat() time.Duration {
	if !c.Is(Heartbeats) {
		return 0
	}
	if interval, given := c.preference("heartbeat"); given {
		return interval
	}
	return 0
}

// ConfirmsGrant reports whether the caller of an acquire has promised to renew its lease at once, if its key is pending.
func (c *Call) ConfirmsGrant() bool {
	_, confirms := c.preference(wire.PreferConfirm)
	return confirms
}

// WantsAnyStatus reports whether the caller wants the status even if the node serves no clients.
func (c *Call) WantsAnyStatus() bool {
	_, wants := c.preference(wire.PreferAnyStatus)
	return wants
}

// Prefers reports whether the header Prefer has a name.
func (c *Call) Prefers(name string) bool {
	_, given := c.preference(name)
	return given
}

// preference reports whether the header Prefer (RFC 7240) has a name, and returns its value as seconds.
// Preferences are hints, so a value that makes no sense is no error, and means usualSilence.
func (c *Call) preference(wanted string) (d time.Duration, given bool) {
	for preference := range strings.SplitSeq(strings.Join(c.Header[wire.HeaderPrefer], ","), ",") {
		preference, _, _ = strings.Cut(preference, ";")
		name, value, _ := strings.Cut(preference, "=")
		if strings.EqualFold(strings.TrimSpace(name), wanted) {
			given = true
			if seconds, err := strconv.ParseUint(strings.Trim(value, "\" \t"), 10, 32); err == nil {
				d = time.Duration(max(1, seconds)) * time.Second
			}
		}
	}
	return cmp.Or(d, usualSilence), given
}
