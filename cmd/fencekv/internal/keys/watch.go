package keys

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/calltrace"
)

func WatchCommand(a *cli.App) *cobra.Command {
	var after uint64
	var limit int
	cmd := &cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Print changes of the keys under a prefix as they happen",
		Long: `Print changes of the keys under a prefix as they happen. Each key gets a line,
or with -o json each revision. No change is lost or repeated, even if nodes
fail.

To continue from an earlier list or watch, give its revision to --after. If the
store no longer has all changes since then, the command exits with "compacted".
It also does if the cluster is replaced while it runs. List the keys again, and
watch from the revision of that list.`,
		Example:           "  fencekv watch app/web/",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix := ""
			if len(args) == 1 {
				prefix = args[0]
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("after") {
				done := a.Progress.Show(cli.WaitingForCluster)
				page, err := c.List(cmd.Context(), prefix, client.Limit(1))
				done()
				if err != nil {
					return cli.AsRefusal(err)
				}
				after = page.StoreRevision
			}
			told := 0
			for e, err := range c.Watch(calltrace.OnContact(cmd.Context(), outageReporter(a)), prefix, after) {
				if err != nil && cmd.Context().Err() != nil {
					return nil // the user has stopped it
				}
				if err != nil {
					return cli.AsRefusal(err)
				}
				if err := showEvent(a, e); err != nil {
					return err
				}
				if told++; told == limit {
					break
				}
			}
			return nil
		},
	}
	cmd.Flags().Uint64Var(&after, "after", 0, "start after this `revision` (default: the current one)")
	cmd.Flags().IntVar(&limit, "limit", 0, "stop after this `number` of revisions; 0 for never")
	return cmd
}

// quietOutage is how long a watch may fail without a word. An election or a move to another node is shorter.
const quietOutage = 3 * time.Second

// outageReporter returns a function for calltrace.OnContact that prints when an outage begins and ends.
func outageReporter(a *cli.App) func(error) {
	var since time.Time // of the first failure; zero while there is contact
	reported := false
	return func(err error) {
		switch {
		case err == nil:
			if reported {
				cli.Notef(a, "fencekv: in contact with the cluster again, after %s\n", time.Since(since).Round(time.Second))
			}
			since, reported = time.Time{}, false
		case since.IsZero():
			since = time.Now()
		case !reported && time.Since(since) >= quietOutage:
			reported = true
			cli.Notef(a, "fencekv: cut off from the cluster, still trying: %v\n", err)
		}
	}
}

func showEvent(a *cli.App, e *client.Event) error {
	if a.Flags.Output == cli.AsJSON {
		return json.NewEncoder(a.Stdout).Encode(e)
	}
	for _, k := range e.Changes {
		if k.Deleted {
			if _, err := fmt.Fprintf(a.Stdout, "%d\t%s\tdeleted\n", e.Revision, k.Key); err != nil {
				return err
			}
			continue
		}
		value, err := k.Bytes()
		if err != nil {
			return fmt.Errorf("read value of %s: %w", k.Key, err)
		}
		if _, err := fmt.Fprintf(a.Stdout, "%d\t%s\t%s\n", e.Revision, k.Key, strconv.Quote(string(value))); err != nil {
			return err
		}
	}
	return nil
}
