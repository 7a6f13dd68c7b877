//go:build unix

package compat_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestFormat1BackupsAreRead keeps users from throwing away a good backup because it is called damaged.
func TestFormat1BackupsAreRead(t *testing.T) {
	for _, store := range format1Stores {
		for _, b := range readFormat1(t, store).Backups {
			for command, want := range map[string]any{"verify": b.Verify, "inspect": b.Inspect} {
				t.Run(command+" "+b.File, func(t *testing.T) {
					checkHas(t, command, want, mustRunNew(t, command, format1File(b.File), "-o", "json"))
				})
			}
		}
	}
}

// TestFormat1BackupsAreRestored checks that a backup is whole after a restore, by the command or over
// HTTP, and that none of its tokens writes.
func TestFormat1BackupsAreRestored(t *testing.T) {
	t.Run("command", func(t *testing.T) {
		n := startFormat1Cluster(t, newBinary(), 1).Nodes[0]
		mustRunNew(t, "restore", format1File("wal.backup"), "--dry-run", "--addr", n.Endpoint())
		mustRunNew(t, "restore", format1File("wal.backup"), "--yes", "--addr", n.Endpoint())
		checkExchanges(t, n, readFormat1(t, "wal").Contents)
	})
	t.Run("HTTP", func(t *testing.T) {
		n := startFormat1Cluster(t, newBinary(), 1).Nodes[0]
		restore := restoreOf(t, "boltdb.backup")
		damaged, resend := restore, restore
		damaged.Body = restore.Body[:len(restore.Body)-10]
		damaged.Status, damaged.Want = http.StatusUnprocessableEntity, map[string]any{"code": "image_damaged"}
		resend.Want = map[string]any{"replayed": true}
		checkExchanges(t, n, []exchange{damaged, restore, resend})
		checkExchanges(t, n, readFormat1(t, "boltdb").Contents)
	})
}

// format1Stores are the log stores of the release. Each has its own frozen data.
var format1Stores = []string{"wal", "boltdb"}

// format1Contents is what a reader must find in the frozen data, see the README there.
type format1Contents struct {
	Backups []struct {
		File            string
		Verify, Inspect any
	}
	Contents, Migrated []exchange
}

// exchange is a request and its response. That may have more fields than Want.
type exchange struct {
	Name, Method, Path, Body string
	Header                   map[string]string
	Status                   int
	Want                     any
}

func format1File(name string) string { return filepath.Join("testdata", "0fc8240", name) }

func readFormat1(t *testing.T, store string) (c format1Contents) {
	t.Helper()
	text, err := os.ReadFile(format1File(store + ".json"))
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil || len(c.Backups) == 0 || len(c.Contents) == 0 || len(c.Migrated) == 0 {
		t.Fatalf("%s.json is incomplete: %v", store, err)
	}
	return c
}

func restoreOf(t *testing.T, name string) exchange {
	t.Helper()
	image, err := os.ReadFile(format1File(name))
	if err != nil {
		t.Fatal(err)
	}
	return exchange{
		Name: "restore", Method: http.MethodPost, Path: "/v1/restore", Body: string(image),
		Header: map[string]string{"Content-Type": "application/octet-stream", "Request-Id": "restore"},
		Status: http.StatusOK, Want: map[string]any{"replayed": false},
	}
}

func checkExchanges(t *testing.T, n *local.Node, all []exchange) {
	t.Helper()
	for _, e := range all {
		what := e.Name + ": " + e.Method + " " + e.Path
		status, body := e.send(t, n)
		if status != e.Status {
			t.Errorf("%s: status %d, want %d: %s", what, status, e.Status, body)
			continue
		}
		checkHas(t, what, e.Want, body)
	}
}

func (e exchange) send(t *testing.T, n *local.Node) (status int, body []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), e.Method, n.Endpoint()+e.Path, strings.NewReader(e.Body))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range e.Header {
		request.Header.Set(name, value)
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatalf("%s: %v\n%s", e.Name, err, n.LogEnd())
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, body
}

// checkHas compares a JSON document with want, and ignores the fields that want lacks.
func checkHas(t *testing.T, what string, want any, document []byte) {
	t.Helper()
	var got any
	if err := json.Unmarshal(document, &got); err != nil {
		t.Fatalf("%s: %v: %s", what, err, document)
	}
	if diff := cmp.Diff(want, keepFieldsOf(want, got)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func keepFieldsOf(want, got any) any {
	switch got := got.(type) {
	case map[string]any:
		fields, _ := want.(map[string]any)
		kept := map[string]any{}
		for name, field := range fields {
			kept[name] = keepFieldsOf(field, got[name])
		}
		return kept
	case []any:
		items, _ := want.([]any)
		for i := range min(len(items), len(got)) {
			got[i] = keepFieldsOf(items[i], got[i])
		}
	}
	return got
}

func newBinary() string { return os.Getenv(harness.BinaryVariable) }

// runNew runs the binary under test.
func runNew(t *testing.T, args ...string) (stdout []byte, stderr string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	var messages bytes.Buffer
	command := exec.CommandContext(ctx, newBinary(), args...)
	command.Stderr = &messages
	stdout, err = command.Output()
	return stdout, messages.String(), err
}

func mustRunNew(t *testing.T, args ...string) []byte {
	t.Helper()
	stdout, stderr, err := runNew(t, args...)
	if err != nil {
		t.Fatalf("fencekv %s: %v\n%s%s", strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}

func startFormat1Cluster(t *testing.T, binary string, nodes int) *local.Cluster {
	t.Helper()
	c, err := local.New(local.Options{Dir: t.TempDir(), Nodes: nodes, Binary: binary, Flags: []string{"--raft-rtt", "20ms"}})
	if err != nil {
		t.Fatal(err)
	}
	startFormat1Node(t, c.Nodes...)
	return c
}

func startFormat1Node(t *testing.T, nodes ...*local.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	c := &local.Cluster{Nodes: nodes}
	t.Cleanup(c.Kill)
	if err := c.Start(ctx); err != nil {
		c.ShowLogs(t.Output())
		t.Fatal(err)
	}
}
