package httpapi

import "net/http"

// release gives up the body, and what is counted for the call.
func (c *call) release() {
	c.limits.quotas.endRequest(c)
	c.limits.quotas.endWatch(c)
	c.limits.endWaiting(c)
	c.releaseBody()
	c.endBuilding()
	c.holdAnswer(0)
}

// finish sends what is left of the answer. Call it before release, so that the call counts until then.
//
// net/http would send a short answer later. Over HTTP/2, a caller can keep it from doing so, on any number
// of streams. Over HTTP/1.1 there is only one answer on each connection.
func (c *call) finish(w http.ResponseWriter) {
	if c.ProtoMajor != 2 || forwardedBy(c.Request) != "" {
		return
	}
	if !c.permission.granted && c.principal == "" && c.limits.quotas.startStranger(c) != nil {
		panic(http.ErrAbortHandler) // resets the stream, because no answer can be sent
	}
	if c.waiting == &c.limits.waiters && c.permission.granted && !c.limits.quotas.resumeRequest(c) {
		panic(http.ErrAbortHandler)
	}
	flushShort(w)
}
