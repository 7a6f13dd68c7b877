// Package follow gives exec and render the keys under their prefixes, and each later version of them.
package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// ConsumerFlags are the flags that exec and render have in common.
type ConsumerFlags struct {
	Prefix Layers // each --prefix
	Watch  bool
	wait   string
	Cache  string
	name   string // in reports; empty for the default
	// allowEmpty accepts a prefix without keys. Otherwise it counts as a mistake, such as a typo or a
	// new cluster, and not as a configuration.
	AllowEmpty bool

	strictCache bool         // refuses a cache for other endpoints
	loaded      *client.Tree // from the cache. Saved again, it would seem to come from this cluster

	MaxParallel int // instances that may apply a change at the same time; 0 for all
	Quiescence  quiescence
	health      healthFlags

	reporter *client.Reporter // from NewReporter; nil if the consumer doesn't report
	held     heldKeys

	// EmptyLayers, unless it is nil, gets the versions that Follow leaves out because a prefix has no keys.
	EmptyLayers chan *EmptyLayer
}

// EmptyLayer is a version of the keys that a consumer must refuse, because a prefix has none.
type EmptyLayer struct {
	Tree *client.Tree
	Err  error
}

func (f *ConsumerFlags) Define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar((*[]string)(&f.Prefix), "prefix", nil, "use the keys under `PREFIX/`; repeatable, and later ones win")
	flags.BoolVar(&f.Watch, "watch", false, "keep running, and react to every change")
	flags.StringVar(&f.wait, "wait", "2s:10s", "react within `MIN:MAX`: after MIN without a change, or at the latest MAX after the first change")
	flags.StringVar(&f.Cache, "cache", "", "save the values in `FILE`, and start from it if the current ones can't be read")
	cli.WarnsIfEmpty(flags, "cache", "a start without the cluster has no saved values")
	flags.BoolVar(&f.strictCache, "strict-cache", true, "refuse a cache that was written for other endpoints")
	flags.IntVar(&f.MaxParallel, "max-parallel", 1, "with --watch, the `number` of instances that may apply a change at the same time; 0 for all")
	flags.StringVar(&f.name, "name", "", "with --watch, the `name` of this instance in fencekv rollout status (default: program, host and process)")
	flags.BoolVar(&f.AllowEmpty, "allow-empty", false, "accept that there are no keys under PREFIX/")
	f.health.define(cmd)
}

func (f *ConsumerFlags) Complete() (err error) {
	if len(f.Prefix) == 0 {
		return errors.New("--prefix is missing\nSay which keys to use, for example with --prefix app/web/")
	}
	for _, prefix := range f.Prefix {
		if err := trees.ParsePrefix(prefix); err != nil {
			return fmt.Errorf("--prefix: %w", err)
		}
	}
	if f.Quiescence, err = parseQuiescence(f.wait); err != nil {
		return fmt.Errorf("--wait %s: %w", f.wait, err)
	}
	if f.MaxParallel < 0 {
		return fmt.Errorf("--max-parallel %d must be 0 or more", f.MaxParallel)
	}
	f.EmptyLayers = make(chan *EmptyLayer)
	return f.health.complete(f.Watch)
}

// First calls use with the values to start with. They come from the store, or from the cache if
// they can't be read. Values that use refuses don't replace good ones in the cache.
func (f *ConsumerFlags) First(ctx context.Context, a *cli.App, c *cli.Caller, use func(*client.Tree) error) error {
	t, saved, err := f.read(ctx, a, c)
	if err == nil {
		if t, err = f.startOrTryChange(ctx, c, t, saved, use); err != nil {
			return err
		}
		f.Keep(a, t)
		return nil
	}
	if f.Cache == "" || ctx.Err() != nil {
		return err
	}
	t, at, failed := f.LoadCache(a)
	if failed != nil {
		return fmt.Errorf("%w; and there are no saved values: %w", err, failed)
	}
	cli.Notef(a, "fencekv: using the values of revision %d, saved at %s, because the current ones can't be read: %v\n", t.Revision, at, err)
	return f.start(t, nil, use)
}

// FirstFromStore is First for a consumer that decides itself when to save values, and when to use saved ones.
func (f *ConsumerFlags) FirstFromStore(ctx context.Context, a *cli.App, c *cli.Caller, use func(*client.Tree) error) error {
	t, saved, err := f.read(ctx, a, c)
	if err != nil {
		return err
	}
	_, err = f.startOrTryChange(ctx, c, t, saved, use)
	return err
}

// startOrTryChange returns the keys with which the consumer has started.
func (f *ConsumerFlags) startOrTryChange(ctx context.Context, c *cli.Caller, t, saved *client.Tree, use func(*client.Tree) error) (*client.Tree, error) {
	err := f.start(t, saved, use)
	if err == nil {
		return t, nil
	}
	_, isEmpty := errors.AsType[*client.NoKeysError](err)
	if isEmpty && f.reporter != nil && len(t.Held) > 0 { // use reports all other refusals
		f.reporter.Refused(t, err)
	}
	if changed := f.ReadAfterRefusal(ctx, c, t); changed != nil {
		return changed, f.start(changed, saved, use)
	}
	return nil, err
}

// read returns the current keys, and those of the cache if there are any. A new cluster that lacks the keys
// counts as an outage, because it probably waits for its restore.
func (f *ConsumerFlags) read(ctx context.Context, a *cli.App, c *cli.Caller) (t, saved *client.Tree, err error) {
	f.warnOfFlawedCache(a)
	counted, done := trees.ShowKeysRead(ctx, a, "reading "+f.Prefix.String())
	t, stored, err := f.readThroughGate(counted, c)
	done()
	if err == nil {
		f.noteHeld(a, stored, t)
	}
	if err == nil && f.Cache != "" {
		saved, _, _ = f.readCache(a) // the store's keys are enough to start
	}
	if saved != nil && countMissing(withLeased(t, saved)) > 0 {
		t, err = f.resume(ctx, a, c, saved)
	}
	if err != nil {
		return nil, nil, cli.AsRefusal(err)
	}
	if saved != nil && fromAnotherStore(t, saved) {
		if err := f.checkKeys(t, saved); err != nil {
			return nil, nil, fmt.Errorf("the cluster was replaced, and %w", err)
		}
	}
	return t, saved, nil
}

func (f *ConsumerFlags) start(t, saved *client.Tree, use func(*client.Tree) error) error {
	if err := f.checkKeys(t, saved); err != nil {
		return fmt.Errorf("%w\nCheck --prefix. If it may have no keys, pass --allow-empty", err)
	}
	return use(t)
}

// checkKeys returns an error if a prefix has no keys in t, unless that is allowed. See Layers.checkKeys.
func (f *ConsumerFlags) checkKeys(t, last *client.Tree) error {
	if f.AllowEmpty {
		return nil
	}
	return f.Prefix.checkKeys(t, last)
}

// Keep saves a tree in the cache. If that fails, it only prints a warning, because a full disk
// must not stop a worker. It saves no canary's tree, because a process that starts from the cache
// is not admitted. Follow sends that tree again when all may use it.
func (f *ConsumerFlags) Keep(a *cli.App, t *client.Tree) {
	if f.Cache == "" || t.Canary || t == f.loaded {
		return
	}
	defer safefile.WatchReaders(a.ShowWarnings, f.Cache)()
	if err := saveCache(f.Cache, f.Prefix, a.Flags.Endpoints, t); err != nil {
		cli.Notef(a, "fencekv: --cache: %v\n", err)
	}
}

// Follow sends every new version of the tree that consumers may use, until ctx ends. It prints why
// it can't read the keys, and keeps trying. The consumer has started with the tree in start.
func (f *ConsumerFlags) Follow(ctx context.Context, a *cli.App, c *cli.Caller, start *client.Tree) <-chan *client.Tree {
	versions := make(chan *client.Tree)
	go func() {
		defer close(versions)
		var since time.Time // of the last contact; zero while there is contact
		last := start
		for t, err := range f.follow(ctx, a, c, start) {
			if ctx.Err() != nil {
				return
			}
			if err == nil {
				err = f.checkKeys(t, last)
			}
			if cutOff, ok := errors.AsType[*client.CutOffError](err); ok {
				since = cutOff.Since
			} else if !since.IsZero() {
				cli.Notef(a, "fencekv: in contact with the cluster again, after %s\n", time.Since(since).Round(time.Second))
				since = time.Time{}
			}
			_, replaced := errors.AsType[*client.ReplacedError](err)
			if replaced || err == nil && start != nil && fromAnotherStore(t, start) {
				cli.Notef(a, "fencekv: %v\n", &client.ReplacedError{})
			} else if err != nil {
				cli.Notef(a, "fencekv: the current values stay in use: %v\n", err)
			}
			if replaced || err == nil {
				start = nil // from here on, Follow notices another store
			}
			if _, empty := errors.AsType[*client.NoKeysError](err); empty && f.EmptyLayers != nil {
				select {
				case f.EmptyLayers <- &EmptyLayer{t, err}:
				case <-ctx.Done():
				}
			}
			if err != nil {
				continue
			}
			if countMissing(last) == 0 {
				noteMissing(a, t)
			}
			last = t
			select {
			case versions <- t:
			case <-ctx.Done():
			}
		}
	}()
	return versions
}
