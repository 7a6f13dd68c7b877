package locks

import (
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// revokeLock shows who holds a lock, asks, and revokes it. The lock may change hands while the user
// thinks, so the request names the token that the user has seen.
func revokeLock(ctx context.Context, a *cli.App, name string, options ...client.WriteOption) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	seen, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.LockDetail, error) { return c.LockDetail(ctx, name) })
	visible := err == nil
	effect := fmt.Sprintf("This shuts out whoever holds %s.", name)
	if code := client.CodeOf(err); visible {
		effect = revokeEffect(seen)
	} else if code != wire.CodeForbidden && (code == "" || !a.Flags.Yes) { // the right to revoke does not include reading
		return err
	}
	if err := cli.Confirm(ctx, a, effect, "Revoke it?"); err != nil {
		return err
	}
	var issued *uint64
	if visible && !a.Flags.Yes {
		issued = &seen.Issued
	}
	revoke := func(ctx context.Context, c *cli.Caller) (*client.Changed, error) {
		return c.RevokeIf(ctx, name, issued, options...)
	}
	return cli.Ask(ctx, a, revoke, cli.ChangedSheet)
}

func revokeEffect(d *wire.LockDetail) string {
	if !d.Held {
		return fmt.Sprintf("Nobody holds %s.\nAll tokens issued for it so far will be refused.", d.Resource)
	}
	effect := fmt.Sprintf("%s holds %s with token %d.\nIt will lose the lock, and its writes will be refused.", term.Printable(d.Holder), d.Resource, d.Token)
	if len(d.Waiters) > 0 {
		effect += fmt.Sprintf("\nNext in line is %s.", term.Printable(d.Waiters[0].Holder))
	}
	return effect
}
