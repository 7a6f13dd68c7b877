package ways

import (
	"net/http"
	"time"
)

// Pair has the two ways to a target. One is reserved for urgent renewals. On a shared connection they would wait
// behind large values, and watches could take the last one that the process or the node allows.
type Pair struct{ Shared, Reserved *Way }

// ForRenewal returns the way whose link takes a renewal. While only the shared link is open, it
// is that one. A new connection takes long on a slow line, and there may be none left.
func (p Pair) ForRenewal(token string) *Way {
	switch {
	case p.Reserved.CurrentLink(token) != nil:
		return p.Reserved
	case p.Shared.usesHTTP(): // a second Upgrade would fare no better
		return p.Shared
	case p.Shared.CurrentLink(token) == nil:
		return p.Reserved
	}
	p.Reserved.prepareLink(token)
	return p.Shared
}

// Reserve opens the link for renewals before they need it. Over plain HTTP only a request can open a connection, so
// it reports whether the caller should send one over p.Reserved.
func (p Pair) Reserve(token string) (needsRequest bool) {
	if !p.Shared.usesHTTP() {
		p.ForRenewal(token)
		return false
	}
	return p.canReserveHTTP() && p.Reserved.isCold()
}

// AwaitsReservedHTTP reports whether the request that Reserve asks for has yet to open its connection. Until then,
// renewals use the shared ones, as in ForRenewal.
func (p Pair) AwaitsReservedHTTP() bool { return p.canReserveHTTP() && !p.Reserved.hasHTTPConnection() }

func (p Pair) canReserveHTTP() bool {
	_, canCopy := p.Shared.transport().(*http.Transport)
	return canCopy
}

// IsConnected reports whether either way has a link, or has had a response over HTTP lately.
func (p Pair) IsConnected() bool { return p.Shared.isConnected() || p.Reserved.isConnected() }

// NoteFault notes that a try has failed with err because of the target. If a renewal has reached it, the reserved
// connections are suspect too.
func (p Pair) NoteFault(err error, reachedByRenewal bool) {
	if w := p.Shared; w.all.dialer != nil && hasName(w.Target.URL) {
		w.noteFault(err)
	}
	if reachedByRenewal {
		p.Reserved.noteFault(err)
	}
}

// IsLossy reports whether silence at the target means a lost request, and not a slow node.
func (p Pair) IsLossy() bool { return p.Shared.losses.isLossy() }

// NoteRenewal notes that an urgent renewal has succeeded, and whether it has overtaken an earlier copy here.
func (p Pair) NoteRenewal(sent time.Time, overtook bool) {
	p.Shared.losses.noteResponse(sent, overtook)
}
