package admit

import (
	"fmt"
	"sync/atomic"
)

// memoryLimit limits the memory that all requests together use for one purpose. One principal gets only a
// part of it.
type memoryLimit struct {
	name      string // of the limit, in refusals
	what      string // the memory is for, in refusals
	most      int64  // bytes of all callers
	mostOfOne int64  // bytes of one principal
	small     int64  // a request with so many bytes or fewer doesn't count for its principal

	isShort func() bool // reports whether the node is short of memory; nil if that does not matter

	used        atomic.Int64
	byPrincipal inUse[string]
}

// memoryShare is how much one request uses of a memoryLimit.
type memoryShare struct {
	bytes     int64
	principal string // it counts for; empty for none
}

// HoldBody sets how much memory the body of the request uses.
func (t *Ticket) HoldBody(bytes int64) error {
	if err := t.reserve(&t.gate.bodies, &t.body, bytes); err != nil {
		return err
	}
	return t.holdSpareBody(bytes)
}

// HoldAnswer sets how much memory the answer to the request uses.
func (t *Ticket) HoldAnswer(bytes int64) error { return t.reserve(&t.gate.answers, &t.answer, bytes) }

// reserve sets how many bytes of m the request uses. If that is too much, it returns the refusal, and the
// bytes still count until the request reserves 0. A request that exceeds a limit alone is allowed, so no
// limit is too low for it.
func (t *Ticket) reserve(m *memoryLimit, share *memoryShare, bytes int64) error {
	more := bytes - share.bytes
	if more == 0 {
		return nil
	}
	all, own := m.used.Add(more), int64(0)
	switch {
	case share.principal != "":
		own = m.byPrincipal.add(share.principal, more)
	case bytes > m.small && t.principal != "":
		share.principal = t.principal
		own = m.byPrincipal.add(share.principal, bytes)
	}
	if share.bytes = bytes; bytes == 0 {
		share.principal = ""
	}
	switch {
	case more <= 0 || t.class == Holder:
		return nil
	case all > m.mostFor(t.class, bytes) && all > bytes:
		return errOverloaded
	case own > m.mostOfOne && own > bytes:
		refusal := t.gate.refuseQuota(share.principal, m.name, m.mostOfOne, "")
		refusal.Detail = fmt.Sprintf("the principal %s has too many %s at once. Wait as long as Retry-After says", share.principal, m.what)
		return refusal
	}
	return nil
}

// mostFor returns how much all requests may use, if one wants so many bytes. Bulk requests leave a
// quarter free, because a few of them could otherwise keep out all other requests. A long body is
// copied several times on its way into the log, so few are accepted while the node is short of memory.
func (m *memoryLimit) mostFor(class Class, bytes int64) int64 {
	switch {
	case bytes <= m.small:
	case m.isShort != nil && m.isShort():
		return m.most / 4
	case class == Bulk:
		return m.most - m.most/4
	}
	return m.most
}
