package client_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// scriptedLinks returns a client whose frames go to play, with the number of their link, from 1.
func scriptedLinks(t *testing.T, play func(number int64, f link.Frame, frames *link.Conn)) *client.Client {
	c := (&network{}).newClient(t)
	var links atomic.Int64
	c.DialLinks(func(string) (net.Conn, error) {
		number := links.Add(1)
		return acceptLink(t, func(_ *http.Request, frames *link.Conn) {
			for f, err := frames.Read(); err == nil; f, err = frames.Read() {
				play(number, f, frames)
			}
		}), nil
	})
	return c
}

func succeed(f link.Frame, frames *link.Conn) {
	frames.Send(link.Frame{Kind: link.KindResult, ID: f.ID, Payload: (&link.Result{Revision: 7}).Append(nil, link.Op(f.Payload[0]))})
}

// If this fails, a write waits for a connection that is gone, or takes effect twice.
func TestLinkIsReplaced(t *testing.T) {
	for name, test := range map[string]struct {
		fault  func(link.Frame, *link.Conn)
		within time.Duration
	}{
		"broken": {func(_ link.Frame, frames *link.Conn) { frames.Close() }, 200 * time.Millisecond},
		"silent": {func(link.Frame, *link.Conn) {}, 3600 * time.Millisecond},
		"closing": {func(f link.Frame, frames *link.Conn) {
			frames.Send(link.Frame{Kind: link.KindClosing})
			frames.Send(link.Frame{Kind: link.KindReject, ID: f.ID})
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			puts := make(chan string, 10)
			c := scriptedLinks(t, func(number int64, f link.Frame, frames *link.Conn) {
				if f.Kind != link.KindCall {
					return
				}
				if link.Op(f.Payload[0]) == link.Put {
					if puts <- string(f.Payload); number == 1 {
						test.fault(f, frames)
						return
					}
				}
				succeed(f, frames)
			})
			c.Get(t.Context(), "k") // for the Request-Base
			start := time.Now()
			written, err := c.Put(t.Context(), "k", nil)
			if took := time.Since(start); err != nil || took > test.within || len(puts) != 2 {
				t.Fatalf("%s: %v after %s and %d tries", name, err, took, len(puts))
			}
			if first, second := <-puts, <-puts; first != second || !strings.Contains(first, written.RequestID) {
				t.Errorf("%s: sent %q, and then %q", name, first, second)
			}
		})
	}
}

// If this fails, a program behind a load balancer stays with a node that is cut off from the others.
func TestLinkLeavesNodeWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cutOff := &network{nodes: map[string]node{"n1": script("no_leader")}}
		well := &network{nodes: map[string]node{"n1": script("ok")}}
		c := (&network{}).newClient(t)
		var links atomic.Int64
		c.DialLinks(func(string) (net.Conn, error) {
			if links.Add(1) == 1 {
				return acceptLink(t, cutOff.serveLink), nil
			}
			return acceptLink(t, well.serveLink), nil
		})
		if _, err := c.Put(t.Context(), "k", nil); err != nil {
			t.Error(err)
		}
		if len(cutOff.mutationsTo(wire.RouteKV)) < 2 {
			t.Error("a new link was replaced at its first refusal")
		}
	})
}

// If this fails, a caller waits for an hour at a node that has stopped, or leaves one that is well.
func TestLinkPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stops := time.Now().Add(10 * time.Minute)
		c := scriptedLinks(t, func(_ int64, f link.Frame, frames *link.Conn) {
			if f.Kind == link.KindPing && time.Now().Before(stops) {
				frames.Send(hello)
			}
		})
		_, err := c.Do(t.Context(), client.Call{Method: "POST", Path: wire.RouteAcquire + "k", Wait: time.Hour, AtMostOnce: true})
		if late := time.Since(stops); !is[*client.UnknownError](err) || late < 0 || late > 6*time.Second {
			t.Errorf("%v, %s after the node stopped", err, late)
		}
	})
}

// If this fails, a busy program loses its connection, its calls never end, or they keep out others.
func TestFullLink(t *testing.T) {
	for _, size := range []int{1, link.MaxValue} {
		synctest.Test(t, func(t *testing.T) {
			var calls, cost atomic.Int64
			c := scriptedLinks(t, func(_ int64, f link.Frame, frames *link.Conn) {
				switch f.Kind {
				case link.KindPing:
					frames.Send(hello)
				case link.KindCall:
					if link.Op(f.Payload[0]) != link.Put {
						frames.Send(link.Frame{Kind: link.KindResult, ID: f.ID, Payload: (&link.Result{TTLMs: 15_000, RemainingMs: 15_000}).Append(nil, link.Op(f.Payload[0]))})
						return
					}
					calls.Add(1)
					cost.Add(int64(len(f.Payload)))
				}
			})
			c.Get(t.Context(), "k")
			lease, err := c.Lock(t.Context(), "k", client.LockOptions{})
			if err != nil {
				t.Fatal(err)
			}
			var all sync.WaitGroup
			var unknown atomic.Int64
			start, value := time.Now(), make([]byte, size)
			for range min(link.MaxCalls, link.MaxBytes/size) + 1 {
				all.Go(func() {
					if _, err := c.Put(context.Background(), "k", value); is[*client.UnknownError](err) {
						unknown.Add(1)
					}
				})
			}
			synctest.Wait()
			if err := lease.Release(t.Context()); err != nil || time.Since(start) > 0 {
				t.Errorf("release: %v after %s", err, time.Since(start))
			}
			all.Wait()
			if took := time.Since(start); took > client.DefaultTimeout {
				t.Errorf("the calls took %s", took)
			}
			if calls.Load() > link.MaxCalls || cost.Load() > link.MaxBytes || unknown.Load() != calls.Load() {
				t.Errorf("%d calls with %d bytes were sent, and %d have an unknown outcome", calls.Load(), cost.Load(), unknown.Load())
			}
		})
	}
}

// If this fails, a renewal can wait until a large value is uploaded.
func TestSmallCallPassesUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var uploaded atomic.Int64
		c := scriptedLinks(t, func(_ int64, f link.Frame, frames *link.Conn) {
			if f.Kind == link.KindCall {
				succeed(f, frames)
			} else if f.Kind == link.KindData {
				uploaded.Add(int64(len(f.Payload)))
			}
		})
		go c.Put(t.Context(), "large", make([]byte, 1<<20), client.RequestID("x"))
		synctest.Wait()
		if _, err := c.Get(t.Context(), "small"); err != nil || uploaded.Load() != link.Window {
			t.Errorf("%v after %d bytes of the upload", err, uploaded.Load())
		}
	})
}

// If this fails, a change that keeps a node busy for seconds makes its fleet send every report again, to other nodes.
func TestReportWaitsForBusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var puts, links atomic.Int64
		busy := func(r *http.Request) (*http.Response, error) {
			if strings.HasPrefix(r.URL.Path, wire.RouteAcquire) {
				puts.Add(1)
				select {
				case <-time.After(4 * time.Second):
				case <-r.Context().Done():
				}
			}
			return answer(http.StatusOK, wire.Granted{LeaseID: "lease", TTLMs: 15_000, RemainingMs: 15_000}), nil
		}
		nodes := &network{nodes: map[string]node{"n1": busy, "n2": busy}}
		c := (&network{}).newClient(t, "n1", "n2")
		c.DialLinks(func(string) (net.Conn, error) {
			links.Add(1)
			return acceptLink(t, nodes.serveLink), nil
		})
		reporter := c.NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}})
		defer reporter.Close()
		reporter.Healthy(&client.Tree{Revision: 1})
		<-time.After(12 * time.Second)
		if puts.Load() != 1 || links.Load() != 1 {
			t.Errorf("%d puts over %d links, want one of each", puts.Load(), links.Load())
		}
	})
}
