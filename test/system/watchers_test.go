//go:build linux

package system

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

var watchers = flag.Int("watchers", 1000, "watches of one node at a time")

// TestManyWatchers opens thousands of watches on one node while others write. Each watch must get
// the change that it waits for, and no other. The test prints how much the watches slow down the
// writers.
func TestManyWatchers(t *testing.T) {
	c := harness.Start(t, 3)
	node := c.Leader()
	store := dial(t, node.URL)
	quiet := writeLatency(t, store)

	// HTTP/2 without TLS carries many watches over one connection.
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	web := &http.Transport{Protocols: &protocols}
	t.Cleanup(web.CloseIdleConnections)
	ctx, stop := context.WithCancel(t.Context())
	var begun, notified atomic.Int64
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	for i := range *watchers {
		reading.Go(func() { watchOne(ctx, t, web, node.URL, i%10, &begun, &notified) })
		// While its connections are full, net/http dials for each request, and would run out of files.
		if started := i + 1; started%200 == 0 || started == *watchers {
			harness.Await(t, "the watches have begun", func() bool { return begun.Load() == int64(started) })
		}
	}
	loud := writeLatency(t, store)
	began := time.Now()
	for i := range 10 {
		if _, err := store.Put(t.Context(), fmt.Sprintf("watched/%d/key", i), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	harness.Await(t, "all watches got their change", func() bool { return notified.Load() == int64(*watchers) })
	t.Logf("%d watches of one node: all notified within %s of the first of 10 writes; median latency of a write with them %s, without them %s",
		*watchers, time.Since(began).Round(time.Millisecond), loud, quiet)
}

// watchOne watches a prefix until ctx ends. It must get exactly one change.
func watchOne(ctx context.Context, t *testing.T, web http.RoundTripper, url string, group int, begun, notified *atomic.Int64) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%s%s?prefix=watched/%d/&after=0", url, wire.RouteWatch, group), nil)
	if err != nil {
		t.Error(err)
		return
	}
	r.Header.Set("Accept", wire.TypeLines)
	answer, err := web.RoundTrip(r)
	for ; err == nil && answer.StatusCode == http.StatusServiceUnavailable; time.Sleep(10 * time.Millisecond) { // no leader for a moment
		answer.Body.Close()
		answer, err = web.RoundTrip(r)
	}
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("watch: %v, %v", answer, err)
		begun.Add(1)
		return
	}
	defer answer.Body.Close()
	begun.Add(1)
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		if !strings.Contains(lines.Text(), `"type":"change"`) {
			continue
		}
		if !strings.Contains(lines.Text(), fmt.Sprintf(`"key":"watched/%d/key"`, group)) {
			t.Errorf("watch of group %d got %s", group, lines.Text())
		}
		notified.Add(1)
	}
}

// writeLatency returns the median latency of writes to keys that nobody watches.
func writeLatency(t *testing.T, store *client.Client) time.Duration {
	t.Helper()
	var took []time.Duration
	for range 100 {
		began := time.Now()
		if _, err := store.Put(t.Context(), "unwatched", []byte("x")); err != nil {
			t.Fatal(err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)/2].Round(10 * time.Microsecond)
}
