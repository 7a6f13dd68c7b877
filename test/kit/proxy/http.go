package proxy

import (
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// HTTP returns a handler that forwards requests to the node at a base URL. Clients can't go past it,
// because it doesn't name the leader. If the node fails, it breaks the client's connection.
func HTTP(node string) *httputil.ReverseProxy {
	to, err := url.Parse(node)
	if err != nil {
		panic(err) // a mistake of the test
	}
	forward := httputil.NewSingleHostReverseProxy(to)
	forward.FlushInterval = -1
	forward.ModifyResponse = func(r *http.Response) error {
		r.Header.Del(wire.HeaderLeader)
		return nil
	}
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	forward.ErrorLog = log.New(io.Discard, "", 0)
	return forward
}

// WithoutLinks keeps clients from opening a link, so that next sees each call.
func WithoutLinks(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Upgrade")
		next.ServeHTTP(w, r)
	})
}
