package admin

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/migrate"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

func MigrateCommand(a *cli.App) *cobra.Command {
	var o migrate.Options
	cmd := &cobra.Command{
		Use:   "migrate --data DIR --old-binary PATH",
		Short: "Convert a data directory of release 0.1.0",
		Long: `Convert a data directory of release 0.1.0. Stop all nodes first. Without
--yes, migrate only shows what it would do.

Convert only one node, and let the others join it. Follow the steps in
CHANGELOG.md#migrate-from-010.

The old binary applies the old log, on a copy and on loopback only.`,
		Example:           "  fencekv migrate --name n1 --data /var/lib/fencekv --old-binary ./fencekv.old",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.Dir == "":
				return errors.New("give the data directory with --data")
			case o.OldBinary == "":
				return errors.New("give the fencekv binary of release 0.1.0 with --old-binary")
			}
			return migrateNode(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.Name, "name", "n1", "`name` of the node")
	f.StringVar(&o.Dir, "data", "", "data `directory` of the node")
	f.StringVar(&o.OldBinary, "old-binary", "", "`path` of the fencekv binary that wrote the directory")
	f.BoolVar(&o.Commit, "yes", false, "convert the directory instead of only showing what would happen")
	return cmd
}

// migrated is the output of migrate.
type migrated struct {
	Done      bool     `json:"done"`
	Directory string   `json:"directory"`
	Cluster   string   `json:"clusterId,omitempty"` // new; once done
	Original  string   `json:"original,omitempty"`  // where the old data is; once done
	Term      uint64   `json:"term"`                // of the newest log entry
	Index     uint64   `json:"index"`               // of the newest log entry
	Others    []string `json:"others"`              // names of the other members
	Keys      int64    `json:"keys"`
	Locks     int64    `json:"locks"`
	Waiters   int64    `json:"waitersEnded"`
	Bytes     int64    `json:"bytes"`
	MaxSize   int64    `json:"maxSize"`
	Foreign   []string `json:"foreignKeys"` // whose tokens came from another issuer
}

func migrateNode(ctx context.Context, a *cli.App, o migrate.Options) error {
	platform.MakeFilesPrivate() // as serve does
	o.MaxSize = cli.StoreSizeFor(memory.Available())
	hide := a.Progress.Show("converting the data in " + o.Dir)
	r, err := migrate.Run(ctx, o)
	hide()
	if errors.Is(err, migrate.ErrCurrent) {
		return a.ShowAs(map[string]any{"done": true, "directory": o.Dir}, func() term.Sheet {
			return term.Sheet{Rows: [][]string{{"done", err.Error()}, {"directory", o.Dir}}}
		})
	}
	if err != nil {
		return err
	}
	shown := migrated{
		Done: o.Commit, Directory: o.Dir, Term: r.Term, Index: r.Index, Others: append([]string{}, r.Others...),
		Keys: r.Counts.Keys, Locks: r.Counts.Locks, Waiters: r.Waiters, Bytes: r.Counts.Bytes, MaxSize: r.MaxSize,
		Foreign: append([]string{}, r.Foreign...),
	}
	if o.Commit {
		shown.Cluster, shown.Original = r.Cluster, filepath.Join(o.Dir, datadir.Original)
	}
	return a.ShowAs(shown, shown.sheet)
}

func (m migrated) sheet() term.Sheet {
	s := term.Sheet{Rows: [][]string{
		{"done", "nothing: this is what --yes would do"},
		{"directory", m.Directory},
		{"newest entry", fmt.Sprintf("%d, of term %d", m.Index, m.Term)},
		{"keys", fmt.Sprint(m.Keys)},
		{"locks", fmt.Sprintf("%d kept, %d waiters dropped", m.Locks, m.Waiters)},
		{"size", fmt.Sprintf("%d of %d bytes", m.Bytes, m.MaxSize)},
	}}
	if n := len(m.Foreign); n > 0 {
		s.Rows = append(s.Rows, []string{"foreign tokens", fmt.Sprintf("end on %d keys, whose writers need a lock: -o json lists them", n)})
	}
	if len(m.Others) > 0 {
		s.Rows = append(s.Rows, []string{"other nodes", strings.Join(m.Others, ", ") + ": start them with --join and an empty directory"})
	}
	if m.Done {
		s.Rows[0][1] = "this node alone is cluster " + m.Cluster
		s.Rows = append(s.Rows, []string{"original", m.Original})
	}
	return s
}
