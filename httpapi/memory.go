package httpapi

import (
	"fmt"
	"sync/atomic"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// memoryLimit limits the memory that all calls together use for one purpose. One principal gets only a
// part of it.
type memoryLimit struct {
	name      string // of the limit, in refusals
	what      string // the memory is for, in refusals
	most      int64  // bytes of all callers
	mostOfOne int64  // bytes of one principal
	small     int64  // a call with so many bytes or fewer doesn't count for its principal

	isShort func() bool // reports whether the node is short of memory; nil if that does not matter

	used        atomic.Int64
	byPrincipal inUse[string]
}

// memoryShare is how much one call uses of a memoryLimit.
type memoryShare struct {
	bytes     int64
	principal string // it counts for; empty for none
}

// reserve sets how many bytes c uses. If that is too much, it returns the refusal, and the bytes still
// count until c reserves 0. A call that exceeds a limit alone is allowed, so no limit is too low for it.
func (m *memoryLimit) reserve(c *call, share *memoryShare, bytes int64) error {
	more := bytes - share.bytes
	if more == 0 {
		return nil
	}
	all, own := m.used.Add(more), int64(0)
	switch {
	case share.principal != "":
		own = m.byPrincipal.add(share.principal, more)
	case bytes > m.small && c.principal != "":
		share.principal = c.principal
		own = m.byPrincipal.add(share.principal, bytes)
	}
	if share.bytes = bytes; bytes == 0 {
		share.principal = ""
	}
	switch {
	case more <= 0 || isFromLockHolder(c.URL.Path):
		return nil
	case all > m.mostFor(c, bytes) && all > bytes:
		return overloaded()
	case own > m.mostOfOne && own > bytes:
		refusal := c.limits.quotas.refuse(share.principal, m.name, m.mostOfOne, "")
		refusal.detail = fmt.Sprintf("the principal %s has too many %s at once. Wait as long as Retry-After says", share.principal, m.what)
		return refusal
	}
	return nil
}

// mostFor returns how much all calls may use, if c wants so many bytes. Long Terraform states leave a
// quarter free, because a few of them could otherwise keep out all other requests. A long body is
// copied several times on its way into the log, so few are accepted while the node is short of memory.
func (m *memoryLimit) mostFor(c *call, bytes int64) int64 {
	switch {
	case bytes <= m.small:
	case m.isShort != nil && m.isShort():
		return m.most / 4
	case c.route == wire.RouteTerraform:
		return m.most - m.most/4
	}
	return m.most
}
