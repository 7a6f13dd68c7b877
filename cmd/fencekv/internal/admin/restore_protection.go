package admin

import (
	"context"
	"errors"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/snapshot/backupdir"
)

// checkAccessControl explains why --access fails in an open cluster. Nobody has the access right there, and the node
// would advise asking an administrator.
func checkAccessControl(ctx context.Context, a *cli.App, from client.RestoreSource) error {
	if !from.Access {
		return nil
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	me, err := cli.Call(ctx, c, c.Whoami)
	if err != nil || me.AccessControl {
		return err
	}
	return cli.ExitWith(a, wire.ExitServer, errors.New("--access needs a cluster with access control, and this one has none. Nothing was changed\n"+
		"Run this on a node's machine, and then restore with the secret that it makes:\n  fencekv access enable --data DIR\n"+
		"To restore without access control, replace --access with --allow-open."))
}

// warnOfPlainDisk is for a backup below format 7, which doesn't say whether its cluster was encrypted. So the node
// can't refuse it. Plain clusters encrypt their backups too, so an encrypted file only gets a warning.
func warnOfPlainDisk(ctx context.Context, a *cli.App, backup backupdir.File, from client.RestoreSource) error {
	if backup.Format >= fsm.Level7 || !backup.Encrypted || from.AllowPlainDisk {
		return nil
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	node, err := cli.Call(ctx, c, c.Status)
	if err != nil {
		return err
	}
	if node.Encrypted != nil && !*node.Encrypted {
		cli.Notef(a, "warning: the backup is encrypted, but the data directory of %s is not, so a restore writes its values to disk as plain text.\n"+
			"To avoid that, restore into a new cluster whose nodes have --encryption-key-file.\n", term.Printable(node.Name))
	}
	return nil
}
