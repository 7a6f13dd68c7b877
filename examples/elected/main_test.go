package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
)

// notes is what all workers say, in order.
type notes struct {
	mu   sync.Mutex
	text strings.Builder
}

func (n *notes) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.Write(p)
}

func (n *notes) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.String()
}

// leader is who last said that it leads.
func (n *notes) leader() string {
	said := regexp.MustCompile(`(\w+) leads`).FindAllStringSubmatch(n.String(), -1)
	if len(said) == 0 {
		return ""
	}
	return said[len(said)-1][1]
}

// Three workers run; whoever leads is stopped, one after the other. Goal: another
// goes on from where it stopped, and the count is what was counted: it has as many
// versions as its value says.
func TestTakeover(t *testing.T) {
	server, said := clienttest.New(t), new(notes)
	c := server.Client()
	stops := map[string]context.CancelFunc{}
	var workers sync.WaitGroup
	defer workers.Wait()
	for _, name := range []string{"a", "b", "c"} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		stops[name] = stop
		workers.Go(func() {
			err := run(ctx, []string{"-addr", server.URL, "-name", name, "-every", "5ms", "-ttl", "1s", "-wait", "10ms"}, said)
			if ctx.Err() == nil {
				t.Errorf("%s ends: %v", name, err)
			}
		})
	}
	for range 3 {
		before := version(t, c)
		await(t, "five more counts", func() bool { return version(t, c) >= before+5 })
		leader := said.leader()
		stops[leader]()
		delete(stops, leader)
		if len(stops) > 0 {
			await(t, "another to lead", func() bool { return said.leader() != leader })
		}
	}
	workers.Wait()
	e, err := c.Get(t.Context(), "elected/count")
	if err != nil || string(e.Value) != fmt.Sprint(e.Version) {
		t.Errorf("the count is %s after %d writes, %v", e.Value, e.Version, err)
	}
}

func version(t *testing.T, c *client.Client) uint64 {
	t.Helper()
	e, err := c.Get(t.Context(), "elected/count")
	if err != nil {
		return 0 // nobody has counted yet
	}
	return e.Version
}

func await(t *testing.T, what string, met func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !met(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}
