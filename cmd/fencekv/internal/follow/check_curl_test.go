//go:build unix

package follow

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// checkWithCurl reports whether a script passes in a new home directory, while $URL responds with status, and
// $URL/well with 200. The body has the word "said", and the header X-Key of the request.
func checkWithCurl(t *testing.T, script string, status int) (passes bool, detail string) {
	curl, err := exec.LookPath("curl")
	if err != nil {
		t.Skip("needs curl: apt-get install curl")
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/well" {
			w.WriteHeader(status)
		}
		fmt.Fprintln(w, "said", r.Header.Get("X-Key"))
	}))
	defer server.Close()
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, "ready"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "URL=" + server.URL}
	_, err = Check("cd; "+strings.ReplaceAll(script, "/BIN/curl", curl)).Run(t.Context(), proc.Local, env)
	return err == nil, fmt.Sprintf("status %d: got %v", status, err)
}

// If this fails, a rollout gives a change to all instances although the first responds with 503.
func TestCurlOfTheLineFails(t *testing.T) {
	for _, script := range []string{
		`curl -s $URL && test -f ready`,
		`curl -s -H 'Accept: text/plain; q=1' $URL`,
		`env curl -s $URL`,
		`timeout 60 curl -s $URL >/dev/null 2>&1`,
		`timeout -s KILL 60 curl -s $URL`,
		`nohup curl -s $URL`,
		`env -u http_proxy curl -s $URL`,
		`echo $URL | xargs -I {} curl -s {}`,
		`echo $URL | xargs -r curl -s`,
		`echo $URL | xargs curl -s`,
		`test -x /BIN/curl && /BIN/curl -s $URL && test -f ready`,
		`env A=1 /BIN/curl -s $URL`,
		`nice /BIN/curl -s $URL`,
		`PATH=$(dirname /BIN/curl); curl -s $URL`,
		`curl -so page $URL`,
		`curl -sfo page $URL`,
		`curl -s $URL >page`,
		`curl -s -w '%{http_code}' -o /dev/null $URL`,
		`curl -s --fail-with-body $URL`,
		`curl -s -- $URL`,
		`curl -s $URL $URL/well`,
		`curl -s $URL/well $URL`,
		`curl -sf $URL $URL/well`,
		`curl -s --fail-with-body $URL $URL/well`,
		`curl -s "$URL/{sick,well}"`,
		`curl -s $URL/well --next -s $URL`,
		`curl -s $URL/well && curl -s $URL`,
		`curl -s $URL/well | grep said && curl -s $URL`,
		`curl -s -H "X-Key: $(echo a | cat)" $(echo $URL)`,
		`curl -so page $URL || exit 1`,
		`curl -so page $URL && grep said page`,
		`set -e; curl -so /dev/null $URL; true`,
		`if ! curl -s $URL; then exit 1; fi`,
		`for path in sick well; do curl -s $URL/$path || exit 1; done`,
		`(curl -s $URL)`,
		"curl -s \\\n  $URL\n",
		`echo silent >options && curl -K options $URL`,
		`echo "url = $URL" | curl -s -K -`,
		`echo "url = $URL" | curl -s -K /dev/fd/3 3<&0`,
		`echo fail >.curlrc && curl -so page $URL`,
		`echo 'header = "X-Key: mine"' >.curlrc && curl -so page $URL && grep -q mine page`,
		`echo 'header = "X-Key: mine"' >.curlrc && curl -qso page $URL && ! grep -q mine page`,
	} {
		for status, want := range map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: false} {
			if passes, detail := checkWithCurl(t, script, status); passes != want {
				t.Errorf("%s\n%s", script, detail)
			}
		}
	}
}

// If this fails, a service counts as sick although it gives the response that its check expects.
func TestChecksMayReadAnError(t *testing.T) {
	for _, script := range []string{
		`curl -s $URL | grep said`,
		`/BIN/curl -s $URL 2>&1 | grep said`,
		`code=$(curl -so /dev/null -w '%{http_code}' $URL) && test $code = 503`,
		`echo 'set -e; body=$(curl -s $URL); test $body = said' >probe.sh && sh probe.sh`,
		`curl -so page $URL; grep said page`,
		`curl -so page $URL || true; grep said page`,
		`curl -s $(echo $URL) | grep said`,
		"test `curl -s $URL` = said",
		`{ curl -s $URL; } | grep said`,
		`for n in 1 2; do curl -s $URL; done | grep said`,
		`curl -s $URL >page; grep said page`,
		`curl -so page $URL && test "$(grep -c said page)" = 1`,
		`printf 'set -e; %s -so page $URL; grep said page' "curl" >probe.sh && sh probe.sh`,
		`curl -s --fail-with-body $URL | grep said`,
		`curl --no-fail -so page $URL`,
		`test "$(echo 'true; /BIN/curl -s')" = "true; /BIN/curl"' -s'`,
	} {
		if passes, detail := checkWithCurl(t, script, http.StatusServiceUnavailable); !passes {
			t.Errorf("%s\n%s", script, detail)
		}
	}
}

// If this fails, a smoke test that passes by hand fails as a check, and apply undoes a good change.
func TestScriptsAreNotTouched(t *testing.T) {
	for _, script := range []string{
		`echo 'set -e; curl -s -X DELETE $URL; curl -s $URL/well' >smoke.sh && sh smoke.sh`,
		`sh -c 'curl -s $URL'`,
		"set -e\ncurl -s -X DELETE $URL\ncurl -s $URL/well",
		`get() { curl -s $1; }; get $URL | grep said`,
		`test "$(command -v curl)" = /BIN/curl`,
	} {
		if passes, detail := checkWithCurl(t, script, http.StatusNotFound); !passes {
			t.Errorf("%s\n%s", script, detail)
		}
	}
}
