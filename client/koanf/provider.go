// Package koanf gives the keys under a prefix of fencekv to programs that read their
// configuration with koanf (github.com/knadh/koanf), as they are and as they change.
//
//	p := koanf.Provider(c, koanf.Options{Prefix: "app/web/"})
//	err := k.Load(p, nil)
//	err = p.Watch(func(_ any, err error) { … k.Load(p, nil) … })
//
// What is loaded is the keys of one revision: of a transaction all or nothing. A
// watch goes on over lost nodes and leader changes. It tells every change, but where
// the store no longer keeps what changed: there it tells what came of it, once.
package koanf

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// Options say what is read.
type Options struct {
	// Prefix of the keys, like app/web/. The path of a key behind it is nested:
	// limits/rps is rps in limits.
	Prefix string
	// Timeout bounds a Read of the store. Default: that of the client.
	Timeout time.Duration
}

// Config is a koanf.Provider. Its methods may be used concurrently.
type Config struct {
	client  *client.Client
	options Options
	typed   bool

	mu      sync.Mutex
	tree    *client.Tree       // of the watch; nil without one
	read    *client.Tree       // of the last Read; nil before it
	stop    context.CancelFunc // of the last watch; nil before it
	stopped chan struct{}      // closed when that has ended
}

// Provider returns the provider of the keys that o names.
func Provider(c *client.Client, o Options) *Config { return &Config{client: c, options: o} }

// TypedProvider is like Provider, but gives the typed document of the tree, without the keys that expire.
// A number is an int64 or a float64, or a json.Number if those would round it. A date is a string.
// Keys under a value keep their slash, so there is no CollisionError.
func TypedProvider(c *client.Client, o Options) *Config {
	return &Config{client: c, options: o, typed: true}
}

// ErrBytes is returned by ReadBytes: keys are no document.
var ErrBytes = errors.New("koanf: the keys of fencekv are no document; give Load no parser")

// ErrWatched is returned by Watch for a provider that is watched already.
var ErrWatched = errors.New("koanf: it is watched already")

// ReadBytes is not supported.
func (p *Config) ReadBytes() ([]byte, error) { return nil, ErrBytes }

// Read returns the keys. Under a Watch it is what the newest callback was for, and
// else what the store holds now, every acknowledged write with it. A value is a
// string, or what it says where its content type is application/json. Errors: a
// *CollisionError, those of client.Tree.
func (p *Config) Read() (map[string]any, error) {
	p.mu.Lock()
	t := p.tree
	p.mu.Unlock()
	if t == nil {
		ctx := context.Background()
		if p.options.Timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, p.options.Timeout)
			defer cancel()
		}
		var err error
		if t, err = p.client.Tree(ctx, p.options.Prefix); err != nil {
			return nil, err
		}
	}
	p.mu.Lock()
	p.read = t
	p.mu.Unlock()
	return p.nest(t)
}

// Watch calls cb with the revision, a uint64, whenever keys under the prefix have
// changed, and once at the beginning if they are not those of the last Read. While cb
// runs Read returns that state; changes that come meanwhile are told behind it. It
// returns at once, with ErrWatched while another watch runs. An error given to cb
// ends the watch: Read reads the store again, and when cb has returned, for which
// Unwatch waits, Watch may be called anew.
func (p *Config) Watch(cb func(event any, err error)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stop != nil {
		select {
		case <-p.stopped:
		default:
			return ErrWatched
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	p.stop, p.stopped = stop, make(chan struct{})
	go p.follow(ctx, p.stopped, cb)
	return nil
}

// follow clears the tree itself, before it says that it has stopped: whoever waits
// for that may be late, and would clear the tree of the watch after it.
func (p *Config) follow(ctx context.Context, stopped chan struct{}, cb func(event any, err error)) {
	defer close(stopped)
	defer p.setTree(nil)
	p.mu.Lock()
	known := p.read
	p.mu.Unlock()
	show := func(t *client.Tree) {
		p.setTree(t)
		// After an interruption, the keys may be those that are known already.
		if ctx.Err() == nil && (known == nil || p.differ(known, t)) {
			cb(t.Revision, nil)
		}
		known = t
	}
	for {
		err := p.readChanges(ctx, show)
		if ctx.Err() == nil && !isTemporary(err) {
			p.setTree(nil)
			cb(nil, err)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryPause):
		}
	}
}

// retryPause is the time before a watch reads all keys again.
const retryPause = 250 * time.Millisecond

// readChanges shows the keys now and after each change, until an error. It doesn't use
// client.Follow, which skips changes while the caller is busy.
func (p *Config) readChanges(ctx context.Context, show func(*client.Tree)) error {
	t, err := p.client.Tree(ctx, p.options.Prefix)
	if err != nil {
		return err
	}
	show(t)
	for event, err := range p.client.Watch(ctx, p.options.Prefix, t.Revision) {
		if err != nil {
			return err
		}
		t = &client.Tree{Revision: event.Revision, Keys: maps.Clone(t.Keys)}
		for _, k := range event.Changes {
			if k.Deleted {
				delete(t.Keys, k.Key)
				continue
			}
			value, err := k.Bytes()
			if err != nil {
				return fmt.Errorf("koanf: %s: %w", k.Key, err)
			}
			t.Keys[k.Key] = client.TreeKey{Value: value, ContentType: k.ContentType, Kind: k.Kind, Revision: k.Revision, Version: k.Version, Leased: k.Leased}
		}
		show(t)
	}
	return ctx.Err()
}

// isTemporary reports whether reading the keys again can help.
func isTemporary(err error) bool {
	_, unavailable := errors.AsType[*client.UnavailableError](err)
	problem, refused := errors.AsType[*client.Problem](err)
	return unavailable || refused && (problem.Code == wire.CodeCompacted || problem.Status >= http.StatusTooManyRequests)
}

func (p *Config) setTree(t *client.Tree) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tree = t
}

// differ reports whether the program must hear of next. A write that only records a kind counts only if it
// changes what Read returns, and so does every write for a TypedProvider.
func (p *Config) differ(known, next *client.Tree) bool {
	if maps.EqualFunc(known.Keys, next.Keys, same) {
		return false
	}
	onlyKinds := maps.EqualFunc(known.Keys, next.Keys, func(a, b client.TreeKey) bool {
		if a.Kind != b.Kind {
			a.Revision = b.Revision
		}
		return same(a, b)
	})
	if !onlyKinds && !p.typed {
		return true
	}
	before, errBefore := p.nest(known)
	after, errAfter := p.nest(next)
	return errBefore != nil || errAfter != nil || !reflect.DeepEqual(before, after)
}

// same compares the values too: after a restore a revision may be of another write.
func same(a, b client.TreeKey) bool {
	return a.Revision == b.Revision && a.ContentType == b.ContentType && bytes.Equal(a.Value, b.Value)
}

// Unwatch ends a watch and waits until its last callback has returned and its
// goroutine has ended. It must not be called from one. The error is always nil.
func (p *Config) Unwatch() error {
	p.mu.Lock()
	stop, stopped := p.stop, p.stopped
	p.mu.Unlock()
	if stop != nil {
		stop()
		<-stopped
	}
	return nil
}

// CollisionError says that a key has a value and is the beginning of another: a map
// cannot be both.
type CollisionError struct {
	Key   string
	Below string // a key under it
}

// Error implements error.
func (e *CollisionError) Error() string {
	return fmt.Sprintf("koanf: %s has a value, and there is %s", e.Key, e.Below)
}

// nest returns the keys of a tree as nested maps.
func (p *Config) nest(t *client.Tree) (map[string]any, error) {
	prefix := p.options.Prefix
	var keys []document.Key
	for _, key := range slices.Sorted(maps.Keys(t.Keys)) {
		if k := t.Keys[key]; document.IsConfiguration(k.ContentType, p.typed && k.Leased) {
			keys = append(keys, document.Key{Name: strings.TrimPrefix(key, prefix), Data: k.Value, ContentType: k.ContentType, Kind: k.Kind})
		}
	}
	if p.typed {
		return document.Arrange(keys).Map(func(k *document.Key) any { return withGoNumbers(k.Plain()) }), nil
	}
	top, above, below := document.Nest(keys)
	if above != nil {
		return nil, &CollisionError{prefix + above.Name, prefix + below.Name}
	}
	values := make(map[string]any, len(keys))
	for _, k := range keys {
		var err error
		if values[k.Name], err = decode(t.Keys[prefix+k.Name]); err != nil {
			return nil, fmt.Errorf("koanf: %s: %w", prefix+k.Name, err)
		}
	}
	return top.Map(func(k *document.Key) any { return values[k.Name] }), nil
}

// withGoNumbers replaces each json.Number in v that Go has a type for. koanf reads others through a float64.
func withGoNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if whole, err := v.Int64(); err == nil {
			return whole
		}
		if f, err := v.Float64(); err == nil && strings.ContainsAny(v.String(), ".eE") && isShortestOf(f, v) {
			return f
		}
	case []any:
		for i, item := range v {
			v[i] = withGoNumbers(item)
		}
	case map[string]any:
		for name, field := range v {
			v[name] = withGoNumbers(field)
		}
	}
	return v
}

// isShortestOf reports whether f prints as a number of the same value as n.
func isShortestOf(f float64, n json.Number) bool {
	printed, _ := new(big.Rat).SetString(strconv.FormatFloat(f, 'g', -1, 64))
	written, ok := new(big.Rat).SetString(n.String())
	return ok && written.Cmp(printed) == 0
}

func decode(k client.TreeKey) (any, error) {
	if kind, _, err := mime.ParseMediaType(k.ContentType); err != nil || kind != wire.TypeJSON {
		return string(k.Value), nil
	}
	var value any
	if err := json.Unmarshal(k.Value, &value); err != nil {
		return nil, unreadableJSON{err}
	}
	return value, nil
}

// unreadableJSON hides the text of an error of encoding/json, which may quote the value.
type unreadableJSON struct{ cause error }

func (unreadableJSON) Error() string {
	return "the value is not JSON, or has a number that is too large"
}

func (e unreadableJSON) Unwrap() error { return e.cause }
