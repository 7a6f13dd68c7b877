package main

import (
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// refusingProxyScript is "refusing-proxy". It starts a proxy at the address $PROXY that passes nothing on.
// It never responds for hosts whose name begins with "silent", and refuses all others.
func refusingProxyScript(ts *testscript.TestScript, _ bool, _ []string) {
	ended := make(chan struct{})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Host, "silent") {
			<-ended
		}
		http.Error(w, "denied", http.StatusForbidden)
	}))
	ts.Defer(func() {
		close(ended)
		proxy.Close()
	})
	ts.Setenv("PROXY", proxy.Listener.Addr().String())
}
