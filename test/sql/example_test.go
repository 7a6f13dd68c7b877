package sql_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/client/clienttest"
)

// TestDatabasesPage does what docs/develop/databases.md tells its readers to do. Without it, the
// first program they copy may not work, or may say something else.
func TestDatabasesPage(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/develop/databases.md")
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	source, err := os.ReadFile("../../examples/postgres/main.go")
	if err != nil {
		t.Fatal(err)
	}
	_, excerpt, _ := strings.Cut(page, "```go\n")
	excerpt, _, _ = strings.Cut(excerpt, "\n```")
	if excerpt == "" || !strings.Contains(string(source), strings.ReplaceAll(excerpt, "\n", "\n\t")) {
		t.Error("the code on the page is not that of examples/postgres/main.go")
	}

	url, store := newDatabase(t).url(), clienttest.New(t)
	db := database{DB: openSQL(t, "pgx", url)}
	program := filepath.Join(t.TempDir(), "report")
	if output, err := exec.Command("go", "build", "-C", "../../examples/postgres", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	worker := func() *exec.Cmd {
		c := exec.Command(program)
		c.Env = append(os.Environ(), "FENCEKV_ADDR="+store.URL, "DATABASE_URL="+url)
		return c
	}

	// Worker A is paused when it has the lock, B takes over, and A wakes up.
	a := worker()
	input, _ := a.StdinPipe()
	stderr, _ := a.StderrPipe()
	if err := a.Start(); err != nil {
		t.Fatal(err)
	}
	defer a.Process.Kill()
	output := bufio.NewReader(stderr)
	saidByA, _ := output.ReadString('\n')
	a.Process.Signal(syscall.SIGSTOP)

	b := worker()
	b.Stdin = strings.NewReader("report of B")
	saidByB, err := b.CombinedOutput()
	if err != nil {
		t.Fatalf("worker B: %v\n%s", err, saidByB)
	}

	a.Process.Signal(syscall.SIGCONT)
	io.WriteString(input, "report of A")
	input.Close()
	rest, _ := io.ReadAll(output)
	if err := a.Wait(); err == nil {
		t.Error("the late worker ends with success")
	}
	if report := db.read(t, `SELECT body FROM reports`); report != "report of B" {
		t.Errorf("the report is %q, want that of B", report)
	}
	said, want := saidByA+string(saidByB), "got the lock with token 1\ngot the lock with token 2\nwrote the report\n"
	if said != want {
		t.Errorf("the workers say %q, want %q", said, want)
	}
	if len(rest) == 0 || !strings.Contains(page, "\n"+string(rest)) {
		t.Errorf("the page does not show the refusal %q", rest)
	}

	// The statements for other languages fit the table that the program has made.
	_, statements, _ := strings.Cut(page, "```sql\n")
	create, statements, _ := strings.Cut(statements, "```")
	_, statements, _ = strings.Cut(statements, "```sql\n")
	guard, _, _ := strings.Cut(statements, "```")
	db.exec(t, create)
	if fence := db.read(t, guard); fence != "7" {
		t.Errorf("the guard with token 7 returns %s", fence)
	}
	db.exec(t, `UPDATE fencekv_fences SET max_token = 8`)
	if fence := db.read(t, guard); fence != "8" {
		t.Errorf("the guard with token 7 returns %s after token 8", fence)
	}
}
