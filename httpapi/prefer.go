package httpapi

import (
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// usualSilence is for a caller that prefers respond-async, and names no time.
const usualSilence = 20 * time.Second

// preferredSilence returns after how long the caller wants to hear that it still waits (RFC 7240), or 0 if it
// wants only the final answer. Preferences are hints, so those that make no sense are no error.
func (c *call) preferredSilence() time.Duration {
	async, silence := false, usualSilence
	for preference := range strings.SplitSeq(strings.Join(c.Header[wire.HeaderPrefer], ","), ",") {
		preference, _, _ = strings.Cut(preference, ";")
		name, value, _ := strings.Cut(preference, "=")
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "respond-async":
			async = true
		case "wait":
			if seconds, err := strconv.ParseUint(strings.Trim(value, "\" \t"), 10, 32); err == nil {
				silence = time.Duration(max(1, seconds)) * time.Second
			}
		}
	}
	if !async || isOnLink(c.Request) { // a link has pings
		return 0
	}
	return silence
}
