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

// nodeOf011 returns the URL of a node that has a status and a backup as in 0.11.0, and must get no restore.
func nodeOf011(t *testing.T, status string, backup []byte) string {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderNode, "n1")
		switch r.URL.Path {
		case wire.RouteStatus:
			w.Header().Set("Content-Type", wire.TypeJSON)
			_, _ = io.WriteString(w, status)
		case wire.RouteBackup:
			_, _ = w.Write(backup)
		case wire.RouteRestore:
			t.Error("the command has sent the backup")
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(node.Close)
	return node.URL
}

// If this fails, the new command stops a nightly backup during an upgrade, or is unsafe although it knows better.
func TestBackupAndRestoreWithOlderNodes(t *testing.T) {
	keys, err := keyfile.Generate()
	if err != nil {
		t.Fatal(err)
	}
	state, err := fsm.NewBuilder(fsm.Header{Level: fsm.Level6, AccessControl: true, Settings: fsm.DefaultSettings()}).State()
	if err != nil {
		t.Fatal(err)
	}
	var backup bytes.Buffer
	if _, err := snapshot.WriteBackup(&backup, state); err != nil {
		t.Fatal(err)
	}
	full := nodeOf011(t, fmt.Sprintf(`{"name":"n1","serverId":"n1-1","encryptedTo":"%s"}`, keys.Recipient()), backup.Bytes())
	code, stdout, stderr := runLine(t, nil, "backup", "-", "--addr", full)
	if plain, err := decrypt([]byte(stdout), keys); code != wire.ExitOK || !bytes.Equal(plain, backup.Bytes()) {
		t.Errorf("with the node's key: exit code %d, %q, %v", code, stderr, err)
	}

	short, path := nodeOf011(t, `{"name":"n1","encrypted":true}`, backup.Bytes()), filepath.Join(t.TempDir(), "backup")
	if code, _, stderr := runLine(t, nil, "backup", path, "--addr", short); code != wire.ExitOK || !strings.Contains(stderr, "the backup is plain") {
		t.Errorf("without a key: exit code %d, %q", code, stderr)
	}
	if code, _, stderr := runLine(t, nil, "restore", path, "--yes", "--addr", full); code != wire.ExitServer || !strings.Contains(stderr, "--allow-open") {
		t.Errorf("into an open cluster: exit code %d, %q", code, stderr)
	}
}
