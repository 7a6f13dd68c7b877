package follow

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Layers are the prefixes that a consumer reads. A key under a later one overrides the key with the
// same name under an earlier one. Their tree has the keys of all of them, with their full names.
type Layers []string

func (l Layers) String() string { return strings.Join(l, " and ") }

// Top returns the prefix that overrides all others. It stands for the service.
func (l Layers) Top() string { return l[len(l)-1] }

// Values returns the values that count, by their names without the prefix. The position of each is its prefix.
func (l Layers) Values(t *client.Tree) tree.Tree {
	values := make(tree.Tree, len(t.Keys))
	for _, prefix := range l {
		for key, k := range t.Keys {
			if name, inside := strings.CutPrefix(key, prefix); inside && !IsJobRecord(k) {
				values[name] = tree.Value{Data: k.Value, ContentType: k.ContentType, Position: prefix}
			}
		}
	}
	return values
}

// Keys is like Values, for package document.
func (l Layers) Keys(t *client.Tree) map[string]document.Key {
	keys := make(map[string]document.Key, len(t.Keys))
	for name, v := range l.Values(t) {
		keys[name] = document.Key{Name: name, Data: v.Data, ContentType: v.ContentType, Kind: t.Keys[v.Position+name].Kind}
	}
	return keys
}

// Document returns the keys of the merged document, by their names without the prefix.
func (l Layers) Document(t *client.Tree) map[string]document.Key {
	layers := make([][]document.Key, len(l))
	for i, prefix := range l {
		for key, k := range t.Keys {
			if name, inside := strings.CutPrefix(key, prefix); inside && document.IsConfiguration(k.ContentType, k.Leased) {
				layers[i] = append(layers[i], document.Key{Name: name, Data: k.Value, ContentType: k.ContentType, Kind: k.Kind})
			}
		}
	}
	keys, _ := document.Merge(layers)
	return keys
}

// IsJobRecord reports whether a key is the record of a job, which consumers don't get.
func IsJobRecord(k client.TreeKey) bool { return document.IsJobRecord(k.ContentType) }

// ValueOf returns the value of a key.
func ValueOf(k client.TreeKey) tree.Value {
	return tree.Value{Data: k.Value, ContentType: k.ContentType}
}

// checkKeys returns an error for the first prefix that has no keys in t. Missing keys don't count if last
// has configuration there, because they would hide that it is gone. last may be nil.
func (l Layers) checkKeys(t, last *client.Tree) error {
	for _, prefix := range l {
		configured := last != nil && hasKey(last, prefix, func(k client.TreeKey) bool { return !k.Leased })
		if !hasKey(t, prefix, func(k client.TreeKey) bool { return !k.Missing || !configured }) {
			return &client.NoKeysError{Prefix: prefix}
		}
	}
	return nil
}

func hasKey(t *client.Tree, prefix string, matches func(client.TreeKey) bool) bool {
	for key, k := range t.Keys {
		if strings.HasPrefix(key, prefix) && !IsJobRecord(k) && matches(k) {
			return true
		}
	}
	return false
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
			t.Keys[k.Key] = client.TreeKey{Value: value, ContentType: k.ContentType, Kind: k.Kind, Revision: k.Revision, Version: k.Version, Leased: k.Leased}
		}
	}
	return nil
}

// follow is like client.Follow for all prefixes. Their watches can overtake each other, which would
// show half of a transaction. So a change only tells follow to read all prefixes again. The
// consumer has used the keys in last so far.
func (l Layers) follow(ctx context.Context, c *client.Client, last *client.Tree) iter.Seq2[*client.Tree, error] {
	if len(l) == 1 {
		return c.Follow(ctx, l[0], client.AllowEmpty(), client.KeepLeased(last))
	}
	return func(yield func(*client.Tree, error) bool) {
		var watches sync.WaitGroup
		defer watches.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		changed, problems := make(chan struct{}, 1), make(chan error)
		followed := make([]atomic.Pointer[client.Tree], len(l))
		for i, prefix := range l {
			trees := c.Follow(ctx, prefix, client.AllowEmpty(), client.KeepLeased(last))
			watches.Go(func() { l.watch(ctx, prefix, trees, &followed[i], changed, problems) })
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
			if slices.Contains(loadAll(followed), nil) {
				continue // until all watches have begun
			}
			began := time.Now()
			t, err := l.Read(ctx, c)
			if err == nil {
				t = withLeased(t, loadAll(followed)...)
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

func loadAll(pointers []atomic.Pointer[client.Tree]) []*client.Tree {
	trees := make([]*client.Tree, len(pointers))
	for i := range pointers {
		trees[i] = pointers[i].Load()
	}
	return trees
}

// watch reports the changes and problems of one prefix, until ctx ends. It stores each tree in latest.
func (l Layers) watch(ctx context.Context, prefix string, trees iter.Seq2[*client.Tree, error], latest *atomic.Pointer[client.Tree],
	changed chan<- struct{}, problems chan<- error,
) {
	for t, err := range trees {
		_, replaced := errors.AsType[*client.ReplacedError](err)
		switch {
		case err == nil:
			latest.Store(t)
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
