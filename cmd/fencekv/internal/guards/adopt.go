package guards

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/state/storeid"
)

func (e engine) adoptCommand(a *cli.App) *cobra.Command {
	var all bool
	var from string
	cmd := &cobra.Command{
		Use:   "adopt LOCK...  |  adopt --all",
		Short: "Move the fences of locks to this cluster",
		Long: `A fence belongs to the first cluster that registers a token, and refuses all
others. Move it if the database is a copy, or if the cluster was replaced.

adopt takes each lock for a moment, and sets the fence to its token, even if
that is lower. From then on, holders from the previous cluster are refused.

After fencekv recover or a restore into a new cluster, use --all. It adopts all
locks of the store that --from names, and never lowers a fence. Those commands
print the ID. Without --from, it lists the stores, and asks if there is one.`,
		Example: "  fencekv " + e.name + " adopt reports/daily --url " + e.name + "://app@staging/shop\n" +
			"  fencekv " + e.name + " adopt --all --from 5d1c0e7a9b3f2c48",
		Args: func(cmd *cobra.Command, locks []string) error {
			if all {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, locks)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, locks []string) error {
			if err := checkNames("lock", locks); err != nil {
				return err
			}
			switch hasFrom := cmd.Flags().Changed("from"); {
			case len(locks) > 0 && (all || hasFrom):
				return errors.New("--all and --from take no names of locks\nLeave out the names, or these flags.")
			case hasFrom && !storeid.IsValid(from):
				return errors.New("--from needs the ID of a store, which has 16 hexadecimal digits\nLeave it out to see the stores of the database.")
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			return e.withDatabase(a, cmd, func(ctx context.Context, db database) error {
				if all {
					s := succession{app: a, store: c.Client, db: db, holder: cmd.CommandPath(), previous: from}
					return s.run(cmd.Context())
				}
				return e.adopt(ctx, a, c.Client, db, locks)
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "adopt all locks of the cluster that this one replaces")
	cmd.Flags().StringVar(&from, "from", "", "`ID` of the replaced store, for --all")
	return cmd
}

// adopt moves all fences with one script, while it holds their locks.
func (e engine) adopt(ctx context.Context, a *cli.App, store *client.Client, db database, locks []string) error {
	storeID, err := store.StoreID(ctx)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	var script string
	for _, lock := range locks {
		lease, err := store.Lock(ctx, lock, client.LockOptions{Holder: "fencekv " + e.name + " adopt"})
		if err != nil {
			return fmt.Errorf("nothing was changed: lock %s: %w", lock, err)
		}
		defer lease.Release(context.WithoutCancel(ctx)) // or else it expires
		script += e.adoption(lock, storeID, lease.Token())
	}
	return runAndShow(ctx, a, db, script)
}
