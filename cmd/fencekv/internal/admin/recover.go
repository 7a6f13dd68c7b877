package admin

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

func RecoverCommand(a *cli.App) *cobra.Command {
	var o cluster.RecoverOptions
	var keyFile cli.KeyFile
	var sure bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Start over from one node after most nodes are lost for good",
		Long: `Start over from one node after most nodes are lost for good. Stop the node
first. Without --yes, recover only shows what it would do.

The node becomes a new cluster of one. It keeps every write it has. Writes that
only the lost nodes had are gone. All locks end, and all tokens issued before
become stale. Lost nodes that come back can't join again. Keep them off, because
a majority of them would continue as the old cluster. The node may be a replica.

If several nodes are left, run recover without --yes on each. Choose the one
with the highest term, and among equal terms the one with the highest entry.
Delete the data of the others and start them with --join.

Protected databases refuse the new cluster until it adopts their locks.`,
		Example:           "  fencekv recover --name n1 --data /var/lib/fencekv",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if !cmd.Flags().Changed("data") {
				return errors.New("give the data directory with --data")
			}
			if o.Keys, err = keyFile.Read(a); err != nil {
				return err
			}
			return recoverNode(a, o, sure)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.Name, "name", "n1", "`name` of the node")
	f.StringVar(&o.Dir, "data", "", "data `directory` of the node")
	keyFile.Define(cmd, "an encrypted data directory")
	f.Uint64Var(&o.MinEpoch, "min-epoch", 0, "start with a higher epoch than this `epoch`")
	f.BoolVar(&sure, "yes", false, "recover the node instead of only showing what would happen")
	return cmd
}

// recovered is the output of recover.
type recovered struct {
	Done        bool              `json:"done"`
	Directory   string            `json:"directory"`
	Cluster     string            `json:"clusterId,omitempty"` // new; once done
	Term        uint64            `json:"term"`                // of the newest log entry
	Index       uint64            `json:"index"`               // of the newest log entry
	Lost        []string          `json:"lost"`                // server IDs
	Restoration *wire.Restoration `json:"restoration"`
}

func recoverNode(a *cli.App, o cluster.RecoverOptions, sure bool) error {
	platform.MakeFilesPrivate() // as serve does
	o.Wall = time.Now()
	o.Logger = hclog.New(&hclog.LoggerOptions{Name: "fencekv", Level: hclog.Warn, Output: a.Stderr})
	hide := a.Progress.Show("reading the data in " + o.Dir)
	r, err := cluster.Recover(o, sure)
	hide()
	if err != nil {
		return err
	}
	done := recovered{
		Done: sure, Directory: o.Dir, Term: r.Term, Index: r.Index, Lost: append([]string{}, r.Lost...),
		Restoration: new(wire.Restoration(*r.Facts)),
	}
	if sure {
		done.Cluster = r.Cluster
	}
	view := func() term.Sheet { return done.sheet(a.ScreenOf(a.Stdout)) }
	if err := a.ShowAs(done, view); err != nil {
		return err
	}
	explainRestoration(a, done.Restoration)
	if sure && a.Flags.Output != cli.AsJSON {
		adviseAdoption(a, "Once the node is ready", r.Facts.ImageCluster)
	}
	return nil
}

func (r recovered) sheet(on term.Screen) term.Sheet {
	now := "nothing: this is what --yes would do"
	if r.Done {
		now = "this node alone is cluster " + r.Cluster + "; start it, then others with --join"
	}
	lost := "none"
	if len(r.Lost) > 0 {
		lost = strings.Join(r.Lost, ", ")
		if r.Done { // before that, one of them may turn out to have newer data
			lost += ": move their directories away"
		}
	}
	s := term.Sheet{Rows: [][]string{
		{"done", now},
		{"directory", r.Directory},
		{"newest entry", fmt.Sprintf("%d, of term %d", r.Index, r.Term)},
		{"lost", lost},
	}}
	for _, row := range restorationSheet(on, r.Restoration).Rows {
		if row[0] != "keys" { // recover does not change the keys
			s.Rows = append(s.Rows, row)
		}
	}
	return s
}
