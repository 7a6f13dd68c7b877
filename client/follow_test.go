package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Watch and Follow must always end with the error of ctx, and not before ctx ends. Otherwise a
// caller takes a timeout for the end of the changes, or for a loss of contact. This must hold even
// if no node answers before the deadline.
func TestFollowReportsDeadline(t *testing.T) {
	c := (&network{nodes: map[string]node{}}).newClient(t)
	for range 20 { // the pauses between tries are random
		ctx, cancel := context.WithTimeout(t.Context(), 70*time.Millisecond)
		for e, err := range c.Watch(ctx, "app/", 1) {
			if e != nil || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() == nil {
				t.Fatalf("Watch ended with %v, %v", e, err)
			}
		}
		cancel()
		ctx, cancel = context.WithTimeout(t.Context(), 70*time.Millisecond)
		for tree, err := range c.Follow(ctx, "app/") {
			if tree != nil || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() == nil {
				t.Fatalf("Follow ended with %v, %v", tree, err)
			}
		}
		cancel()
	}
}

// fakeCluster plays a cluster with one key, whose nodes all fail in the same way for some time.
type fakeCluster struct {
	fault       string // how it fails
	from, until time.Time
	watches     atomic.Int64 // number of streams so far
}

// fails returns how the cluster fails at the moment. It returns "" if it does not.
func (c *fakeCluster) fails() string {
	if now := time.Now(); now.Before(c.from) || !now.Before(c.until) {
		return ""
	}
	return c.fault
}

func (c *fakeCluster) play(r *http.Request) (*http.Response, error) {
	watch := r.URL.Path == wire.RouteWatch
	switch c.fails() {
	case "nodes are down":
		return nil, errors.New("connection refused")
	case "nodes hang":
		<-r.Context().Done()
		return nil, r.Context().Err()
	case "credential is refused":
		return problem(wire.CodeUnauthenticated, wire.Facts{}), nil
	case "no leader":
		if !watch {
			return problem(wire.CodeNoLeader, wire.Facts{}), nil
		}
	}
	if !watch {
		value := "v"
		return answer(http.StatusOK, wire.List{
			Keys: []wire.ListedKey{{Key: "app/k", ValueMeta: wire.ValueMeta{Revision: 7}, Value: wire.Value{Value: &value}}},
			Read: wire.Read{StoreRevision: 7},
		}), nil
	}
	c.watches.Add(1)
	a := answer(http.StatusOK, nil)
	body, stream := io.Pipe()
	a.Body = body
	context.AfterFunc(r.Context(), func() { stream.CloseWithError(r.Context().Err()) })
	go c.sendBookmarks(r.Context(), stream)
	return a, nil
}

// sendBookmarks sends what a node sends while no key changes. See sendEvents in package httpapi.
func (c *fakeCluster) sendBookmarks(ctx context.Context, stream *io.PipeWriter) {
	for tick := 0; ctx.Err() == nil; tick++ {
		line := `{"type":"bookmark","revision":7}`
		switch c.fails() {
		case "nodes are down", "credential is refused":
			stream.CloseWithError(io.ErrUnexpectedEOF)
			return
		case "nodes hang":
			line = ""
		case "no leader":
			if time.Since(c.from) > 15*time.Second {
				line = `{"type":"end","revision":7,"code":"no_leader"}`
			}
		}
		if tick%10 == 0 && line != "" {
			if _, err := fmt.Fprintln(stream, line); err != nil || strings.Contains(line, "end") {
				stream.Close()
				return
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// A program that is cut off runs with an old configuration, and somebody must learn of that. But
// a log full of errors after each restart of a node teaches people to ignore them.
func TestFollowReportsOutage(t *testing.T) {
	const minute = time.Minute
	for _, c := range []struct {
		fault    string
		from     time.Duration // since the start of Follow
		lasts    time.Duration
		reported time.Duration // the first error comes at most this much later; 0 if there must be none
	}{
		{"nodes are down", minute, 5 * time.Second, 0},
		{"nodes hang", minute, 5 * time.Second, 0},
		{"no leader", minute, 12 * time.Second, 0},
		{"nodes are down", 0, minute, 10 * time.Second},
		{"nodes are down", minute, minute, 12 * time.Second},
		{"nodes hang", minute, minute, 42 * time.Second},
		{"no leader", minute, minute, 32 * time.Second},
		{"credential is refused", 0, minute, time.Second},
		{"credential is refused", minute, minute, 2 * time.Second},
		{"nodes are down", minute, 20 * minute, 12 * time.Second},
		{"credential is refused", minute, 20 * minute, 2 * time.Second},
	} {
		t.Run(fmt.Sprint(c.fault, " after ", c.from, " for ", c.lasts), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				cluster := &fakeCluster{fault: c.fault, from: start.Add(c.from), until: start.Add(c.from + c.lasts)}
				follower := (&network{nodes: map[string]node{"n1": cluster.play, "n2": cluster.play}}).newClient(t, "n1", "n2")
				ctx, cancel := context.WithDeadline(t.Context(), cluster.until.Add(minute))
				defer cancel()
				var reports, trees []time.Time
				for tree, err := range follower.Follow(ctx, "app/") {
					cutOff, ok := errors.AsType[*client.CutOffError](err)
					switch {
					case ok:
						reports = append(reports, time.Now())
						// A node without a leader sends one more bookmark.
						late := cutOff.Since.Sub(cluster.from)
						if late < -10*time.Second || late > 0 && c.fault != "no leader" || late > 15*time.Second {
							t.Errorf("says that it is cut off since %s after the fault", late)
						}
						if refused := client.CodeOf(err) == wire.CodeUnauthenticated; refused != (c.fault == "credential is refused") {
							t.Errorf("gives the wrong reason: %v", err)
						}
					case err == nil && string(tree.Keys["app/k"].Value) == "v":
						trees = append(trees, time.Now())
					case ctx.Err() == nil || !errors.Is(err, context.DeadlineExceeded):
						t.Errorf("got %v, %v", tree, err)
					}
				}
				if ctx.Err() == nil {
					t.Error("ended before its context")
				}
				if c.from > 0 {
					if len(trees) == 0 || trees[0] != start {
						t.Fatalf("got keys at %v, want the first ones at the start", trees)
					}
					trees = trees[1:]
				}
				if c.reported == 0 {
					if len(reports)+len(trees) > 0 {
						t.Errorf("reports at %v and keys at %v, although it was short", reports, trees)
					}
					return
				}
				if len(reports) == 0 || reports[0].Sub(cluster.from) > c.reported {
					t.Fatalf("reports at %v, want the first one %s after %s", reports, c.reported, cluster.from)
				}
				for i, at := range append(reports[1:], cluster.until) {
					if pause := at.Sub(reports[i]); pause > 80*time.Second || at != cluster.until && pause < min(5*time.Second<<i, time.Minute) {
						t.Errorf("%s between reports %d and %d", pause, i, i+1)
					}
				}
				if len(trees) != 1 || trees[0].Before(cluster.until) || trees[0].Sub(cluster.until) > 10*time.Second {
					t.Errorf("keys at %v, want them once, soon after %s", trees, cluster.until)
				}
			})
		})
	}
}

// A program may take minutes to use a change. Its watch must not be taken for a dead one meanwhile.
// Otherwise all keys are read again after each change.
func TestSlowCallerKeepsWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &fakeCluster{}
		c := (&network{nodes: map[string]node{"n1": func(r *http.Request) (*http.Response, error) {
			a, err := cluster.play(r)
			change := strings.NewReader(`{"type":"change","revision":6,"changes":[{"key":"app/k"}]}` + "\n")
			a.Body = struct {
				io.Reader
				io.Closer
			}{io.MultiReader(change, a.Body), a.Body}
			return a, err
		}}}).newClient(t)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		for _, err := range c.Watch(ctx, "app/", 5) {
			if err == nil {
				time.Sleep(2 * time.Minute)
			}
		}
		if n := cluster.watches.Load(); n != 1 {
			t.Errorf("connected %d times", n)
		}
	})
}
