package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/storeid"
	"github.com/fencekv/fencekv/snapshot/backupdir"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

func RestoreCommand(a *cli.App) *cobra.Command {
	var dryRun, access, allowOpen, allowPlainDisk bool
	var minEpoch uint64
	var request cli.WriteFlags
	choice := backupChoice{app: a}
	cmd := &cobra.Command{
		Use:   "restore FILE|DIR|-",
		Short: "Replace the store's contents with a backup",
		Long: `Replace the store's contents with a backup. Everything written after the backup
is lost. All locks end, and writes with older fencing tokens are refused.

The command shows what will change, and asks. Scripts must pass --yes.

The cluster keeps its principals and secrets. If it is new and replaces a lost
one, pass --access, or your services are locked out. That also brings back
secrets that were revoked after the backup, so revoke them again.

A backup is refused if its cluster had access control or encrypted disks, and
this one doesn't. For a copy that needs no protection, as in fencekv dev, pass
--allow-open and --allow-plain-disk.

From a directory, it takes the newest undamaged backup. With - it reads standard
input into memory, and needs --yes. An encrypted backup is decrypted on this
machine, so its key is never sent.`,
		Example: `  fencekv restore monday.backup --dry-run
  fencekv restore monday.backup
  fencekv restore monday.backup --access  # into a new cluster
  fencekv restore /var/backups/fencekv --encryption-key-file offline.key`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := fileToRestore(cmd.Context(), &choice, args[0], request.RequestID != "")
			if err != nil {
				return err
			}
			from, backup, err := verifiedSource(&choice, path)
			if err != nil {
				return err
			}
			from.Access, from.MinEpoch = access, minEpoch
			from.AllowOpen, from.AllowPlainDisk = allowOpen, allowPlainDisk
			if err := checkAccessControl(cmd.Context(), a, from); err != nil {
				return err
			}
			if err := warnOfPlainDisk(cmd.Context(), a, backup, from); err != nil {
				return err
			}
			if backup.Encrypted {
				path = "-" // curl would have to read the output of age
			}
			return restore(a, cmd, path, from, dryRun, &request)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would change")
	cmd.Flags().BoolVar(&access, "access", false, "also add the backup's principals, secrets and issuers, for a new cluster")
	cmd.Flags().BoolVar(&allowOpen, "allow-open", false, "restore a store that had access control into a cluster without it")
	cmd.Flags().BoolVar(&allowPlainDisk, "allow-plain-disk", false, "restore a store that was encrypted onto disks that are not")
	cmd.Flags().Uint64Var(&minEpoch, "min-epoch", 0, "if the cluster's clock may be behind: start tokens above this `epoch`, which status and verify show")
	choice.define(cmd)
	request.DefineRepeat(cmd)
	return cmd
}

func fileToRestore(ctx context.Context, choice *backupChoice, path string, repeats bool) (string, error) {
	if !isDir(path) {
		return path, nil
	}
	if repeats {
		return "", errors.New("--request-id needs a file, because the newest backup in a directory changes\nName the file that the first attempt showed.")
	}
	newest, err := choice.choose(ctx, path)
	return newest.Path, err
}

func restore(a *cli.App, cmd *cobra.Command, path string, from client.RestoreSource, dryRun bool, request *cli.WriteFlags) error {
	options, err := request.Options(cmd, 0)
	if err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	r := &restorer{app: a, caller: c, path: path, from: from}
	if dryRun {
		return r.preview(cmd.Context(), options)
	}
	if err := r.confirm(cmd.Context()); err != nil {
		return err
	}
	return r.restore(cmd.Context(), options)
}

// restorer sends a verified backup to the cluster, and explains the effects.
type restorer struct {
	app    *cli.App
	caller *cli.Caller
	path   string // for --curl
	from   client.RestoreSource
}

func (r *restorer) preview(ctx context.Context, options []client.WriteOption) error {
	var plan *wire.Forecast
	err := cli.Ask(cli.Shown(ctx, "", "@"+r.path), r.app, func(ctx context.Context, c *cli.Caller) (_ *wire.Forecast, err error) {
		plan, err = upload(ctx, c, c.CheckRestore, r.from, options...)
		return plan, err
	}, func(plan *wire.Forecast) term.Sheet {
		sheet := restoreSheet(r.app, "nothing: this is what a restore would do", plan.Restoration)
		sheet.Rows = append(sheet.Rows, keyRows(plan.Keys, math.MaxInt)...)
		return sheet
	})
	if err == nil {
		explainRestoration(r.app, plan.Restoration)
		r.explain(ctx, plan.Restoration, plan.Keys)
	}
	return err
}

// confirm says what a restore will change, and asks. With --yes it leaves out the counts, because they
// cost a second upload.
func (r *restorer) confirm(ctx context.Context) error {
	const effect = "This replaces the store's contents. Everything written after the backup is lost.\n" +
		"All locks end, and writes with older fencing tokens are refused.\n"
	if r.app.Flags.Yes {
		cli.Notef(r.app, effect)
		return nil
	}
	plan, err := cli.Call(cli.Shown(ctx, "", "@"+r.path), r.caller, func(ctx context.Context) (*wire.Forecast, error) {
		return upload(ctx, r.caller, r.caller.CheckRestore, r.from)
	})
	if err != nil {
		return err
	}
	cli.Notef(r.app, effect)
	if n := plan.Restoration; n != nil {
		cli.Notef(r.app, "Keys: %d to add, %d to change, %d to remove. Locks held: %d.\n", n.Added, n.Changed, n.Removed, n.Locks)
	}
	for _, row := range keyRows(plan.Keys, namesInQuestion) {
		cli.Notef(r.app, "  %-6s %s\n", row[0], row[1])
	}
	r.explain(ctx, plan.Restoration, plan.Keys)
	return cli.Confirm(ctx, r.app, "", "Restore the backup?")
}

func (r *restorer) restore(ctx context.Context, options []client.WriteOption) error {
	var done *wire.Restored
	err := cli.Ask(cli.Shown(ctx, "", "@"+r.path), r.app, func(ctx context.Context, c *cli.Caller) (_ *wire.Restored, err error) {
		done, err = upload(ctx, c, c.Restore, r.from, options...)
		return done, err
	}, func(done *wire.Restored) term.Sheet { return restoreSheet(r.app, "restored", done.Restoration) })
	if err != nil {
		return err
	}
	explainRestoration(r.app, done.Restoration)
	if origin := r.explain(ctx, done.Restoration, nil); origin != "" && r.app.Flags.Output != cli.AsJSON {
		adviseAdoption(r.app, "If this cluster replaces the backup's", origin)
	}
	return nil
}

// explain says on stderr what the counts don't show. It returns the result of otherCluster.
func (r *restorer) explain(ctx context.Context, counts *wire.Restoration, keys *wire.ForecastKeys) (origin string) {
	if r.app.Flags.Output != cli.AsJSON {
		cli.NoteLines(r.app, expiringNote(counts, keys))
	}
	origin = otherCluster(ctx, r.caller, counts)
	if origin != "" || r.from.Access { // otherwise whoever has lost access was removed on purpose
		cli.NoteLines(r.app, accessWarnings(ctx, r.app, r.caller, r.from))
	}
	return origin
}

// otherCluster returns the ID of the cluster that made a backup, unless that is known to be this one.
func otherCluster(ctx context.Context, c *cli.Caller, r *wire.Restoration) string {
	if r == nil {
		return ""
	}
	if own, err := c.StoreID(ctx); err == nil && own == storeid.Of(r.ImageCluster) {
		return ""
	}
	return r.ImageCluster
}

// upload calls send, and shows how much of the backup it has sent.
func upload[T any](
	ctx context.Context, c *cli.Caller, send func(context.Context, client.RestoreSource, ...client.WriteOption) (T, error),
	from client.RestoreSource, options ...client.WriteOption,
) (T, error) {
	if open := from.Open; c.Progress != nil {
		meter, done := c.Progress.ShowBytes("sending")
		defer done()
		from.Open = func() (io.ReadCloser, int64, error) {
			body, size, err := open()
			return readCloser{meter.Count(body, size), body}, size, err
		}
	}
	return send(ctx, from, options...)
}

// openUnchanged opens a file. It fails if the file has changed since the check. A backup job may replace it
// while the user reads the question.
func openUnchanged(path string, checked os.FileInfo) (io.ReadCloser, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && (!os.SameFile(info, checked) || info.Size() != checked.Size() || !info.ModTime().Equal(checked.ModTime())) {
		err = fmt.Errorf("%s has changed since it was checked\nMake sure that it is the right backup, and run the command again.", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// verifiedSource checks a backup before it is sent, and decrypts it again for each upload. A pipe can be read
// only once, so its contents stay in memory.
func verifiedSource(choice *backupChoice, path string) (from client.RestoreSource, backup backupdir.File, err error) {
	checked, err := os.Stat(path) // before it is opened, so that openUnchanged notices any other file
	isFile := path != "-" && err == nil && checked.Mode().IsRegular()
	r, done, err := cli.OpenInput(choice.app, path, "checking the backup")
	if err != nil {
		return from, backup, err
	}
	defer done()
	reopen := func() (io.ReadCloser, error) { return openUnchanged(path, checked) }
	if !isFile {
		var kept bytes.Buffer
		r = io.TeeReader(r, &kept)
		reopen = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(kept.Bytes())), nil }
	}
	backup, err = choice.checkFile(path, r)
	from.Open = func() (io.ReadCloser, int64, error) {
		file, err := reopen()
		if err != nil {
			return nil, 0, err
		}
		plain, err := backupfile.Open(file, choice.keys)
		if err != nil {
			return nil, 0, errors.Join(err, file.Close())
		}
		return readCloser{plain, file}, backup.Bytes, nil
	}
	return from, backup, err
}

type readCloser struct {
	io.Reader
	io.Closer
}
