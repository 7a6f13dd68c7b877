package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// puppet is a fake node that answers writes as the test wants, and records their headers.
type puppet struct {
	*httptest.Server

	mu     sync.Mutex
	writes []http.Header
	next   []string // the next answers: cut, a code, or ok; the last one repeats
}

func newPuppet(t *testing.T, next ...string) *puppet {
	p := &puppet{next: next}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

func (p *puppet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(wire.HeaderNode, "puppet")
	if r.Method == http.MethodGet {
		_ = json.NewEncoder(w).Encode(wire.Status{Revision: 41})
		return
	}
	p.mu.Lock()
	answer := p.next[0]
	if len(p.next) > 1 {
		p.next = p.next[1:]
	}
	p.writes = append(p.writes, r.Header.Clone())
	p.mu.Unlock()
	switch answer {
	case "ok":
		_ = json.NewEncoder(w).Encode(wire.Written{Key: "k", Version: 1})
	case "cut":
		panic(http.ErrAbortHandler) // closes the connection without an answer
	default:
		info, _ := wire.Lookup(wire.Code(answer))
		w.Header().Set("Content-Type", wire.TypeProblem)
		w.WriteHeader(info.Status)
		_ = json.NewEncoder(w).Encode(wire.Problem{Code: info.Code, Title: info.Title, Status: info.Status, Outcome: wire.NotApplied})
	}
}

// got returns the headers of the writes so far.
func (p *puppet) got() []http.Header {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.writes)
}

// runLine runs a command line in this process.
func runLine(t *testing.T, environ []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = run(t.Context(), args, strings.NewReader(""), &out, &errs, environ)
	return code, out.String(), errs.String()
}

// Scripts act on the exit code of a write, and people on what it prints. The client's own tests
// check when a write is sent again.
func TestWriteOutcomes(t *testing.T) {
	for name, c := range map[string]struct {
		next   []string
		code   int
		stderr string // part of it
	}{
		"answer lost, then applied": {[]string{"cut", "ok"}, wire.ExitOK, ""},
		"refused":                   {[]string{"stale_owner"}, wire.ExitStaleOwner, "stale_owner"},
		"never a leader":            {[]string{"no_leader"}, wire.ExitServer, "no_leader"},
		"answers always lost":       {[]string{"cut"}, wire.ExitUnknown, "--request-id"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &puppet{next: c.next}
			var code int
			var stderr string
			synctest.Test(t, func(t *testing.T) { // in real time, the timeout may fall into a try
				network := sim.NewNetwork(1, 0, "host")
				listener := network.Listen("host", 80)
				server := &http.Server{Handler: p}
				go func() { _ = server.Serve(listener) }() // until it is closed
				defer server.Close()
				var errs strings.Builder
				app := &cli.App{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: &errs, Dial: network.Dial(t.Context(), "host")}
				code = execute(t.Context(), app, []string{"put", "k", "v", "--no-lock", "--timeout", "2s", "--addr", "http://" + listener.Addr().String()})
				stderr = errs.String()
			})
			if code != c.code || !strings.Contains(stderr, c.stderr) {
				t.Errorf("exit code %d, want %d; stderr:\n%s", code, c.code, stderr)
			}
			if id := p.got()[0].Get(wire.HeaderRequestID); code == wire.ExitUnknown && !strings.Contains(stderr, id) {
				t.Errorf("stderr does not name the request ID %s:\n%s", id, stderr)
			}
		})
	}
}

func TestCredential(t *testing.T) {
	p := newPuppet(t, "ok")
	code, stdout, stderr := runLine(t, []string{"FENCEKV_AUTH_TOKEN=s3cret", "FENCEKV_ADDR=" + p.URL, "FENCEKV_FENCE_TOKEN=12"}, "put", "k", "v", "--curl")
	if code != 0 || strings.Contains(stdout+stderr, "s3cret") {
		t.Errorf("exit code %d\n%s%s", code, stdout, stderr)
	}
	if h := p.got()[0]; h.Get("Authorization") != "Bearer s3cret" || h.Get(wire.HeaderToken) != "12" {
		t.Errorf("headers %v", h)
	}
}

// If this fails, --curl crashes commands that wait for a lock. The client makes their body again for each try.
func TestCurlOfBodyMadeForEachTry(t *testing.T) {
	var out strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer server.Close()
	r, err := http.NewRequestWithContext(cli.Shown(t.Context(), "/v1/acquire/k", ""), "POST", server.URL+"/v1/acquire/k", io.NopCloser(strings.NewReader("{}")))
	if err != nil {
		t.Fatal(err)
	}
	r.ContentLength = 2
	answer, err := (&cli.CurlPrinter{Next: http.DefaultTransport, Out: &out}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if sent, _ := io.ReadAll(answer.Body); string(sent) != "{}" || !strings.HasSuffix(out.String(), "--data-raw '{}'\n") {
		t.Errorf("sent %q, printed %s", sent, &out)
	}
}

// A command under fencekv lock that writes a key of another lock must say so, and which
// lock to take instead. It must not leave that to the store, or reach for the lock itself.
// No node can be reached here, so exit code 2 means that something was sent.
func TestLockCoversWhatItsCommandWrites(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	tree := file("tree.yaml", "version: 1")
	ops := func(name, rest string) string {
		return file(name, `{"resource":"app/","ops":[{"op":"check","key":"other","ifExists":true},{"op":"put","key":"app/version","value":"1"}]`+rest+`}`)
	}
	txn, txnWithTokens := ops("txn.json", ""), ops("tokens.json", `,"tokens":[9]`)
	const sent = ""
	uncovered := func(resource, wanted string) string {
		return fmt.Sprintf("fencekv: the lock \"deploy\" does not cover %s\nLock %s instead. Or use a transaction that lists your token and checks a key of your lock: see fencekv txn --help.\n"+
			"After env -u FENCEKV_FENCE_TOKEN the write is not fenced: it succeeds even after your lock is lost.\n", resource, wanted)
	}
	version, prefix := uncovered("app/version", "app/version or app/"), uncovered("app/", "app/")
	for _, c := range []struct {
		lock   string
		line   []string
		stderr string // sent: the lock covers the key, or nobody can know
	}{
		{"deploy", []string{"put", "app/version", "1"}, version},
		{"deploy", []string{"put", "version", "1"}, uncovered("version", "version")},
		{"deploy", []string{"put", "deploy/version", "1"}, uncovered("deploy/version", "deploy/version or deploy/")},
		{"deploy", []string{"put", "app/version", "1", "--fence-token", "7"}, version},
		{"deploy", []string{"delete", "app/version"}, version},
		{"deploy", []string{"txn", txn}, version},
		{"deploy", []string{"apply", tree, "app/"}, prefix},
		{"deploy", []string{"put", "deploy", "1"}, sent},
		{"app/", []string{"put", "app/version", "1"}, sent},
		{"app/", []string{"txn", txn}, sent},
		{"deploy", []string{"txn", txnWithTokens}, sent},
		{"deploy", []string{"put", "app/version", "1", "--fence-token", "8"}, sent},
		{"", []string{"put", "app/version", "1"}, sent},
	} {
		t.Run(c.lock+" "+strings.Join(c.line, " "), func(t *testing.T) {
			environ := []string{"FENCEKV_LOCK=" + c.lock, "FENCEKV_FENCE_TOKEN=7", "FENCEKV_ADDR=http://127.0.0.1:1"}
			code, _, stderr := runLine(t, environ, append(c.line, "--timeout", "10ms")...)
			want := wire.ExitStaleOwner
			if c.stderr == sent {
				want, stderr = wire.ExitServer, sent
			}
			if code != want || stderr != c.stderr {
				t.Errorf("exit code %d, want %d; stderr:\n%swant:\n%s", code, want, stderr, c.stderr)
			}
		})
	}
}
