package serve

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, others can read the audit log, or lines are lost when it is rotated.
func TestAuditLogRotates(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := newAuditLog(path, nil)
	has := func(file, want string) {
		t.Helper()
		read := func() string {
			text, _ := os.ReadFile(file) // fails until it exists
			return string(text)
		}
		for end := time.Now().Add(patience); read() != want; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s has %q, want %q", file, read(), want)
			}
		}
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%v, %v", info.Mode(), err)
		}
	}
	l.Change([]byte("1\n"))
	has(path, "1\n")
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	l.Refusal([]byte("2\n"))
	has(path, "2\n")
	l.Change([]byte("3\n"))
	l.Close()
	has(path, "2\n3\n")
	has(path+".1", "1\n")
	l = newAuditLog(filepath.Join(path, "x"), nil)
	defer l.Close()
	if err := l.open(); err == nil || !strings.Contains(err.Error(), "--audit-log") {
		t.Errorf("a path that can't be: %v", err)
	}
}

// If this fails, a full disk stops the node, or somebody hides a change behind many refused requests.
func TestAuditLogKeepsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		l := newAuditLog("-", writer)
		const refusals = 4 * maxQueuedLog >> 10
		for range refusals { // nobody reads
			l.Refusal(fmt.Appendf(nil, "%01023d\n", 0))
		}
		l.Change([]byte("change\n"))
		if n := l.Dropped(); n == 0 || n >= refusals {
			t.Errorf("%d lines were dropped", n)
		}
		read := make(chan string)
		go func() {
			text, _ := io.ReadAll(reader)
			read <- string(text)
		}()
		l.Close()
		writer.Close()
		if text := <-read; !strings.Contains(text, "\nchange\n") || strings.Count(text, `"code":"lines_dropped","lines":`) != 1 {
			t.Errorf("%.200q…", text)
		}
	})
}

// patience limits every wait. It is generous, because the machine may be busy.
const patience = time.Minute
