package main_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// upload runs create against an S3 server, with a timeout of 2 s.
func upload(t *testing.T, binary string, size int, serve http.HandlerFunc) (code int, stderr string) {
	server := httptest.NewServer(serve)
	t.Cleanup(server.Close)
	url := "s3://test?region=us-east-1&use_path_style=true&endpoint=" + server.URL
	command := exec.CommandContext(t.Context(), binary, "create", url, "a", strconv.Itoa(size))
	command.Env = append(os.Environ(), "FENCEKV_BUCKET_TIMEOUT=2s")
	code, _, stderr = run(t, command, strings.Repeat("x", size))
	return code, stderr
}

// If this fails, a large upload to a silent store holds its lock for many minutes.
func silentStore(t *testing.T, binary string) {
	if runtime.GOOS != "linux" {
		return // only fencekv sets a limit there
	}
	code, stderr := upload(t, binary, 8<<20, func(http.ResponseWriter, *http.Request) {
		select {
		case <-t.Context().Done():
		case <-time.After(patience):
		}
	})
	if code != 1 || !strings.Contains(stderr, "no progress for 2s") {
		t.Errorf("exit %d with %q", code, stderr)
	}
}

// If this fails, an upload that the library has buffered is given up on a slow network.
func slowStore(t *testing.T, binary string) {
	code, stderr := upload(t, binary, 15<<20, func(_ http.ResponseWriter, r *http.Request) {
		for range 80 {
			<-time.After(50 * time.Millisecond)
			_, _ = io.CopyN(io.Discard, r.Body, 64<<10)
		}
		_, _ = io.Copy(io.Discard, r.Body)
	})
	if code != 0 {
		t.Errorf("exit %d with %q", code, stderr)
	}
}

// If this fails, a publish fails because S3 saw two tries of its upload at once.
func conflicts(t *testing.T, binary string) {
	for refusals, want := range map[int32]int{1: 0, 100: 75} {
		var requests atomic.Int32
		code, stderr := upload(t, binary, 4, func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) <= refusals {
				http.Error(w, "<Error><Code>ConditionalRequestConflict</Code></Error>", http.StatusConflict)
			}
		})
		if code != want {
			t.Errorf("%d conflicts: exit %d, want %d: %s", refusals, code, want, stderr)
		}
	}
}

// If this fails, a network error puts Azure's token into the log of a job.
func brokenConnection(t *testing.T, binary string) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(server.Close)
	command := exec.CommandContext(t.Context(), binary, "create", "azblob://test?localemu=true&protocol=http&domain="+server.Listener.Addr().String(), "a", "0")
	command.Env = []string{"AZURE_STORAGE_ACCOUNT=account", "AZURE_STORAGE_SAS_TOKEN=sp=rw&sig=hunter2"}
	if code, _, stderr := run(t, command, ""); code != 1 || strings.Contains(stderr, "hunter2") || !strings.Contains(stderr, server.URL) {
		t.Errorf("exit %d with %q", code, stderr)
	}
}

// TestTrouble builds the command once and runs it against stores that fail.
func TestTrouble(t *testing.T) {
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	binary := build(t, "github.com/fencekv/fencekv/client/buckets/cmd/fencekv-bucket")
	for name, story := range map[string]func(*testing.T, string){
		"silent store": silentStore, "slow store": slowStore, "conflicts": conflicts, "broken connection": brokenConnection,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(t, binary)
		})
	}
}
