package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a nightly backup hangs, or keeps a file that is not whole.
func TestBackupEnds(t *testing.T) {
	tooNew := append([]byte("fksnap\r\n\xfa"), bytes.Repeat([]byte("x"), 1<<20)...)
	for name, c := range map[string]struct {
		send  func(http.ResponseWriter, *http.Request)
		saved bool
		says  string
	}{
		"too new": {func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(tooNew) }, true, "too new for this build to verify"},
		"too new and cut off": {func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(tooNew)
			panic(http.ErrAbortHandler)
		}, false, "unexpected EOF"},
		"always damaged": {func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("fksnap\r\n\x01x")) }, false, "damaged"},
		"silent":         {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, false, "stopped sending"},
		"stalls halfway": {func(w http.ResponseWriter, r *http.Request) {
			_, _ = w.Write(tooNew)
			<-r.Context().Done()
		}, false, "stopped sending"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(wire.HeaderNode, "puppet")
				if r.URL.Path != wire.RouteBackup {
					http.NotFound(w, r)
					return
				}
				c.send(w, r)
			}))
			defer node.Close()
			path, timeout := filepath.Join(t.TempDir(), "backup"), "30s"
			if c.says == "stopped sending" {
				timeout = "300ms"
			}
			code, _, stderr := runLine(t, nil, "backup", path, "--addr", node.URL, "--timeout", timeout)
			if (code == wire.ExitOK) != c.saved || !strings.Contains(stderr, c.says) {
				t.Errorf("exit code %d, and %q; want %q", code, stderr, c.says)
			}
			if file, err := os.ReadFile(path); c.saved && !bytes.Equal(file, tooNew) || !c.saved && err == nil {
				t.Errorf("the file has %d bytes, %v", len(file), err)
			}
		})
	}
}
