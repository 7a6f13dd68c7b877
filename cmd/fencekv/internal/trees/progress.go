package trees

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/keycount"
)

// ShowKeysRead shows a label, and how many keys have come from the store under the returned context.
func ShowKeysRead(ctx context.Context, a *cli.App, label string) (_ context.Context, hide func()) {
	ctx, keys := keycount.Start(ctx)
	return ctx, a.Progress.ShowFunc(func() string {
		if keys.Load() == 0 {
			return label
		}
		return fmt.Sprintf("%s: %s read", label, CountOf(int(keys.Load()), "key"))
	})
}

// showReading shows how many lines or files a tree.Reader has read.
func showReading(a *cli.App, name, unit string) (progress func(done, total int), hide func()) {
	var read, all atomic.Int64
	hide = a.Progress.ShowFunc(func() string {
		if all.Load() == 0 {
			return "reading " + name
		}
		return fmt.Sprintf("reading %s: %d of %d %s", name, read.Load(), all.Load(), unit)
	})
	return func(done, total int) {
		all.Store(int64(total))
		read.Store(int64(done))
	}, hide
}
