package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"filippo.io/age"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a nightly backup hangs, or keeps a file that is not whole.
func TestBackupEnds(t *testing.T) {
	keys, err := keyfile.Generate()
	if err != nil {
		t.Fatal(err)
	}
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
		for _, flags := range [][]string{nil, {"--recipient", keys.Recipient().String()}} {
			t.Run(fmt.Sprint(name, ", encrypted ", flags != nil), func(t *testing.T) {
				t.Parallel()
				path, timeout := filepath.Join(t.TempDir(), "backup"), "30s"
				if c.says == "stopped sending" {
					timeout = "300ms"
				}
				code, _, stderr := runLine(t, nil, append([]string{"backup", path, "--addr", backupPuppet(t, c.send), "--timeout", timeout}, flags...)...)
				if (code == wire.ExitOK) != c.saved || !strings.Contains(stderr, c.says) {
					t.Errorf("exit code %d, and %q; want %q", code, stderr, c.says)
				}
				file, err := os.ReadFile(path)
				if flags != nil && c.saved {
					file, err = decrypt(file, keys)
				}
				if c.saved && !bytes.Equal(file, tooNew) || !c.saved && err == nil {
					t.Errorf("the file has %d bytes, %v", len(file), err)
				}
			})
		}
	}
}

// If this fails, a pipe gets an encrypted backup that looks whole but isn't, or the reverse.
func TestEncryptedBackupToPipe(t *testing.T) {
	keys, err := keyfile.Generate()
	if err != nil {
		t.Fatal(err)
	}
	var backup bytes.Buffer
	if _, err := snapshot.WriteBackup(&backup, fsm.New()); err != nil {
		t.Fatal(err)
	}
	for first, saved := range map[int]bool{0: true, backup.Len() - 1: false} { // bytes in the first response
		var tries atomic.Int64
		node := backupPuppet(t, func(w http.ResponseWriter, _ *http.Request) {
			if tries.Add(1) == 1 {
				_, _ = w.Write(backup.Bytes()[:first])
			} else {
				_, _ = w.Write(backup.Bytes())
			}
		})
		code, stdout, stderr := runLine(t, nil, "backup", "-", "--addr", node, "--recipient", keys.Recipient().String())
		plain, err := decrypt([]byte(stdout), keys)
		if (code == wire.ExitOK) != saved || (err == nil) != saved || saved && !bytes.Equal(plain, backup.Bytes()) {
			t.Errorf("after %d bytes: exit code %d, %q, and age reads %d bytes, %v", first, code, stderr, len(plain), err)
		}
	}
}

// backupPuppet returns the URL of a node that only sends backups.
func backupPuppet(t *testing.T, send http.HandlerFunc) string {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderNode, "puppet")
		if r.URL.Path != wire.RouteBackup {
			http.NotFound(w, r)
			return
		}
		send(w, r)
	}))
	t.Cleanup(node.Close)
	return node.URL
}

func decrypt(file []byte, keys *keyfile.Keys) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(file), keys.Identities()...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
