package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/local"
)

// If this fails, an operator who knows one address can't see or follow the cluster when a node dies.
func TestOneAddressIsEnough(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	c, err := local.New(local.Options{Dir: t.TempDir(), Nodes: 3, Binary: "fencekv"})
	must(err)
	defer c.Kill()
	must(c.Start(ctx))
	address := func(i int) string { return strings.Replace(c.Nodes[i].Endpoint(), "http://127.0.0.1", "localhost", 1) }
	await := func(pattern string, read func() string) string {
		t.Helper()
		for {
			text := read()
			if regexp.MustCompile(pattern).MatchString(text) {
				t.Log("\n" + text)
				return text
			}
			select {
			case <-ctx.Done():
				t.Fatalf("no %q in\n%s", pattern, text)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	says := func(pattern string, args ...string) string {
		t.Helper()
		return await(pattern, func() string {
			_, stdout, stderr := runLine(t, []string{cli.EnvAddr + "=" + address(0)}, args...)
			return stdout + stderr
		})
	}
	says(`(?s)(n\d +(leader|follower).*){3}`, "status")
	says(`role +(leader|follower)`, "status", "n2")
	if words := strings.Fields(says(`^leader|^before`, "members", "transfer")); words[0] != "leader" || words[1] == words[3] {
		t.Errorf("transfer names no new leader: %s", words)
	}
	says(`^leader +n3`, "members", "transfer", "n3")

	out, err := os.Create(filepath.Join(t.TempDir(), "followed"))
	must(err)
	defer out.Close()
	ended := make(chan int, 1)
	go func() { ended <- run(ctx, []string{"decisions", "--follow", "--addr", address(2)}, nil, out, out, nil) }()
	followed := func() string {
		text, err := os.ReadFile(out.Name())
		must(err)
		return string(text)
	}
	says("token", "acquire", "early", "--ttl", "10m")
	await("acquire early", followed)
	c.Nodes[2].Kill()
	says("token", "acquire", "later")
	if text := await("acquire later", followed); strings.Count(text, "granted  acquire early") != 1 {
		t.Errorf("a line is repeated:\n%s", text)
	}
	says(`n3 +no response`, "status")
	if text := says(`not checked +.*n3`, "doctor", "--addr", address(0)+","+address(2)); strings.Contains(text, address(2)) {
		t.Errorf("n3 is listed twice:\n%s", text)
	}
	cancel()
	if code := <-ended; code != 0 {
		t.Errorf("--follow ends with %d", code)
	}
}
