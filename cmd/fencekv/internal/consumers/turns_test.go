package consumers

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, all replicas of a service restart at the same time, or one that gave up its turn
// keeps the others waiting.
func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := bubble.Start(t, 1)
		replica := func() *turns {
			r := newTurns(&cli.App{Stderr: io.Discard}, &cli.Caller{Client: server.Client()}, &follow.ConsumerFlags{Prefix: follow.Layers{"app/"}}, "web", 1)
			t.Cleanup(r.close)
			return r
		}
		await := func(r *turns) {
			t.Helper()
			select {
			case turn := <-r.granted:
				r.lease = turn.lease
			case <-time.After(patience):
				t.Fatal("the turn never came")
			}
			if !r.mine() {
				t.Fatal("the turn came, but it is not mine")
			}
		}
		lock := func() wire.LockDetail {
			var d wire.LockDetail
			readJSON(t, server.Client(), wire.RouteLocks+"/rollouts/app/web/1", &d)
			return d
		}
		awaitWaiters := func(count int) {
			t.Helper()
			for begun := time.Now(); len(lock().Waiters) != count; time.Sleep(5 * time.Millisecond) {
				if time.Since(begun) > patience {
					t.Fatalf("waiters: %+v, want %d", lock().Waiters, count)
				}
			}
		}

		first, second, third := replica(), replica(), replica()
		first.request()
		await(first)
		second.request()
		awaitWaiters(1)
		third.request()
		awaitWaiters(2)
		if second.mine() || third.mine() {
			t.Error("two replicas have their turn")
		}

		second.giveBack() // leaves the queue
		awaitWaiters(1)
		first.giveBack()
		await(third)

		// An operator takes the turn away. The replica asks for a new one when it needs it.
		if _, err := server.Client().Revoke(t.Context(), "rollouts/app/web/1"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-third.lease.Context().Done():
		case <-time.After(patience):
			t.Fatal("the turn was taken away, and the replica never noticed")
		}
		if third.mine() {
			t.Error("a turn that was taken away is still mine")
		}
		third.request()
		await(third)
		third.close()
		if d := lock(); d.Held {
			t.Errorf("%s holds the lock after close", d.Holder)
		}
	})
}

// If this fails, a credential that expires during a turn and is then renewed keeps the next replica
// waiting until the lease ends.
func TestTurnEndsAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := bubble.Start(t, 1)
		refusing := &refuseRelease{RoundTripper: server.Transport()}
		c := server.Connect(client.Config{Transport: refusing})
		r := newTurns(&cli.App{Stderr: t.Output()}, &cli.Caller{Client: c}, &follow.ConsumerFlags{Prefix: follow.Layers{"app/"}}, "web", 1)
		r.request()
		r.lease = (<-r.granted).lease
		r.close()
		var lock wire.LockDetail
		readJSON(t, server.Client(), wire.RouteLocks+"/rollouts/app/web/1", &lock)
		if refused := refusing.done.Load(); !refused || lock.Held {
			t.Errorf("refused a release: %t, lock held afterwards: %t; want true, false", refused, lock.Held)
		}
	})
}

// refuseRelease answers the first release of a lock with 401.
type refuseRelease struct {
	http.RoundTripper
	done atomic.Bool
}

func (t *refuseRelease) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasPrefix(r.URL.Path, wire.RouteRelease) || t.done.Swap(true) {
		return t.RoundTripper.RoundTrip(r)
	}
	return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody, Request: r}, nil
}

// If this fails, --max-parallel 0 needs a store that can grant locks.
func TestNoTurns(t *testing.T) {
	r := newTurns(&cli.App{}, nil, &follow.ConsumerFlags{Prefix: follow.Layers{"app/"}}, "web", 0)
	r.request()
	defer r.close()
	if !r.mine() {
		t.Error("without turns, a replica has to wait")
	}
}

// If this fails, nobody learns why a service keeps its old values.
func TestTurnRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := make(logLines, 10)
		tooLong := strings.Repeat("x", 600) + "/"
		r := newTurns(&cli.App{Stderr: log}, &cli.Caller{Client: bubble.Start(t, 1).Client()}, &follow.ConsumerFlags{Prefix: follow.Layers{tooLong}}, "web", 1)
		r.request()
		select {
		case line := <-log:
			if !strings.Contains(line, "can't be taken") {
				t.Errorf("logged %q", line)
			}
		case <-time.After(patience):
			t.Error("the lock was refused, and nothing was logged")
		}
		if r.mine() {
			t.Error("the lock was refused, and the turn is mine")
		}
		r.close()
	})
}

// logLines receives what is written.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func readJSON(t *testing.T, c *client.Client, path string, into any) {
	t.Helper()
	answer, err := c.Do(t.Context(), client.Call{Method: "GET", Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(answer.Body, into); err != nil {
		t.Fatal(err)
	}
}

// patience limits every wait.
const patience = time.Minute
