package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program works with a configuration that never existed. Follow must show all
// changes of a transaction at once, also when requests are lost, and end up with what the store
// holds.
func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, c := simulate(t)
		const rounds = 200
		pair := func(round int) {
			value := []byte(fmt.Sprint(round))
			ops := []client.Op{
				client.PutOp("app/a", value, client.Condition{}), client.PutOp("app/b", value, client.Condition{}),
				client.PutOp(fmt.Sprintf("app/x%d", round%3), value, client.Condition{}),
			}
			if round > 3 {
				ops[2] = client.DeleteOp(fmt.Sprintf("app/x%d", round%3), client.Condition{})
				if round%6 < 3 {
					ops[2] = client.PutOp(fmt.Sprintf("app/x%d", round%3), value, client.Condition{})
				}
			}
			var missing *client.NotFoundError
			if _, err := c.Txn(t.Context(), "app/", ops); err != nil && !errors.As(err, &missing) {
				t.Error(err)
			}
		}
		pair(0)
		var writer sync.WaitGroup
		writer.Go(func() {
			for round := 1; round <= rounds; round++ {
				if round%20 == 0 {
					server.LoseRequests(2)
				}
				pair(round)
			}
			if _, err := c.Put(t.Context(), "app/end", nil); err != nil {
				t.Error(err)
			}
		})
		defer writer.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second) // in case the last change is missed
		defer cancel()
		last := uint64(0)
		for tree, err := range c.Follow(ctx, "app/") {
			if err != nil {
				t.Fatal(err)
			}
			if tree.Revision <= last {
				t.Fatalf("revision %d after %d", tree.Revision, last)
			}
			last = tree.Revision
			if a, b := tree.Keys["app/a"], tree.Keys["app/b"]; string(a.Value) != string(b.Value) || a.Revision != b.Revision {
				t.Fatalf("revision %d shows half a transaction: %s and %s", last, a.Value, b.Value)
			}
			if _, end := tree.Keys["app/end"]; end {
				now, err := c.Tree(ctx, "app/")
				if err != nil || fmt.Sprint(now) != fmt.Sprint(tree) {
					t.Fatalf("got %v, but the store has %v, %v", tree, now, err)
				}
				break
			}
		}
		for _, err := range c.Follow(ctx, "app/") {
			if err != nil {
				if !errors.Is(err, context.Canceled) {
					t.Errorf("ended with %v, want context.Canceled", err)
				}
				return
			}
			cancel()
		}
		t.Error("ended without an error")
	})
}

// A program keeps the tree and reads it from other goroutines, as programs do with their
// configuration. If a later change touched that tree, the program would crash or read a mixture.
func TestFollowedTreesNeverChange(t *testing.T) {
	server := clienttest.New(t)
	c := clientOf(t, server)
	const rounds = 100
	put := func(round int) {
		if _, err := c.Put(t.Context(), fmt.Sprint("app/", round%7), []byte(fmt.Sprint(round))); err != nil {
			t.Error(err)
		}
	}
	put(0)
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() {
		for round := 1; round <= rounds; round++ {
			put(round)
		}
	})
	kept := make(chan *client.Tree, rounds+1)
	defer close(kept)
	background.Go(func() { // reads each tree while the next ones are made
		first := map[*client.Tree]string{}
		for tree := range kept {
			first[tree] = fmt.Sprint(tree)
			for old, was := range first {
				if now := fmt.Sprint(old); now != was {
					t.Errorf("the tree was %s, and became %s", was, now)
				}
			}
		}
	})
	for tree, err := range c.Follow(t.Context(), "app/") {
		if err != nil {
			t.Fatal(err)
		}
		kept <- tree
		if string(tree.Keys[fmt.Sprint("app/", rounds%7)].Value) == fmt.Sprint(rounds) {
			break
		}
	}
}

// A typo in the prefix, or a new cluster, must not look like an empty configuration. Otherwise a
// program replaces a working configuration with nothing.
func TestFollowNoKeys(t *testing.T) {
	c := clientOf(t, clienttest.New(t))
	var got []string
	record := func(tree *client.Tree, err error) {
		if missing, ok := errors.AsType[*client.NoKeysError](err); ok {
			got = append(got, "no keys under "+missing.Prefix)
		} else {
			got = append(got, fmt.Sprint(len(tree.Keys), " keys, error ", err))
		}
	}
	steps := []func() error{
		func() error { _, err := c.Put(t.Context(), "app/a", nil); return err },
		func() error { _, err := c.Delete(t.Context(), "app/a"); return err },
		func() error { _, err := c.Put(t.Context(), "app/b", nil); return err },
		func() error { _, err := c.Delete(t.Context(), "app/b"); return err },
	}
	next := 0
	for tree, err := range c.Follow(t.Context(), "app/") {
		if record(tree, err); next == len(steps) {
			break
		}
		if err := steps[next](); err != nil {
			t.Fatal(err)
		}
		next++
	}
	for tree, err := range c.Follow(t.Context(), "app/", client.AllowEmpty()) {
		record(tree, err)
		break
	}
	want := []string{
		"no keys under app/", "1 keys, error <nil>", "no keys under app/", "1 keys, error <nil>", "no keys under app/",
		"0 keys, error <nil>",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// cable is a connection to the network that a test can unplug.
type cable struct {
	http.RoundTripper
	mu      sync.Mutex
	plugged context.Context
	unplug  context.CancelFunc
}

func (c *cable) plug() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.plugged, c.unplug = context.WithCancel(context.Background())
}

func (c *cable) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithCancel(r.Context())
	context.AfterFunc(c.plugged, cancel)
	return c.RoundTripper.RoundTrip(r.WithContext(ctx))
}

// While a program is cut off, an operator restores a backup. The store then has no history that
// leads from the program's keys to the new ones. If this fails, the program works with the lost
// configuration until it is restarted.
func TestFollowRestoredBackup(t *testing.T) {
	for name, long := range map[string]bool{"short cut": false, "long cut": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, operator := simulate(t)
				put := func(key, value string) {
					if _, err := operator.Put(t.Context(), key, []byte(value)); err != nil {
						t.Fatal(err)
					}
				}
				put("app/a", "saved")
				backup, err := operator.Do(t.Context(), client.Call{Method: http.MethodGet, Path: wire.RouteBackup})
				if err != nil {
					t.Fatal(err)
				}
				put("app/a", "lost")
				put("app/b", "lost")

				network := &cable{RoundTripper: server.Transport()}
				network.plug()
				c := server.Connect(client.Config{Transport: network})
				restore := func() {
					if _, err := operator.Do(t.Context(), client.Call{
						Method: http.MethodPost, Path: wire.RouteRestore, Body: backup.Body, WithRequestID: true,
						Header: http.Header{"Content-Type": {wire.TypeBytes}}, Wait: time.Minute,
					}); err != nil {
						t.Fatal(err)
					}
					network.plug()
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				cutOff := false
				for tree, err := range c.Follow(ctx, "app/") {
					switch {
					case err != nil:
						if !long || cutOff || !is[*client.CutOffError](err) {
							t.Fatal(err)
						}
						cutOff = true
						restore()
					case len(tree.Keys) == 2:
						network.unplug()
						if !long {
							restore()
						}
					default:
						if got := string(tree.Keys["app/a"].Value); got != "saved" || cutOff != long {
							t.Errorf("app/a is %q, reported the cut: %t", got, cutOff)
						}
						return
					}
				}
			})
		})
	}
}
