package locks

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// revokeLock shows who holds a lock, asks, and sends op. The lock may change hands while the user
// thinks, so op names the token that the user has seen.
func revokeLock(cmd *cobra.Command, a *cli.App, name string, op client.Call) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	ctx, path := cmd.Context(), wire.RouteLocks+"/"+wire.KeyPath(name)
	seen, err := cli.Fetch[wire.LockDetail](ctx, c, path, nil)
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
	if visible && !a.Flags.Yes {
		op.Query = url.Values{"token": {wire.FormatNumber(seen.Issued)}}
	}
	return a.AskChange(cmd, op)
}

func revokeEffect(d wire.LockDetail) string {
	if !d.Held {
		return fmt.Sprintf("Nobody holds %s.\nAll tokens issued for it so far will be refused.", d.Resource)
	}
	effect := fmt.Sprintf("%s holds %s with token %d.\nIt will lose the lock, and its writes will be refused.", term.Printable(d.Holder), d.Resource, d.Token)
	if len(d.Waiters) > 0 {
		effect += fmt.Sprintf("\nNext in line is %s.", term.Printable(d.Waiters[0].Holder))
	}
	return effect
}
