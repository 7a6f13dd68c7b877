//go:build unix

package proc

import (
	"path/filepath"
	"strings"
	"testing"
)

// If this fails, a check passes on a 503 where no directory can be written, or is rewritten into something else.
func TestCurlWithoutDirectory(t *testing.T) {
	if dir := makeCurlDirectory(filepath.Join(t.TempDir(), "missing")); dir != "" {
		t.Errorf("got the directory %s", dir)
	}
	for _, marked := range []string{ // @ is where the wrapper belongs
		`@curl -H 'a; curl b' host && test -f ready`,
		`cd /; exec timeout -k 1 5 @curl host`,
		"if env A=1 @/opt/bin/curl host; then\n@curl other; fi",
		`command -v curl >/dev/null && test -x /usr/bin/curl -a -f ready`,
		`ssh host "true && curl localhost"`,
		`docker exec web curl localhost`,
		"docker exec web \\\n  /usr/bin/curl localhost",
		`curl () { wget $1; }`,
	} {
		wrapped := wrapCurlCommands(strings.ReplaceAll(marked, "@", ""), false)
		if got := strings.ReplaceAll(wrapped, callWrapper, "@"); got != marked {
			t.Errorf("got %s, want %s", got, marked)
		}
	}
}
