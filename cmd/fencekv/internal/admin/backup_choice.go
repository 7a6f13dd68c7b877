package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupdir"
	"github.com/fencekv/fencekv/snapshot/backupfile"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// backupChoice finds the newest good backup in a directory.
type backupChoice struct {
	app      *cli.App
	cluster  string // the beginning of the ID, from --cluster
	checkAll bool   // also verify and show the older files
	keyFile  cli.KeyFile
	keys     *keyfile.Keys // of keyFile; nil for none
}

func (c *backupChoice) define(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.cluster, "cluster", "", "accept only backups of the cluster whose ID begins with `ID`")
	cli.Protects(cmd.Flags(), "cluster", "the backup of any cluster would be accepted")
	c.keyFile.Define(cmd, "an encrypted backup")
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		c.keys, err = c.keyFile.Read(c.app)
		return err
	}
}

// checkFile verifies a single backup, and that --cluster allows it.
func (c *backupChoice) checkFile(path string, contents io.Reader) (backupdir.File, error) {
	f := backupdir.File{Path: path}
	if err := f.Describe(contents, c.keys, verifyBackup); err != nil {
		return f, fmt.Errorf("%s: %w", cli.InputName(path), err)
	}
	if !strings.HasPrefix(f.ClusterID, c.cluster) {
		return f, fmt.Errorf("%s is a backup of cluster %s, not of %s", cli.InputName(path), f.ClusterID, c.cluster)
	}
	return f, nil
}

func verifyBackup(r io.Reader) (snapshot.Info, error) { return format1.Verify(r, snapshot.NoLimit) }

func isDir(path string) bool {
	stat, err := os.Stat(path)
	return path != "-" && err == nil && stat.IsDir()
}

// choose returns the newest good backup in dir, and shows the candidates on stderr. It never chooses between
// clusters, because the newest one may be the empty successor of the one that the user wants.
func (c *backupChoice) choose(ctx context.Context, dir string) (backupdir.File, error) {
	return cli.Interruptible(ctx, func() (none backupdir.File, err error) {
		files, err := c.candidates(dir)
		if err != nil {
			return none, err
		}
		good, err := c.verify(files)
		if err != nil {
			return none, err
		}
		if len(good) == 0 && c.cluster != "" {
			return none, fmt.Errorf("%s has no good backup of cluster %s\nLeave out --cluster to see which clusters it has.", dir, c.cluster)
		}
		if len(good) == 0 {
			return none, fmt.Errorf("%s has no good backup\nSubdirectories are not searched. Unpack your copies first.", dir)
		}
		if err := backupSheet(good).Print(c.app.Stderr); err != nil {
			return none, err
		}
		fmt.Fprintln(c.app.Stderr)
		if clusters := clustersOf(files); len(clusters) > 1 {
			return none, fmt.Errorf("%s has backups of %d clusters: %s\nWhich one do you want? Name it with --cluster ID.",
				dir, len(clusters), strings.Join(clusters, ", "))
		}
		if good[0].Counts.Keys == 0 && c.cluster == "" && !c.checkAll {
			return none, fmt.Errorf("the newest backup in %s has no keys\nIt may be of a new cluster, so look for older files. To use it, add --cluster %s.", dir, good[0].ClusterID)
		}
		return good[0], nil
	})
}

// candidates returns the backups that --cluster allows, the newest first. The revision decides, because a
// clock can be wrong, and a copy gets a new date.
func (c *backupChoice) candidates(dir string) (found []backupdir.File, err error) {
	files, err := backupdir.List(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		err := f.Read(c.keys, format1.Peek)
		if locked, ok := errors.AsType[*backupfile.KeyError](err); ok && locked.ClusterID != "" {
			f.ClusterID, f.Revision, err = locked.ClusterID, locked.Revision, nil // verify decides whether it matters
		}
		switch {
		case errors.Is(err, snapshot.ErrNotSnapshot) && !strings.Contains(filepath.Base(f.Path), backupdir.Extension):
		case err != nil:
			if err := c.skip(f, err); err != nil {
				return nil, err
			}
		case strings.HasPrefix(f.ClusterID, c.cluster):
			found = append(found, f)
		}
	}
	slices.SortStableFunc(found, func(a, b backupdir.File) int {
		return cmp.Or(cmp.Compare(b.Revision, a.Revision), cmp.Compare(b.Index, a.Index), b.At.Compare(a.At))
	})
	return found, nil
}

// verify returns the first good file of each cluster, or with checkAll all good files. It passes over a file
// for other keys only if that can't be the choice: a newer one is good, or the user has yet to name a cluster.
func (c *backupChoice) verify(files []backupdir.File) (good []backupdir.File, err error) {
	covered, undecided := map[string]bool{}, len(clustersOf(files)) > 1
	var missingKey error
	for _, f := range files {
		if covered[f.ClusterID] && !c.checkAll {
			continue
		}
		meter, done := c.app.Progress.ShowBytes("checking " + filepath.Base(f.Path))
		err := f.Read(c.keys, func(r io.Reader) (snapshot.Info, error) { return verifyBackup(meter.Count(r, 0)) })
		done()
		if _, locked := errors.AsType[*backupfile.KeyError](err); locked && (covered[f.ClusterID] || undecided) {
			cli.Notef(c.app, "fencekv: not checking %s of cluster %s, because it needs another key\n", f.Path, f.ClusterID)
			missingKey = cmp.Or(missingKey, fmt.Errorf("%s: %w", f.Path, err))
		} else if err == nil {
			good, covered[f.ClusterID] = append(good, f), true
		} else if err := c.skip(f, err); err != nil {
			return nil, err
		}
	}
	if len(good) == 0 {
		return nil, missingKey
	}
	return good, nil
}

// skip reports a file that is damaged, or that a node has just pruned. Any other problem, such as a missing
// permission or key, or a newer format, is an error: the file may well be the right one.
func (c *backupChoice) skip(f backupdir.File, problem error) error {
	_, damaged := errors.AsType[*snapshot.CorruptError](problem)
	damaged = damaged || errors.Is(problem, backupfile.ErrDamaged)
	if !damaged && !errors.Is(problem, snapshot.ErrNotSnapshot) && !errors.Is(problem, fs.ErrNotExist) {
		return fmt.Errorf("%s may be the newest backup, but can't be read: %w", f.Path, problem)
	}
	cli.Notef(c.app, "fencekv: skipping %s: %v\n", f.Path, problem)
	return nil
}

func clustersOf(files []backupdir.File) (ids []string) {
	for _, f := range files {
		if !slices.Contains(ids, f.ClusterID) {
			ids = append(ids, f.ClusterID)
		}
	}
	return ids
}

func backupSheet(files []backupdir.File) term.Sheet {
	s := term.Sheet{Head: []string{"cluster", "time", "revision", "keys", "file"}}
	for _, f := range files {
		at := f.At.UTC().Format(time.RFC3339)
		if f.Node == "" {
			at += " (file date)"
		}
		s.Rows = append(s.Rows, []string{f.ClusterID, at, fmt.Sprint(f.Revision), fmt.Sprint(f.Counts.Keys), filepath.Base(f.Path)})
	}
	return s
}
