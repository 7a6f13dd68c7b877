package issuer

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"
)

// GitHubJob starts a mock of the token service of GitHub Actions, which fails the first request. It
// returns the shell command that sets the variables of a job.
func (i *Issuer) GitHubJob(subject string, life time.Duration) string {
	const bearer = "secret-of-the-job"
	var asked atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case r.Header.Get("Authorization") != "Bearer "+bearer || !query.Has("api-version"):
			w.WriteHeader(http.StatusUnauthorized)
		case !asked.Swap(true):
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			token := i.Token(subject, time.Now().Add(life), map[string]any{"aud": query.Get("audience")})
			_ = json.NewEncoder(w).Encode(map[string]string{"value": token})
		}
	}))
	i.t.Cleanup(server.Close)
	return fmt.Sprintf("export ACTIONS_ID_TOKEN_REQUEST_URL='%s/token?api-version=2.0' ACTIONS_ID_TOKEN_REQUEST_TOKEN=%s\n", server.URL, bearer)
}
