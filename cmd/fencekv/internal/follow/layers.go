package follow

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Layers are the prefixes that a consumer reads. A key under a later one overrides the key with the
// same name under an earlier one. Their tree has the keys of all of them, with their full names.
type Layers []string

func (l Layers) String() string { return strings.Join(l, " and ") }

// Top returns the prefix that overrides all others. It stands for the service.
func (l Layers) Top() string { return l[len(l)-1] }

// Values returns the values that count, by their names without the prefix.
func (l Layers) Values(t *client.Tree) tree.Tree {
	values := make(tree.Tree, len(t.Keys))
	for _, prefix := range l {
		for key, k := range t.Keys {
			if name, inside := strings.CutPrefix(key, prefix); inside {
				values[name] = ValueOf(k)
			}
		}
	}
	return values
}

// ValueOf returns the value of a key.
func ValueOf(k client.TreeKey) tree.Value {
	return tree.Value{Data: k.Value, ContentType: k.ContentType}
}

// checkKeys returns an error for the first prefix that has no keys in t.
func (l Layers) checkKeys(t *client.Tree) error {
	hasKeys := func(prefix string) bool {
		for key := range t.Keys {
			if strings.HasPrefix(key, prefix) {
				return true
			}
		}
		return false
	}
	for _, prefix := range l {
		if !hasKeys(prefix) {
			return &client.NoKeysError{Prefix: prefix}
		}
	}
	return nil
}

// readTries is how often Read starts again because the store has dropped the revision that it reads.
const readTries = 5

// Read returns the keys under all prefixes, as of one revision.
func (l Layers) Read(ctx context.Context, c *client.Client) (*client.Tree, error) {
	for try := 1; ; try++ {
		t, err := c.Tree(ctx, l[0])
		if err != nil {
			return nil, err
		}
		if err = l[1:].addTo(ctx, c, t); err == nil {
			return t, nil
		}
		if _, compacted := errors.AsType[*client.CompactedError](err); !compacted || try == readTries {
			return nil, err
		}
	}
}

// addTo adds the keys as they were at the revision of t.
func (l Layers) addTo(ctx context.Context, c *client.Client, t *client.Tree) error {
	if t.Revision == 0 {
		return nil // nothing was ever written
	}
	for _, prefix := range l {
		for k, err := range c.All(ctx, prefix, client.Values(), client.Limit(wire.MaxPage), client.AsOf(t.Revision)) {
			if err != nil {
				return err
			}
			value, err := k.Bytes()
			if err != nil {
				return fmt.Errorf("read value of %s: %w", k.Key, err)
			}
			t.Keys[k.Key] = client.TreeKey{Value: value, ContentType: k.ContentType, Revision: k.Revision, Version: k.Version}
		}
	}
	return nil
}

// follow is like client.Follow for all prefixes. Their watches can overtake each other, which would
// show half of a transaction. So a change only tells follow to read all prefixes again.
func (l Layers) follow(ctx context.Context, c *client.Client) iter.Seq2[*client.Tree, error] {
	if len(l) == 1 {
		return c.Follow(ctx, l[0], client.AllowEmpty())
	}
	return func(yield func(*client.Tree, error) bool) {
		var watches sync.WaitGroup
		defer watches.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		changed, problems := make(chan struct{}, 1), make(chan error)
		for _, prefix := range l {
			watches.Go(func() { l.watch(ctx, c, prefix, changed, problems) })
		}
		var retry <-chan time.Time
		var failingSince time.Time
		for {
			select {
			case <-ctx.Done():
				return
			case err := <-problems:
				if !yield(nil, err) {
					return
				}
				continue
			case <-changed:
			case <-retry:
			}
			began := time.Now()
			t, err := l.Read(ctx, c)
			if err == nil {
				retry, failingSince = nil, time.Time{}
			} else {
				if failingSince.IsZero() {
					failingSince = began
				}
				retry = time.After(min(max(time.Since(failingSince), time.Second), time.Minute))
				err = &client.CutOffError{Since: failingSince, Err: err}
			}
			if !yield(t, err) {
				return
			}
		}
	}
}

// watch reports the changes and problems of one prefix, until ctx ends.
func (l Layers) watch(ctx context.Context, c *client.Client, prefix string, changed chan<- struct{}, problems chan<- error) {
	for _, err := range c.Follow(ctx, prefix, client.AllowEmpty()) {
		_, replaced := errors.AsType[*client.ReplacedError](err)
		switch {
		case err == nil:
			select {
			case changed <- struct{}{}:
			default: // a read is due already
			}
		case !replaced || prefix == l.Top(): // one report of another cluster is enough
			select {
			case problems <- err:
			case <-ctx.Done():
			}
		}
	}
}
