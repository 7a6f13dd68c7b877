package trees

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// NoteLocks names the locks inside a tree, because a change needs the lock of the whole prefix and so
// waits for them. It says nothing if it can't read them.
func NoteLocks(ctx context.Context, a *cli.App, c *client.Client, prefix string) {
	const named = 5
	page, err := c.Locks(ctx, prefix, client.Limit(named))
	if err != nil {
		return
	}
	locks := slices.DeleteFunc(page.Locks, func(l wire.Lock) bool { return l.Resource == prefix })
	if len(locks) == 0 {
		return
	}
	lines := []string{fmt.Sprintf("warning: %s can't be changed while these locks under it are held:", term.Printable(prefix))}
	for _, l := range locks {
		lines = append(lines, term.Printable(fmt.Sprintf("  %s, by %s", l.Resource, l.Holder)))
	}
	if page.Next != "" {
		lines = append(lines, "  ... and more, which fencekv locks ls shows")
	}
	flag := term.Mark(!a.Flags.Allows("wait"), "apply ") + "--wait"
	lines = append(lines, "Wait for them with "+flag+", or move them out of the prefix. To list live servers, use fencekv register.")
	if slices.ContainsFunc(locks, func(l wire.Lock) bool { return l.Holder == wire.TTLHolder }) {
		lines = append(lines, "Keys with a TTL hold locks until you run fencekv upgrade finalize, and they are renewed or put again.")
	}
	cli.Notef(a, "%s\n", strings.Join(lines, "\n"))
}
