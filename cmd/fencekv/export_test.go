package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// randomTree returns keys and values made of pieces that mean something in one of the formats. It
// leaves out those that the format refuses.
func randomTree(random *rand.Rand, format tree.Format) tree.Tree {
	draw := func(most int, pieces ...string) (text string) {
		for range 1 + random.IntN(most) {
			text += pieces[random.IntN(len(pieces))]
		}
		return text
	}
	t := tree.Tree{}
	for len(t) < 100 {
		key := draw(4, "a", "B", "c", "d", "e", "_", "/", "/", "1", ".", " ", "$value", "<<", "on", "ü", "=", ":", "#", "!", `\`, "[0]")
		v := tree.Value{Data: []byte(draw(3, "", "x", "1", "0.50", "true", "null", " ", "\t", "\n", "\r", "'", `"`, `\`, "$", "${X}", "#", ": ", "---", "//", "\x1b", "\u00a0", "\ufeff", "\u2028", "🙂"))}
		switch random.IntN(10) {
		case 0:
			v.Data = append(v.Data, 0xff, 0)
		case 1:
			v.ContentType = "text/plain"
		case 2:
			v = tree.Value{Data: []byte(draw(1, `["a","b"]`, `[1.50,{"k":null}]`, `{"k": 1}`, `{}`, `[]`, `7`)), ContentType: wire.TypeJSON}
		}
		if _, err := tree.Write(tree.Tree{key: v}, format); err == nil && fsm.KeyProblem(key) == "" {
			t[key] = v
		}
	}
	return t
}

// If this fails, a tree that is copied through a file arrives with other keys or values.
func TestEachFormatSurvivesApplyExportApply(t *testing.T) {
	server := clienttest.New(t)
	for _, format := range []tree.Format{tree.YAML, tree.JSON, tree.TOML, tree.Env, tree.Properties} {
		for round := range uint64(6) {
			t.Run(fmt.Sprint(format, round), func(t *testing.T) {
				t.Parallel()
				fencekv := func(input []byte, args ...string) []byte {
					var stdout, stderr bytes.Buffer
					args = append(args, "--addr", server.URL, "--timeout", patience.String(), "--format", string(format))
					if code := run(t.Context(), args, bytes.NewReader(input), &stdout, &stderr, nil); code != 0 {
						t.Fatalf("%s: exit code %d\n%s\n%s", args, code, &stderr, input)
					}
					return stdout.Bytes()
				}
				want := randomTree(rand.New(rand.NewPCG(seed.Get(), round)), format)
				file, err := tree.Write(want, format)
				if err != nil {
					t.Fatal(err)
				}
				first, second := fmt.Sprint(format, round, "/first/"), fmt.Sprint(format, round, "/second/")
				fencekv(file, "apply", "-", first)
				fencekv(fencekv(nil, "export", first, fmt.Sprint("--typed=", round%2 == 1)), "apply", "-", second)
				for _, prefix := range []string{first, second} {
					if diff := cmp.Diff(want, storedTree(t, server.Client(), prefix)); diff != "" {
						t.Errorf("%s (-want +got):\n%s", prefix, diff)
					}
				}
			})
		}
	}
}

func storedTree(t *testing.T, c *client.Client, prefix string) tree.Tree {
	stored, err := c.Tree(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	values := tree.Tree{}
	for key, k := range stored.Keys {
		values[strings.TrimPrefix(key, prefix)] = tree.Value{Data: k.Value, ContentType: k.ContentType}
	}
	return values
}

// stuckOutput is a reader of stdout that interrupts the command instead of reading.
type stuckOutput struct {
	interrupt func()
	released  <-chan struct{}
}

func (o stuckOutput) Write([]byte) (int, error) {
	o.interrupt()
	<-o.released
	return 0, io.ErrClosedPipe
}

// If this fails, Ctrl-C has to wait until a long plan is printed.
func TestInterruptedPlan(t *testing.T) {
	t.Parallel()
	server := clienttest.New(t)
	for _, command := range []string{"diff", "apply"} {
		released, release := context.WithTimeout(t.Context(), patience)
		ctx, interrupt := context.WithCancel(t.Context())
		var stderr bytes.Buffer
		args := []string{command, "-", "p/", "--addr", server.URL, "--timeout", patience.String()}
		code := run(ctx, args, strings.NewReader("a: 1"), stuckOutput{interrupt, released.Done()}, &stderr, nil)
		if code == 0 || released.Err() != nil || !strings.Contains(stderr.String(), "Nothing was changed") {
			t.Errorf("%s: exit code %d after\n%s", command, code, &stderr)
		}
		release()
	}
	if stored := storedTree(t, server.Client(), "p/"); len(stored) > 0 {
		t.Errorf("%q was written", stored)
	}
}

// If this fails, apply keeps writing after Ctrl-C, does not say how far it got, or keeps its lock.
func TestInterruptedApplyInParts(t *testing.T) {
	t.Parallel()
	server := clienttest.New(t)
	var file strings.Builder
	for i := range fsm.MaxTxnOps + 1 {
		fmt.Fprintf(&file, "k%04d: v\n", i)
	}
	ctx, cancel := context.WithCancel(t.Context())
	g := newGuard(server.URL)
	defer g.Close()
	g.accepted.Store("secret")
	interrupting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == wire.RouteTxn && !r.URL.Query().Has("dry-run") {
			cancel()
		}
		g.Config.Handler.ServeHTTP(w, r)
	}))
	defer interrupting.Close()
	var stderr bytes.Buffer
	args := []string{"apply", "-", "big/", "--in-parts", "--addr", interrupting.URL, "--timeout", patience.String()}
	code := run(ctx, args, strings.NewReader(file.String()), io.Discard, &stderr, []string{cli.EnvAuthToken + "=secret"})
	// On a busy machine, the response to the first part can take too long.
	known := code == wire.ExitUsage && strings.Contains(stderr.String(), "stopped after 4000 of 4001 changes")
	if !known && code != wire.ExitUnknown {
		t.Errorf("exit code %d after\n%s", code, &stderr)
	}
	if stored := len(storedTree(t, server.Client(), "big/")); stored > fsm.MaxTxnOps || known && stored != fsm.MaxTxnOps {
		t.Errorf("%d keys were written, want only the first part", stored)
	}
	if _, err := server.Client().Lock(t.Context(), "big/", client.LockOptions{Holder: "next"}); err != nil {
		t.Errorf("the lock is not free: %v", err)
	}
}
