package keys

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const afterErase = `The values usually leave the disks within a minute. That takes longer under
steady writes, or while a node is down. Until then, its metric
fencekv_erase_pending is 1. Backups keep the values, so change the password.`

func EraseCommand(a *cli.App) *cobra.Command {
	var f cli.WriteFlags
	cmd := &cobra.Command{
		Use:   "erase KEY",
		Short: "Remove the earlier values of a key for good",
		Long: `Remove the earlier values of a key for good, for example a password that was
stored by mistake. The current value stays, so overwrite or delete the key
first. erase needs the admin right, and asks first. A script must pass --yes.
It exits with 3 if the store knows no such key.

` + afterErase,
		Example:           "  fencekv erase app/web/db --reason 'had a password'",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE:              func(cmd *cobra.Command, args []string) error { return erase(a, cmd, args[0], &f) },
	}
	f.DefineRequest(cmd)
	return cmd
}

func erase(a *cli.App, cmd *cobra.Command, key string, f *cli.WriteFlags) error {
	if problem := fsm.KeyProblem(key); problem != "" {
		return fmt.Errorf("key %q %s", key, problem)
	}
	options, err := f.Options(cmd, 0)
	if err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	effect, missing, err := describeErase(cmd.Context(), c.Client, key)
	if err != nil {
		return err
	}
	if err := cli.Confirm(cmd.Context(), a, effect, "Erase for good?"); err != nil {
		return err
	}
	send := func(ctx context.Context, c *cli.Caller) (*client.Changed, error) {
		return c.Erase(ctx, key, options...)
	}
	err = cli.Ask(cmd.Context(), a, send, func(done *client.Changed) term.Sheet {
		return term.Sheet{Head: []string{"key", "revision", ""}, Rows: [][]string{{key, term.Number(done.Revision), done.Code}}}
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Stderr, afterErase)
	if missing { // the store accepts any name that it may have forgotten, or lost in a restore
		return notFoundError{fmt.Errorf("the store knows no key %s, so check the spelling\n"+
			"The erase was applied all the same, in case the key was deleted long ago or removed by a restore", term.Printable(key))}
	}
	return nil
}

// describeErase says what goes and what stays, and whether the store is known not to have the key.
func describeErase(ctx context.Context, c *client.Client, key string) (effect string, missing bool, err error) {
	h, err := c.History(ctx, key)
	name := term.Printable(key)
	switch code := client.CodeOf(err); {
	case code == wire.CodeKeyNotFound:
		return "The store knows no key " + name + ", so check the spelling. If it was deleted long ago, this removes what is left on the disks.", true, nil
	case code == wire.CodeForbidden: // an administrator may lack the right to read
		return "This erases all earlier values of " + name + ". Its current value stays.", false, nil
	case err != nil:
		return "", false, cli.AsRefusal(err)
	}
	values := 0
	for _, v := range h.History {
		if !v.Deleted {
			values++
		}
	}
	effect = fmt.Sprintf("This erases %s%s of %s.", term.Mark(len(h.History) == wire.MaxPage, "at least "), term.CountOf(values, "earlier value"), name)
	if !h.Deleted {
		effect += fmt.Sprintf("\nThe current value (%s) stays. If that is the secret, overwrite or delete the key first.", cli.VersionName(h.Version))
	}
	return effect, false, nil
}
