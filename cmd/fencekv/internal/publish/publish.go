package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/publish"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

const envBucket = "FENCEKV_BUCKET"

// publishFlags are the flags publish, fetch and gc share.
type publishFlags struct {
	bucket string
	wait   time.Duration
}

func (f *publishFlags) define(cmd *cobra.Command, locks bool) {
	cmd.Flags().StringVar(&f.bucket, "bucket", "", "`URL` of the object store, file:///DIR or one for "+bucketHelper+"; or "+envBucket)
	if locks {
		cli.DefineWait(cmd, &f.wait)
	}
}

// open returns what the flags describe.
func (f *publishFlags) open(a *cli.App, cmd *cobra.Command) (*cli.Caller, *publish.Store, error) {
	timeout := publish.DefaultTimeout // the flag's default is too short for a provider's login and retries
	if cmd.Flag("timeout").Changed {
		timeout = a.Flags.Timeout
	}
	bucket, err := parseBucket(a.Given(cmd, "bucket", envBucket), timeout)
	if err != nil {
		return nil, nil, errors.New(redact.Credentials(err.Error()))
	}
	c, err := a.Caller()
	if err != nil {
		return nil, nil, err
	}
	return c, publish.New(c.Client, bucket).WithTimeout(timeout), nil
}

func PublishCommand(a *cli.App) *cobra.Command {
	var f publishFlags
	var contentType string
	cmd := &cobra.Command{
		Use:   "publish FILE|- KEY",
		Short: "Upload a file to an object store, and point a key at it",
		Long: `Upload a file to an object store, and point KEY at it. The upload goes to a new
path and overwrites nothing. KEY is written with the token you give, or else
under its own lock.

A late worker that gives its token replaces nothing. It is refused with
stale_owner, and its upload stays unused until fencekv gc deletes it.`,
		Example:           "  fencekv publish report.pdf reports/daily --bucket file:///srv/files",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles, cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(a.CheckNoLock(cmd), a.CheckLock(args[1])); err != nil {
				return err
			}
			c, store, err := f.open(a, cmd)
			if err != nil {
				return err
			}
			file, remove, err := spool(a, args[0])
			if err != nil {
				return err
			}
			defer remove()
			if _, err := file.ReadAt(make([]byte, 1), 0); errors.Is(err, io.EOF) {
				if err := cli.RefuseEmptyInput(cmd, args[0]); err != nil {
					return err
				}
			}
			if err := a.CheckRequired(cmd.Context(), c, args[1]); err != nil {
				return cli.AsRefusal(err)
			}
			var p *publish.Pointer
			err = a.WithToken(cmd.Context(), c, args[1], f.wait, "", func(ctx context.Context, token uint64) (err error) {
				defer a.Progress.Show("publishing " + args[1])()
				p, err = store.Publish(ctx, args[1], token, file, contentType)
				return err
			})
			if err != nil {
				return cli.AsRefusal(err)
			}
			return showPointer(a, p)
		},
	}
	f.define(cmd, true)
	cli.DefineNoLock(cmd)
	cli.DefineAllowEmpty(cmd)
	cmd.Flags().StringVar(&contentType, "content-type", "", "`type` of the content, kept in the pointer")
	return cmd
}

// spool opens a file; standard input goes to a temporary one first, as it is read
// twice.
func spool(a *cli.App, path string) (file *os.File, remove func(), err error) {
	if path != "-" {
		file, err = os.Open(path)
		return file, func() { file.Close() }, err
	}
	if file, err = os.CreateTemp("", "fencekv-publish-*"); err != nil {
		return nil, nil, err
	}
	remove = func() { file.Close(); os.Remove(file.Name()) }
	if _, err = io.Copy(file, a.Stdin); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		remove()
		return nil, nil, fmt.Errorf("read standard input: %w", err)
	}
	return file, remove, nil
}

// shownPointer is a pointer as publish and fetch print it.
type shownPointer struct {
	Key      string `json:"key"`
	Revision uint64 `json:"revision"`
	Token    uint64 `json:"token"`
	*publish.Pointer
}

func showPointer(a *cli.App, p *publish.Pointer) error {
	return a.ShowAs(shownPointer{p.Key, p.Revision, p.Token, p}, func() term.Sheet {
		return term.Sheet{Rows: [][]string{
			{"key", p.Key},
			{"revision", term.Number(p.Revision)},
			{"token", term.Number(p.Token)},
			{"object", p.Object},
			{"size", fmt.Sprint(p.Size)},
			{"sha256", p.SHA256},
			{"content type", p.ContentType},
		}}
	})
}

func FetchCommand(a *cli.App) *cobra.Command {
	var f publishFlags
	cmd := &cobra.Command{
		Use:   "fetch KEY FILE|-",
		Short: "Download the file that a key points at",
		Long: `Download the file that KEY points at. FILE is replaced only after the size and
the SHA-256 of the download are verified. With - it goes to standard output, and
you must check the exit code before you use it.`,
		Example:           "  fencekv fetch reports/daily report.pdf --bucket file:///srv/files",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a), cli.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			_, store, err := f.open(a, cmd)
			if err != nil {
				return err
			}
			file, p, err := store.Open(cmd.Context(), args[0])
			if err != nil {
				return cli.AsRefusal(err)
			}
			defer file.Close()
			meter, done := a.Progress.ShowBytes("fetching " + args[0])
			defer done()
			content := meter.Count(file, p.Size)
			if args[1] == "-" {
				_, err = io.Copy(a.Stdout, content)
				return err
			}
			defer safefile.WatchReaders(a.ShowWarnings, args[1])()
			if err := safefile.Replace(args[1], 0o644, content); err != nil {
				return err
			}
			return showPointer(a, p)
		},
	}
	f.define(cmd, false)
	return cmd
}

func GcCommand(a *cli.App) *cobra.Command {
	var f publishFlags
	var o publish.CollectOptions
	cmd := &cobra.Command{
		Use:   "gc KEY|PREFIX/",
		Short: "Delete uploaded files that nothing points at",
		Long: `Delete the uploads of KEY, or of all keys under PREFIX/, that no key or kept
version names. See docs/develop/publish.md for the exact rules and the rights.

If one key can't be collected, for example because it is locked, the others
still are. The exit code is then that of the first failure.`,
		Example:           "  fencekv gc reports/ --bucket file:///srv/files --dry-run",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.CheckLock(args[0]); err != nil {
				return err
			}
			c, store, err := f.open(a, cmd)
			if err != nil {
				return err
			}
			keys := []string{args[0]}
			if strings.HasSuffix(args[0], "/") {
				if keys, err = store.Keys(cmd.Context(), args[0]); err != nil {
					return err
				}
			}
			all := publish.Collection{Deleted: []string{}, Kept: []string{}}
			code := wire.ExitOK
			for _, key := range keys {
				err := collectKey(cmd.Context(), a, c, store, key, f.wait, o, &all)
				if err == nil {
					continue
				}
				code = cmp.Or(code, a.Explain(cli.AsRefusal(err)))
				if cmd.Context().Err() != nil || isOutage(err) {
					break
				}
			}
			if len(all.Foreign) > 0 {
				cli.Notef(a, foreignNote, len(all.Foreign), term.Mark(!o.Adopt, " If no other cluster uses these paths, add --adopt."))
			}
			if err := a.ShowAs(all, func() term.Sheet { return collectionSheet(all, o.Dry) }); err != nil || code == wire.ExitOK {
				return err
			}
			return cli.ExitStatus(code)
		},
	}
	f.define(cmd, true)
	cmd.Flags().Func("grace", "keep files for this `time` after they were uploaded or replaced, so that backups still find theirs (default 30d)", func(text string) error {
		grace, err := cli.ParseDays(text)
		o.Grace = cmp.Or(grace, publish.NoGrace)
		return err
	})
	cmd.Flags().BoolVar(&o.Adopt, "adopt", false, "also delete the uploads of other clusters; only if those are gone")
	cmd.Flags().BoolVar(&o.Dry, "dry-run", false, "only show what would be deleted")
	return cmd
}

const foreignNote = `Uploads kept because another cluster or bucket prefix may own them: %d.
Use the publisher's --bucket.%s
`

// collectKey collects one key. It adds the result to all, even after an error.
func collectKey(ctx context.Context, a *cli.App, c *cli.Caller, store *publish.Store, key string, wait time.Duration, o publish.CollectOptions, all *publish.Collection) error {
	collect := func(ctx context.Context, token uint64) error {
		defer a.Progress.Show("collecting " + key)()
		done, err := store.Collect(ctx, key, token, o)
		if done != nil {
			all.Deleted, all.Kept = append(all.Deleted, done.Deleted...), append(all.Kept, done.Kept...)
			all.Foreign = append(all.Foreign, done.Foreign...)
		}
		if err != nil {
			return fmt.Errorf("collect %s: %w", key, err)
		}
		return nil
	}
	if o.Dry && a.Flags.Token == 0 {
		return collect(ctx, math.MaxUint64) // as the next lock's would be
	}
	return a.WithToken(ctx, c, key, wait, "", collect)
}

// isOutage reports whether the next call would probably fail too.
func isOutage(err error) bool {
	_, unavailable := errors.AsType[*client.UnavailableError](err)
	_, unknown := errors.AsType[*client.UnknownError](err)
	return unavailable || unknown || errors.Is(err, publish.ErrStalled)
}

func collectionSheet(all publish.Collection, dry bool) term.Sheet {
	s := term.Sheet{Head: []string{"upload", "result"}}
	done := "deleted"
	if dry {
		done = "would be deleted"
	}
	for _, path := range all.Deleted {
		s.Rows = append(s.Rows, []string{path, done})
	}
	for _, path := range all.Kept {
		s.Rows = append(s.Rows, []string{path, "kept"})
	}
	return s
}
