package follow

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// If this fails, a login page counts as healthy, or what a service responds gets into the store.
func TestProbeURL(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.Handle("/moved", http.RedirectHandler("/ok", http.StatusFound))
	mux.HandleFunc("/sick", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "secret", http.StatusServiceUnavailable) })
	mux.HandleFunc("/garbage", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "secret\r\n\r\n")
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	for path, want := range map[string]string{
		"/ok":                "<nil>",
		"/moved":             "HTTP status 302",
		"/sick?token=secret": "HTTP status 503",
		"/garbage":           "no valid HTTP response",
	} {
		if got := fmt.Sprint(probeURL(t.Context(), server.URL+path)); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
