package httpapi

import (
	"net/http"
	"sync/atomic"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	maxUsualHeaders = 16 << 10 // bytes, with the URL
	maxLargeHeaders = 256      // requests with more, at once
)

// limitHeaders allows large headers only for logins. Package http has only one
// limit, and thousands of watches or delayed refusals would each keep that much in memory.
func limitHeaders(next http.Handler) http.Handler {
	if next == nil {
		return nil
	}
	var open atomic.Int32
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hasLargeHeaders(r) {
			if r.URL.Path != wire.RouteLogin {
				refuseHeaders(w, http.StatusRequestHeaderFieldsTooLarge)
				return
			}
			defer open.Add(-1)
			if open.Add(1) > maxLargeHeaders {
				refuseHeaders(w, http.StatusServiceUnavailable)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// refuseHeaders responds as package http does above its own limit.
func refuseHeaders(w http.ResponseWriter, status int) {
	w.Header().Set("Connection", "close")
	http.Error(w, http.StatusText(status), status)
}

func hasLargeHeaders(r *http.Request) bool {
	size := len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value) + len(":\r\n")
		}
	}
	return size > maxUsualHeaders
}
