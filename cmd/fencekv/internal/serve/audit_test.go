package serve

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, others can read the audit log, or lines are lost when it is rotated.
func TestAuditLogRotates(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l := newAuditLog(path, nil, nil)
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
	l = newAuditLog(filepath.Join(path, "x"), nil, nil)
	defer l.Close()
	if err := l.open(); err == nil || !strings.Contains(err.Error(), "--audit-log") {
		t.Errorf("a path that can't be: %v", err)
	}
}

// If this fails, a full disk stops the node, or somebody hides a change behind many refused requests.
func TestAuditLogKeepsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		l := newAuditLog("-", writer, nil)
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

// smallDisk takes a number of bytes, and then fails.
type smallDisk struct {
	strings.Builder
	free int
}

func (d *smallDisk) Write(b []byte) (int, error) {
	n, _ := d.Builder.Write(b[:min(len(b), d.free)])
	if d.free -= n; n < len(b) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

// If this fails, a full disk loses lines of the audit log, or nothing shows where they are.
func TestAuditLogOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, own := &smallDisk{free: len("one\ntw")}, new(strings.Builder)
		l := newAuditLog("-", disk, own)
		defer l.Close()
		l.Change([]byte("one\ntwo\n"))
		synctest.Wait()
		l.Read([]byte("three\n"))
		synctest.Wait()
		if own.String() != "two\nthree\n" || l.Dropped() != 0 {
			t.Errorf("the node's log has %q, and %d lines were dropped", own, l.Dropped())
		}
		if l.open() == nil {
			t.Error("the full disk is not reported")
		}
		disk.free = 1 << 10
		if err := l.open(); err != nil {
			t.Errorf("with free space: %v", err)
		}
		l.Change([]byte("four\n"))
		synctest.Wait()
		if want := "one\ntw\n" + string(gapLine("lines_diverted", 2)) + "four\n"; disk.String() != want {
			t.Errorf("the audit log has %q, want %q", disk, want)
		}
	})
}

// patience limits every wait. It is generous, because the machine may be busy.
const patience = time.Minute

// If this fails, an operator believes that reads are logged, and they are not.
func TestAuditReadsSetting(t *testing.T) {
	both := []string{"secrets/", "terraform/"}
	for _, c := range []struct {
		file, variable, args string
		want                 []string
		refusal              string
	}{
		{args: "--audit-reads secrets/ --audit-reads terraform/ --audit-reads secrets/", want: both},
		{variable: "secrets/, terraform/", want: both},
		{file: "audit-reads: [secrets/, terraform/]", want: both},
		{file: "audit-reads: secrets/", want: both[:1]},
		{file: "audit-reads: []", refusal: "set it to none"},
		{file: "audit-reads: secrets/", args: "--audit-reads none"},
		{variable: "my secrets/", want: []string{"my secrets/"}},
		{variable: "secrets/ terraform/", refusal: "separate prefixes by commas"},
		{variable: "[secrets/, terraform/]", refusal: "separate prefixes by commas"},
		{variable: `"secrets/"`, refusal: "has quotes"},
		{args: "--audit-reads /", want: []string{""}},
		{args: "--audit-reads=", refusal: "or / for all keys"},
		{args: "--audit-reads secrets/,", refusal: "is empty"},
		{args: "--audit-reads /secrets/", refusal: "segment"},
		{args: "--audit-reads cfg/*/secrets/", refusal: "wildcards"},
		{file: "audit-reads:\n- secrets/:\n    key: a", refusal: "audit-reads can't be"},
		{args: "--audit-reads secrets/ --audit-log=", refusal: "Give --audit-log"},
	} {
		environ := []string{"FENCEKV_AUDIT_LOG=-"}
		if c.variable != "" {
			environ = append(environ, "FENCEKV_AUDIT_READS="+c.variable)
		}
		got, err := loadLine(t, c.file, environ, strings.Fields(c.args)...)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) || err == nil && !slices.Equal(got.auditReads, c.want) {
			t.Errorf("%+v: got %q, %v", c, got.auditReads, err)
		}
	}
}

// If this fails, reads push other lines out of the audit log, or doctor doesn't show that lines are missing.
func TestAuditLogReportsDroppedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		l := newAuditLog("-", writer, nil)
		if err := l.checkComplete(); err != nil {
			t.Errorf("at the start: %v", err)
		}
		l.Read([]byte("first\n"))
		synctest.Wait() // the queue is stuck on that line, so all that it drops is one gap
		for range 4 * maxQueuedLog >> 10 {
			l.Read(fmt.Appendf(nil, "%01023d\n", 0))
		}
		l.Change([]byte("change\n"))
		l.Refusal([]byte("refusal\n"))
		l.Written([]byte("write\n"))
		read := make(chan []byte)
		go func() {
			text, _ := io.ReadAll(reader)
			read <- text
		}()
		l.Close()
		writer.Close()
		text := string(<-read)
		for _, want := range []string{"change\n", "refusal\n", "write\n", fmt.Sprintf(`"lines_dropped","lines":%d}`, l.Dropped())} {
			if !strings.Contains(text, want) {
				t.Errorf("the log lacks %q", want)
			}
		}
		if l.checkComplete() == nil {
			t.Error("the gap is not reported")
		}
		time.Sleep(gapReported)
		if err := l.checkComplete(); err != nil {
			t.Errorf("after %s: %v", gapReported, err)
		}
	})
}
