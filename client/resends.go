package client

import (
	"errors"
	"net/http"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// passedProxy reports whether a has a header that only proxies add. Some of them resend a write without
// telling the caller. Nodes notice more proxies than this and then say unknown, but older ones don't.
func (a *Answer) passedProxy() bool {
	return a != nil && len(a.Header["Server"])+len(a.Header["Via"]) > 0
}

// mayHideCopy reports whether a failed try may be about a second copy of the request, while the first one
// has taken effect. newID means that nobody else can have sent the request.
func mayHideCopy(a *Answer, err error, newID bool) bool {
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		return false
	}
	undecided := p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests ||
		p.Code == wire.CodeRemovedFromCluster
	return newID && p.Applied != nil || undecided && a.passedProxy()
}
