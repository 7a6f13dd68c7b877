package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
)

// consumerFlags are the flags that exec and render have in common.
type consumerFlags struct {
	prefix string
	watch  bool
	wait   string
	cache  string
	// allowEmpty accepts a prefix without keys. Otherwise it counts as a mistake, such as a typo or a
	// new cluster, and not as a configuration.
	allowEmpty bool

	maxParallel int // replicas that may apply a change at the same time; 0 for all
	quiescence  quiescence
}

func (f *consumerFlags) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.prefix, "prefix", "", "use the keys under `PREFIX/`")
	flags.BoolVar(&f.watch, "watch", false, "keep running, and react to every change")
	flags.StringVar(&f.wait, "wait", "2s:10s", "`MIN:MAX`: react after MIN without a change, or at the latest MAX after the first change")
	flags.StringVar(&f.cache, "cache", "", "save the values in `FILE`, and start from it if the current ones can't be read")
	flags.IntVar(&f.maxParallel, "max-parallel", 1, "with --watch, the `number` of replicas that may apply a change at the same time; 0 for all")
	flags.BoolVar(&f.allowEmpty, "allow-empty", false, "accept that there are no keys under PREFIX/")
}

func (f *consumerFlags) complete() (err error) {
	if err := parsePrefix(f.prefix); err != nil {
		return fmt.Errorf("--prefix: %w", err)
	}
	if f.quiescence, err = parseQuiescence(f.wait); err != nil {
		return fmt.Errorf("--wait %s: %w", f.wait, err)
	}
	if f.maxParallel < 0 {
		return fmt.Errorf("--max-parallel %d must be 0 or more", f.maxParallel)
	}
	return nil
}

// first calls use with the values to start with. They come from the store, or from the cache if
// they can't be read. Values that use refuses don't replace good ones in the cache.
func (f *consumerFlags) first(ctx context.Context, a *app, c *caller, use func(*client.Tree) error) error {
	start := func(t *client.Tree) error {
		if len(t.Keys) == 0 && !f.allowEmpty {
			return fmt.Errorf("%w\nCheck --prefix. If it may have no keys, pass --allow-empty", &client.NoKeysError{Prefix: f.prefix})
		}
		return use(t)
	}
	done := a.progress.show("reading " + f.prefix)
	t, err := c.Tree(ctx, f.prefix)
	done()
	if err == nil {
		if err := start(t); err != nil {
			return err
		}
		f.keep(a, t)
		return nil
	}
	err = asRefusal(err)
	if f.cache == "" || ctx.Err() != nil {
		return err
	}
	t, at, failed := loadCache(f.cache, f.prefix)
	if failed != nil {
		return fmt.Errorf("%w; and there are no saved values: %w", err, failed)
	}
	notef(a, "fencekv: using the values of revision %d, saved at %s, because the current ones can't be read: %v\n", t.Revision, at, err)
	return start(t)
}

// keep saves a tree in the cache. If that fails, it only prints a warning, because a full disk
// must not stop a worker.
func (f *consumerFlags) keep(a *app, t *client.Tree) {
	if f.cache == "" {
		return
	}
	if err := saveCache(f.cache, f.prefix, t); err != nil {
		notef(a, "fencekv: --cache: %v\n", err)
	}
}

// follow sends every new version of the tree that consumers may use, until ctx ends. It prints why
// it can't read the keys, and keeps trying. The consumer has started with the tree in start.
func (f *consumerFlags) follow(ctx context.Context, a *app, c *caller, start *client.Tree) <-chan *client.Tree {
	trees := make(chan *client.Tree)
	var options []client.FollowOption
	if f.allowEmpty {
		options = append(options, client.AllowEmpty())
	}
	go func() {
		defer close(trees)
		var since time.Time // of the last contact; zero while there is contact
		for t, err := range c.Follow(ctx, f.prefix, options...) {
			if ctx.Err() != nil {
				return
			}
			if cutOff, ok := errors.AsType[*client.CutOffError](err); ok {
				since = cutOff.Since
			} else if !since.IsZero() {
				notef(a, "fencekv: in contact with the cluster again, after %s\n", time.Since(since).Round(time.Second))
				since = time.Time{}
			}
			_, replaced := errors.AsType[*client.ReplacedError](err)
			if replaced || err == nil && start != nil && fromAnotherStore(t, start) {
				notef(a, "fencekv: %v\n", &client.ReplacedError{})
			} else if err != nil {
				notef(a, "fencekv: the current values stay in use: %v\n", err)
			}
			if replaced || err == nil {
				start = nil // from here on, Follow notices another store
			}
			if err != nil {
				continue
			}
			select {
			case trees <- t:
			case <-ctx.Done():
			}
		}
	}()
	return trees
}
