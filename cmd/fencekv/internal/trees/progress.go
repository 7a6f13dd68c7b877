package trees

import (
	"context"
	"fmt"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// ShowKeysRead shows a label, and how many keys have come from the store under the returned context.
func ShowKeysRead(ctx context.Context, a *cli.App, label string) (_ context.Context, hide func()) {
	ctx, keys := calltrace.CountKeys(ctx)
	return ctx, a.Progress.ShowFunc(func() string {
		if keys.Load() == 0 {
			return label
		}
		return fmt.Sprintf("%s: %s read", label, term.CountOf(int(keys.Load()), "key"))
	})
}
