package httpapi_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// download asks for a backup with Go's HTTP client, and returns the status and the body. If hangUp is
// set, it reads a backup only up to its format, like the command of 0.2.0.
func (s *site) download(hangUp bool, headers ...string) (int, string) {
	s.t.Helper()
	defer synctest.Wait()
	response := s.connect(s.t.Context(), wire.RouteBackup, headers...)
	defer response.Body.Close()
	var r io.Reader = response.Body
	if hangUp && response.StatusCode == http.StatusOK {
		r = io.LimitReader(r, 9)
	}
	body, err := io.ReadAll(r)
	if err != nil {
		s.t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

// If this fails, the nightly backup of 0.2.0 never ends, or a caller that can use a backup gets none.
func TestBackupOfOldCommand(t *testing.T) {
	for name, test := range map[string]struct {
		level1, hangUp bool
		headers        []string
		pause          time.Duration // between two downloads
		refused        bool
	}{
		"0.2.0":                     {hangUp: true, pause: time.Second, refused: true},
		"0.3.0, which reads it all": {},
		"level 1":                   {hangUp: true, level1: true},
		"today's command":           {hangUp: true, headers: []string{"Accept: " + wire.TypeBytes}},
		"not written in Go":         {hangUp: true, headers: []string{"User-Agent: Python-urllib/3.13"}},
		"separate runs":             {hangUp: true, pause: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				if !test.level1 {
					s.node.do(t, &fsm.Raise{Level: fsm.Level2})
				}
				s.network = s.serve()
				backup := s.do("GET", wire.RouteBackup, "").body
				for try := 1; try <= 3; try++ {
					status, body := s.download(test.hangUp, test.headers...)
					switch {
					case test.refused && try == 3:
						if status != http.StatusUnprocessableEntity || !strings.Contains(body, "Use fencekv 0.3.0 or later") {
							t.Errorf("the command would try again after %d %q", status, body)
						}
					case status != http.StatusOK || !test.hangUp && body != backup:
						t.Errorf("download %d: %d %q", try, status, body)
					}
					time.Sleep(test.pause)
				}
				_, body := s.download(false, test.headers...)
				equal(t, "the next download", backup, body)
			})
		})
	}
}
