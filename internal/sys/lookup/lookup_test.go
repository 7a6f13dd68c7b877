package lookup

import (
	"cmp"
	"context"
	"net"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// If this fails, trouble with DNS stops a healthy cluster, or a credential goes to an address that DNS has withdrawn.
func TestResolve(t *testing.T) {
	failure, denial := &net.DNSError{Err: "server misbehaving"}, &net.DNSError{Err: "no such host", IsNotFound: true}
	steps := []struct {
		name    string
		pause   time.Duration // before the step
		delay   time.Duration // of a lookup that it begins
		address string
		err     error
		want    [3]string // for each Fallback, within three seconds
	}{
		{name: "a slow first lookup", delay: 5 * time.Second, address: "a"},
		{name: "the next attempt shares it", address: "unused", want: [3]string{"a", "a", "a"}},
		{name: "so does a later one", pause: 5 * time.Second, address: "unused", want: [3]string{"a", "a", "a"}},
		{name: "a change", pause: time.Minute, address: "b", want: [3]string{"b", "b", "b"}},
		{name: "a failure", err: failure, want: [3]string{"", "b", "b"}},
		{name: "a slow change", delay: 5 * time.Second, address: "c", want: [3]string{"", "b", "b"}},
		{name: "the late answer wins", pause: time.Minute, err: failure, want: [3]string{"", "c", "c"}},
		{name: "no such name", err: denial, want: [3]string{"", "", "c"}},
		{name: "a failure after that", err: failure, want: [3]string{"", "", "c"}},
		{name: "the name returns", address: "d", want: [3]string{"d", "d", "d"}},
		{name: "and counts again", err: failure, want: [3]string{"", "d", "d"}},
	}
	for _, fallback := range []Fallback{Never, UnlessRemoved, Always} {
		synctest.Test(t, func(t *testing.T) {
			var current atomic.Int64
			r := New(func(ctx context.Context, _ string) ([]string, error) {
				step := steps[current.Load()]
				time.Sleep(step.delay)
				return []string{step.address}, cmp.Or(step.err, ctx.Err())
			})
			for i, step := range steps {
				time.Sleep(step.pause)
				current.Store(int64(i))
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				found, err := r.Resolve(ctx, "kv.test", fallback)
				cancel()
				if got := strings.Join(found, ","); got != step.want[fallback] || (got == "") != (err != nil) {
					t.Errorf("%s, with fallback %d: got %q and %v, want %q", step.name, fallback, got, err, step.want[fallback])
				}
			}
		})
	}
}

// If this fails, a process that was paused during a lookup ignores DNS for twice as long.
func TestPauseKeepsNoAnswerFresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Bool
		r := New(func(context.Context, string) ([]string, error) {
			if asked.Swap(true) {
				return []string{"new"}, nil
			}
			time.Sleep(time.Hour)
			return []string{"old"}, nil
		})
		for _, want := range []string{"old", "new"} {
			if found, err := r.Resolve(t.Context(), "kv.test", Never); err != nil || found[0] != want {
				t.Errorf("got %q and %v, want %q", found, err, want)
			}
			time.Sleep(30 * time.Second)
		}
	})
}

// If this fails, tracers lose the lookup, and doctor takes a slow DNS for a dead node.
func TestResolveIsTraced(t *testing.T) {
	var seen string
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		DNSStart: func(i httptrace.DNSStartInfo) { seen += i.Host },
		DNSDone:  func(i httptrace.DNSDoneInfo) { seen += " is " + i.Addrs[0].String() },
	})
	r := New(func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil })
	if _, err := r.Resolve(ctx, "kv.test", Never); err != nil || seen != "kv.test is 127.0.0.1" {
		t.Errorf("the trace saw %q, and the error is %v", seen, err)
	}
}
