//go:build unix

package follow

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// If this fails, a check passes while its service responds with 503, or stops a service that works.
func TestChecksFollowTheStatus(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl: apt-get install curl")
	}
	var status atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "a=1&b=2" {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		w.WriteHeader(int(status.Load()))
	}))
	defer server.Close()
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	env := []string{"PATH=" + os.Getenv("PATH"), "H=" + host, "P=" + port, "URL=" + server.URL + "/?a=1&b=2"}
	for _, text := range []string{
		"ADDRESS/healthz?a=1&b=2",
		" ADDRESS?a=1&b=2\n",
		"${H}:$P/healthz?a=1&b=2",
		"curl -s 'ADDRESS/?a=1&b=2'",
		"curl -s $URL >/dev/null 2>&1 || exit 1",
		`true && exec curl -s "$URL"`,
		`test -f /dev/null || curl -s "$URL"`,
		`cd /; timeout 5 curl -s "$URL"`,
		"curl -sf http://ADDRESS/?a=1&b=2",
	} {
		check := Check(strings.ReplaceAll(text, "ADDRESS", host+":"+port))
		if flaw := check.FindFlaw(proc.Local); flaw != nil {
			t.Errorf("%q has the flaw %v, so exec would refuse it as --check", text, flaw)
		}
		for code, passes := range map[int64]bool{http.StatusOK: true, http.StatusServiceUnavailable: false} {
			status.Store(code)
			if _, err := check.Run(t.Context(), proc.Local, env); (err == nil) != passes {
				t.Errorf("%q on a %d: got %v", text, code, err)
			}
		}
	}
}

// If this fails, a check that means what it says does something else.
func TestDeliberateScriptsStay(t *testing.T) {
	for _, script := range []string{
		"./probe 'host:8080/?a=1&b=2'",
		`./probe host:8080/?a=1\&b=2`,
		"command -v curl >/dev/null && test -x /usr/bin/curl -a -f ready",
		`ssh host "true && curl localhost"`,
		"docker exec web \\\n  /usr/bin/curl localhost",
		"./probe&&./other",
		"ls conf/?.cfg&&./other",
		"./daemon & ./probe 2>&1",
	} {
		if check := Check(script); check.IsURL() || check.script() != script {
			t.Errorf("%s: it is a URL, or runs as %s", script, check.script())
		}
	}
}
