package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/backupfile"
	"github.com/fencekv/fencekv/internal/state/storeid"
)

func RestoreCommand(a *cli.App) *cobra.Command {
	var dryRun, access bool
	var minEpoch uint64
	var request cli.WriteFlags
	choice := backupChoice{app: a}
	cmd := &cobra.Command{
		Use:   "restore FILE|DIR|-",
		Short: "Replace the store's contents with a backup",
		Long: `Replace the store's contents with a backup. The cluster may be running, or new
after the old one was lost. Everything written after the backup is lost. All
locks end, and all tokens issued before become stale.

From a directory, it takes the newest good backup. If the backups there come
from several clusters, name one with --cluster. With - it reads standard input,
keeps it in memory, and needs --yes.

An encrypted backup needs --encryption-key-file. This command decrypts it as it
sends it, so the key stays on this machine. It warns if the cluster would then
store the values unencrypted.

The command shows what will change, and asks. Scripts must pass --yes.
With --dry-run it changes nothing.

New tokens are higher than all old ones, because they contain the time. If the
clock of this cluster may be behind that of an earlier one, give the highest
epoch you know with --min-epoch.

Principals and secrets stay those of the cluster, so a revoked secret does not
come back. If the cluster is new and replaces one that was lost, --access adds
those of the backup. Revoke those that were revoked after the backup again.`,
		Example: `  fencekv restore monday.backup --dry-run
  fencekv restore monday.backup
  fencekv restore /var/backups/fencekv --encryption-key-file offline.key`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := fileToRestore(cmd.Context(), &choice, args[0], request.RequestID != "")
			if err != nil {
				return err
			}
			from, encrypted, err := verifiedSource(&choice, path)
			if err != nil {
				return err
			}
			from.Access, from.MinEpoch = access, minEpoch
			if encrypted {
				if err := warnOfPlainCluster(cmd.Context(), a); err != nil {
					return err
				}
				path = "-" // curl would have to read the output of age
			}
			return restore(a, cmd, path, from, dryRun, &request)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would change")
	cmd.Flags().BoolVar(&access, "access", false, "also add the principals and secrets of the backup")
	cmd.Flags().Uint64Var(&minEpoch, "min-epoch", 0, "start with a higher epoch than this `epoch`")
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
	if dryRun {
		return cli.Ask(cli.Shown(cmd.Context(), "", "@"+path), a, func(ctx context.Context, c *cli.Caller) (*wire.Forecast, error) {
			return upload(ctx, c, c.CheckRestore, from, options...)
		}, func(plan *wire.Forecast) term.Sheet {
			sheet := did("nothing: this is what a restore would do", plan.Restoration)
			sheet.Rows = append(sheet.Rows, keyRows(plan.Keys, math.MaxInt)...)
			return sheet
		})
	}
	if err := confirmRestore(cli.Shown(cmd.Context(), "", "@"+path), a, from); err != nil {
		return err
	}
	var replaced string
	err = cli.Ask(cli.Shown(cmd.Context(), "", "@"+path), a, func(ctx context.Context, c *cli.Caller) (*wire.Restored, error) {
		done, err := upload(ctx, c, c.Restore, from, options...)
		if err == nil && a.Flags.Output != cli.AsJSON { // JSON is the last response, so no call may follow
			replaced = otherCluster(ctx, c, done.Restoration)
		}
		return done, err
	}, func(done *wire.Restored) term.Sheet { return did("restored", done.Restoration) })
	if replaced != "" {
		adviseAdoption(a, "If it replaces the cluster of the backup", replaced)
	}
	return err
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

// confirmRestore says what a restore will change, and asks. With --yes it leaves out the counts, because they
// cost a second upload.
func confirmRestore(ctx context.Context, a *cli.App, from client.RestoreSource) error {
	effect := "This replaces the store's contents. Everything written after the backup is lost.\nAll locks end, and all tokens become stale."
	if !a.Flags.Yes {
		c, err := a.Caller()
		if err != nil {
			return err
		}
		plan, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.Forecast, error) { return upload(ctx, c, c.CheckRestore, from) })
		if err != nil {
			return err
		}
		if r := plan.Restoration; r != nil {
			effect += fmt.Sprintf("\nKeys: %d to add, %d to change, %d to remove. Locks held: %d.", r.Added, r.Changed, r.Removed, r.Locks)
		}
		for _, row := range keyRows(plan.Keys, keysInQuestion) {
			effect += fmt.Sprintf("\n  %-6s %s", row[0], row[1])
		}
	}
	return cli.Confirm(ctx, a, effect, "Restore the backup?")
}

// keysInQuestion is how many keys of each kind fit on the screen with the question.
const keysInQuestion = 10

// keyRows names at most so many keys of each kind, and counts the others. keys may be nil.
func keyRows(keys *wire.ForecastKeys, most int) (rows [][]string) {
	if keys == nil {
		return nil
	}
	more := int(keys.More)
	add := func(action string, names []string) {
		shown := min(len(names), most)
		for _, name := range names[:shown] {
			rows = append(rows, []string{action, term.Printable(name)})
		}
		more += len(names) - shown
	}
	add("change", keys.Changed)
	add("remove", keys.Removed)
	add("add", keys.Added)
	if more > 0 {
		rows = append(rows, []string{"more", term.CountOf(more, "key")})
	}
	if keys.Hidden > 0 {
		rows = append(rows, []string{"hidden", term.CountOf(int(keys.Hidden), "key") + " that you may not read"})
	}
	return rows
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
func verifiedSource(choice *backupChoice, path string) (from client.RestoreSource, encrypted bool, err error) {
	checked, err := os.Stat(path) // before it is opened, so that openUnchanged notices any other file
	isFile := path != "-" && err == nil && checked.Mode().IsRegular()
	r, done, err := cli.OpenInput(choice.app, path, "checking the backup")
	if err != nil {
		return from, false, err
	}
	defer done()
	reopen := func() (io.ReadCloser, error) { return openUnchanged(path, checked) }
	if !isFile {
		var kept bytes.Buffer
		r = io.TeeReader(r, &kept)
		reopen = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(kept.Bytes())), nil }
	}
	backup, err := choice.checkFile(path, r)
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
	return from, backup.Encrypted, err
}

type readCloser struct {
	io.Reader
	io.Closer
}

func did(what string, r *wire.Restoration) term.Sheet {
	return term.Sheet{Rows: slices.Concat([][]string{{"done", what}}, restorationSheet(r).Rows)}
}

func restorationSheet(r *wire.Restoration) term.Sheet {
	if r == nil {
		return term.Sheet{Rows: [][]string{{"restored", "earlier, by this request; its evidence is no longer kept"}}}
	}
	s := term.Sheet{Rows: [][]string{
		{"image", fmt.Sprintf("cluster %s, epoch %d, revision %d, newest token %d", r.ImageCluster, r.ImageEpoch, r.ImageRevision, r.ImageToken)},
		{"epoch", fmt.Sprintf("%d, was %d", r.Epoch, r.EpochBefore)},
		{"floor", fmt.Sprintf("%d, was %d: every token below is stale", r.Floor, r.FloorBefore)},
		{"revision", fmt.Sprintf("goes on above %d, was %d", r.Above, r.RevisionBefore)},
		{"keys", fmt.Sprintf("%d added, %d changed, %d removed", r.Added, r.Changed, r.Removed)},
		{"locks", fmt.Sprintf("%d ended, and %d waiters", r.Locks, r.Waiters)},
	}}
	if r.Principals > 0 {
		s.Rows = append(s.Rows, []string{"access", fmt.Sprintf("%d principals and %d secrets of the image added", r.Principals, r.Credentials)})
	}
	return s
}
