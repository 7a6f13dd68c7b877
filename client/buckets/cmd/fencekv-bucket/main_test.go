package main_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// patience is how long anything here may take on a busy machine.
const patience = time.Minute

// binaries is the directory of the commands that tests have built.
var binaries string

func TestMain(m *testing.M) {
	var err error
	if binaries, err = os.MkdirTemp("", "fencekv-bucket"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(binaries)
	m.Run()
}

// build compiles a command and returns its path. Go doesn't link it again for the next test.
func build(t *testing.T, pkg string) string {
	t.Helper()
	binary := filepath.Join(binaries, filepath.Base(pkg))
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", binary, pkg).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return binary
}

// TestCommand builds the command once and runs it in every story.
func TestCommand(t *testing.T) {
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	binary := build(t, "github.com/fencekv/fencekv/client/buckets/cmd/fencekv-bucket")
	for name, story := range map[string]func(*testing.T, string){
		"verbs": verbs, "list": list, "signalled": signalled, "object only": objectOnly, "lost": lost,
		"paused publisher": pausedPublisher,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(t, binary)
		})
	}
}

// verbs runs each verb on a folder: what it prints and the code it exits with are
// the protocol that the command fencekv builds on.
func verbs(t *testing.T, binary string) {
	folder := t.TempDir()
	bucket := "file://" + folder
	for _, step := range []struct {
		args   string
		stdin  string
		code   int
		stdout string
	}{
		{args: "version", stdout: "1\n"},
		{args: "create BUCKET app/a 5", stdin: "first"},
		{args: "create BUCKET app/a 5", stdin: "later", code: 4},
		{args: "create BUCKET app/short 6", stdin: "first", code: 1},
		{args: "create BUCKET app/long 4", stdin: "first", code: 1},
		{args: "create BUCKET app/empty 0"},
		{args: "open BUCKET app/a", stdout: "first"},
		{args: "open BUCKET app/empty"},
		{args: "open BUCKET app/none", code: 3},
		{args: "list BUCKET app/n"},
		{args: "delete BUCKET app/empty"},
		{args: "delete BUCKET app/empty", code: 3},
		{args: "create BUCKET/none app/a 5", stdin: "first", code: 1},
		{args: "open BUCKET/none app/a", code: 1},
		{args: "delete BUCKET/none app/a", code: 1},
		{args: "list BUCKET/none app/a", code: 1},
		{args: "list unknown://bucket app/a", code: 1},
		{args: "", code: 2},
		{args: "copy BUCKET app/a", code: 2},
		{args: "version BUCKET", code: 2},
		{args: "open BUCKET", code: 2},
		{args: "open BUCKET app/a 5", code: 2},
		{args: "create BUCKET app/b", code: 2},
		{args: "create BUCKET app/b five", code: 2},
		{args: "create BUCKET app/b -5", code: 2},
	} {
		t.Run(step.args, func(t *testing.T) {
			args := strings.Fields(strings.ReplaceAll(step.args, "BUCKET", bucket))
			code, stdout, stderr := run(t, exec.CommandContext(t.Context(), binary, args...), step.stdin)
			if code != step.code || stdout != step.stdout {
				t.Errorf("exit %d and %q, want %d and %q", code, stdout, step.code, step.stdout)
			}
			told := strings.Count(stderr, "\n") == 1
			if code == 2 {
				told = strings.HasPrefix(stderr, "usage: fencekv-bucket create URL PATH SIZE")
			}
			if told != (code != 0) {
				t.Errorf("exit %d with %q on stderr", code, stderr)
			}
		})
	}
	if files := files(t, folder); len(files) != 1 || files[0] != "app/a" {
		t.Errorf("the folder has %q, want app/a", files)
	}
}

// list prints a line for each object, with what is known of it.
func list(t *testing.T, binary string) {
	folder := t.TempDir()
	modified := time.Date(2026, 3, 4, 5, 6, 7, 890_000_000, time.UTC)
	path := filepath.Join(folder, `a "b"`)
	if err := os.WriteFile(path, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, modified, modified); err != nil {
		t.Fatal(err)
	}
	bucket := "file://" + folder
	if code, _, stderr := run(t, exec.CommandContext(t.Context(), binary, "create", bucket, "c", "0"), ""); code != 0 {
		t.Fatal(stderr)
	}
	code, stdout, stderr := run(t, exec.CommandContext(t.Context(), binary, "list", bucket, "a"), "")
	if want := `{"path":"a \"b\"","size":4,"modified":"2026-03-04T05:06:07.89Z"}` + "\n"; code != 0 || stdout != want {
		t.Errorf("exit %d and %q, want 0 and %q: %s", code, stdout, want, stderr)
	}
	_, stdout, _ = run(t, exec.CommandContext(t.Context(), binary, "list", bucket, ""), "")
	for line := range strings.Lines(stdout) {
		if !json.Valid([]byte(line)) {
			t.Errorf("%q is no JSON", line)
		}
	}
	if strings.Count(stdout, "\n") != 2 {
		t.Errorf("%q has not two lines", stdout)
	}
}

// signalled ends the command while its standard input says nothing more: it does
// not wait for that, and leaves nothing.
func signalled(t *testing.T, binary string) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, signal := range []os.Signal{syscall.SIGTERM, os.Interrupt} {
		folder := t.TempDir()
		command := exec.CommandContext(ctx, binary, "create", "file://"+folder, "a", "1000000")
		stdin, err := command.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		var stderr bytes.Buffer
		command.Stderr = &stderr
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(stdin, strings.Repeat("a", 100_000)); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(patience); len(files(t, folder)) == 0 && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		if len(files(t, folder)) != 1 {
			t.Fatal("nothing is being written")
		}
		if err := command.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		var ended *exec.ExitError
		if err := command.Wait(); !errors.As(err, &ended) || ended.ExitCode() != 1 || strings.Count(stderr.String(), "\n") != 1 {
			t.Errorf("%v: %v, %q", signal, err, stderr.String())
		}
		if left := files(t, folder); len(left) != 0 {
			t.Errorf("%v: the folder has %q", signal, left)
		}
	}
}

// objectOnly reads an object that S3 sends without a checksum, which its software
// remarks upon: there is the object, and nothing else.
func objectOnly(t *testing.T, binary string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "text")
	}))
	t.Cleanup(server.Close)
	url := "s3://test?region=us-east-1&use_path_style=true&endpoint=" + server.URL
	command := exec.CommandContext(t.Context(), binary, "open", url, "a")
	if code, stdout, stderr := run(t, command, ""); code != 0 || stdout != "text" || stderr != "" {
		t.Errorf("exit %d with %q and %q on stderr", code, stdout, stderr)
	}
}

// lost asks for an object where a name is not resolved, one that no resolver is
// asked for: the object may well exist, so it is not told to be missing.
func lost(t *testing.T, binary string) {
	command := exec.CommandContext(t.Context(), binary, "open", "azblob://test?localemu=true&protocol=http&domain=a..b:1", "a")
	command.Env = append(os.Environ(), "AZURE_STORAGE_ACCOUNT=account", "AZURE_STORAGE_KEY=a2V5", "NO_PROXY=*")
	if code, _, stderr := run(t, command, ""); code != 1 || strings.Count(stderr, "\n") != 1 {
		t.Errorf("exit %d with %q", code, stderr)
	}
}

// run runs a command to its end and returns its exit code and what it printed.
func run(t *testing.T, command *exec.Cmd, input string) (int, string, string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	command.Stdin, command.Stdout, command.Stderr = strings.NewReader(input), &stdout, &stderr
	var ended *exec.ExitError
	if err := command.Run(); err != nil && !errors.As(err, &ended) {
		t.Fatal(err)
	}
	return command.ProcessState.ExitCode(), stdout.String(), stderr.String()
}

// files lists the files under folder.
func files(t *testing.T, folder string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(folder, func(path string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			relative, _ := filepath.Rel(folder, path)
			found = append(found, filepath.ToSlash(relative))
		}
		return err
	})
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return found
}
