package main

import (
	"bufio"
	"context"
	"io"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
)

// Goal: the program says what it runs on, and says it again when that changes.
func TestReload(t *testing.T) {
	server := clienttest.New(t)
	c := server.Client()
	set := func(name, rps string) {
		_, err := c.Txn(t.Context(), "app/web/", []client.Op{
			client.PutOp("app/web/name", []byte(name), client.Condition{}), client.PutOp("app/web/limits/rps", []byte(rps), client.Condition{}),
		})
		if err != nil {
			t.Error(err)
		}
	}
	set("web", "100")
	ctx, stop := context.WithCancel(t.Context())
	said, out := io.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, []string{"-addr", server.URL}, out) }()
	lines := bufio.NewScanner(said)
	for _, want := range []string{"web serves 100 requests a second", "shop serves 250 requests a second"} {
		for lines.Scan() && lines.Text() != want {
			t.Logf("says %q", lines.Text())
		}
		if lines.Text() != want {
			t.Fatalf("says %q, want %q", lines.Text(), want)
		}
		set("shop", "250")
	}
	go io.Copy(io.Discard, said)
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
