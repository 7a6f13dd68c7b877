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
				r.begin(turn)
			case <-time.After(patience):
				t.Fatal("the turn never came")
			}
			if !r.mine() {
				t.Fatal("the turn came, but it is not mine")
			}
		}
		lock := func(name string) wire.LockDetail {
			var d wire.LockDetail
			readJSON(t, server.Client(), wire.RouteLocks+"/rollouts/app/"+name, &d)
			return d
		}
		awaitWaiters := func(count int) {
			t.Helper()
			for begun := time.Now(); len(lock("web-queue/1").Waiters) != count; time.Sleep(5 * time.Millisecond) {
				if time.Since(begun) > patience {
					t.Fatalf("waiters: %+v, want %d", lock("web-queue/1").Waiters, count)
				}
			}
		}

		first, second, third := replica(), replica(), replica()
		first.request(&client.Tree{})
		await(first)
		second.request(&client.Tree{})
		awaitWaiters(1)
		third.request(&client.Tree{})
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
		third.request(&client.Tree{})
		await(third)
		third.close()
		for _, name := range []string{"web/1", "web-queue/1"} {
			if d := lock(name); d.Held {
				t.Errorf("%s holds the lock %s after close", d.Holder, name)
			}
		}
	})
}

// If this fails, a bad change goes through a whole stage, or others wait for a canary that fails with other values.
func TestQueues(t *testing.T) {
	values := func(revision uint64, isCanary bool) *client.Tree {
		return &client.Tree{Keys: map[string]client.TreeKey{"app/mode": {Revision: revision}}, Canary: isCanary}
	}
	for name, c := range map[string]struct {
		failed, wanted *client.Tree
		passes         bool
	}{
		"the same stage":               {values(1, true), values(1, true), false},
		"a second canary":              {values(1, true), values(2, true), true},
		"accepted values":              {values(1, true), values(1, false), true},
		"the same released values":     {values(1, false), values(1, false), false},
		"the canary of the next write": {values(1, false), values(2, true), true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				caller, flags := &cli.Caller{Client: bubble.Start(t, 1).Client()}, &follow.ConsumerFlags{Prefix: follow.Layers{"app/"}}
				failing := newTurns(&cli.App{Stderr: t.Output()}, caller, flags, "web", 1)
				defer failing.close()
				other := newTurns(&cli.App{Stderr: t.Output()}, caller, flags, "web", 1)
				defer other.close()

				failing.request(c.failed)
				failing.begin(<-failing.granted)
				failing.stepAside(c.failed)
				other.request(c.wanted)
				select {
				case next := <-other.granted:
					other.begin(next)
				case <-time.After(patience):
				}
				if other.mine() != c.passes {
					t.Errorf("the other instance has its turn: %t, want %t", other.mine(), c.passes)
				}
			})
		})
	}
}

// If this fails, a credential that expires during a turn and is then renewed keeps the next replica
// waiting until the lease ends.
func TestTurnEndsAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := bubble.Start(t, 1)
		refusing := &refuseRelease{RoundTripper: server.Transport()}
		c := server.Connect(client.Config{Transport: refusing})
		r := newTurns(&cli.App{Stderr: t.Output()}, &cli.Caller{Client: c}, &follow.ConsumerFlags{Prefix: follow.Layers{"app/"}}, "web", 1)
		r.request(&client.Tree{})
		r.begin(<-r.granted)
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
	r.request(&client.Tree{})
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
		r.request(&client.Tree{})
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
