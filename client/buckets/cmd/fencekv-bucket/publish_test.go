package main_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
)

// pausedPublisher runs the real commands against an S3 server. A's upload is held up until B has
// taken over, published and collected. If this fails, a late worker replaces a newer file.
func pausedPublisher(t *testing.T, helper string) {
	binary := os.Getenv("FENCEKV_BINARY")
	if binary == "" {
		binary = build(t, "github.com/fencekv/fencekv/cmd/fencekv")
	}
	backend := s3mem.New()
	if err := backend.CreateBucket("test"); err != nil {
		t.Fatal(err)
	}
	fake := gofakes3.New(backend).Server()
	var uploads atomic.Int32
	paused, woken := make(chan struct{}), make(chan struct{})
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && uploads.Add(1) == 1 {
			close(paused)
			<-woken
		}
		fake.ServeHTTP(w, r)
	}))
	defer s3.Close()
	wake := sync.OnceFunc(func() { close(woken) })
	defer wake()

	node := clienttest.New(t)
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(helper), "FENCEKV_ADDR="+node.URL,
			"FENCEKV_BUCKET=s3://test?region=us-east-1&use_path_style=true&endpoint="+s3.URL)
		return cmd
	}
	fencekv := func(input string, args ...string) string {
		t.Helper()
		code, stdout, stderr := run(t, command(args...), input)
		if code != 0 {
			t.Fatalf("fencekv %s: exit code %d: %s", args[0], code, stderr)
		}
		return stdout
	}

	// A gets a bare token. With its own lease it would notice the takeover, and stop the upload.
	lease, err := node.Client().Lock(t.Context(), "report", client.LockOptions{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	a := command("publish", "-", "report", "--fence-token", fmt.Sprint(lease.Token()))
	var said strings.Builder
	a.Stdin, a.Stderr = strings.NewReader("A"), &said
	exited := make(chan error, 1)
	go func() { exited <- a.Run() }()
	select {
	case <-paused:
	case err := <-exited:
		t.Fatalf("A did not upload: %v: %s", err, &said)
	}
	fencekv("", "locks", "revoke", "report", "--yes")
	fencekv("B", "publish", "-", "report")
	fencekv("", "gc", "report", "--grace", "0s")
	wake()
	if <-exited; a.ProcessState.ExitCode() != 5 {
		t.Errorf("A exits with %d, want 5: %s", a.ProcessState.ExitCode(), &said)
	}
	got := fencekv("", "gc", "report", "--grace", "0s")
	if !regexp.MustCompile(fmt.Sprintf(`report/%d-\S+ +deleted\n\S+ +kept\n$`, lease.Token())).MatchString(got) {
		t.Errorf("gc must delete A's upload and keep B's:\n%s", got)
	}
	if got := fencekv("", "fetch", "report", "-"); got != "B" {
		t.Errorf("readers get %q, want B", got)
	}
}
