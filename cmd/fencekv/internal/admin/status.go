package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func StatusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "status [NAME]",
		Short: "Show the state of the cluster, or of one node",
		Long: `Show the state of the cluster, or the details of the node NAME. One address is
enough to find all members, even without a quorum. The command fails if a node
does not respond, or if it finds several clusters. With -o json there is a line
for each node that responds.

With access control, you need the right "metrics" to see most of it.`,
		Example:           "  fencekv status",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showStatus(a, cmd, args)
		},
	}
}

func showStatus(a *cli.App, cmd *cobra.Command, names []string) error {
	nodes, err := reachMembers(a, cmd)
	if err != nil {
		return err
	}
	var errs []error
	if err := survey.CheckOneCluster(nodes); err != nil {
		errs = append(errs, errors.New(term.Printable(err.Error())))
	}
	all := slices.Clone(nodes)
	if len(names) > 0 {
		nodes = slices.DeleteFunc(nodes, func(n *survey.Node) bool { return n.Name != names[0] })
		if len(nodes) == 0 {
			return fmt.Errorf("found no node named %s\nRun fencekv status to see the nodes.", names[0])
		}
	}
	var hint string
	states := make([]wire.Status, len(nodes))
	for i, n := range nodes {
		if n.Err != nil {
			errs = append(errs, fmt.Errorf("no response from %s: %s", term.Printable(n.String()), term.Printable(n.Err.Error())))
			continue
		}
		if err := json.Unmarshal(n.Body, &states[i]); err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		if split := n.Split(); split != "" {
			errs = append(errs, errors.New(term.Printable(n.String()+": "+split)))
		}
		hint = cmp.Or(hint, whyShort(n, states[i]), upgradeHint(&states[i]))
		if a.Flags.Output == cli.AsJSON {
			fmt.Fprintf(a.Stdout, "%s\n", bytes.TrimSpace(n.Body))
		}
	}
	if a.Flags.Output != cli.AsJSON {
		if err := a.ShowAs(nil, func() term.Sheet { return statusSheet(nodes, states) }); err != nil {
			return err
		}
		fmt.Fprint(a.Stderr, hint)
	}
	if slices.ContainsFunc(nodes, func(n *survey.Node) bool { return n.Err != nil }) && hasQuorum(cmd.Context(), all) {
		errs = append(errs, errors.New("the quorum works, and the cluster commits writes"))
	}
	if len(errs) > 0 {
		return cli.ExitWith(a, wire.ExitServer, fmt.Errorf("%w\nRun fencekv doctor to see what to do.", errors.Join(errs...)))
	}
	return nil
}

// hasQuorum asks a member that knows a leader whether the cluster commits writes.
func hasQuorum(ctx context.Context, nodes []*survey.Node) bool {
	i := slices.IndexFunc(nodes, func(n *survey.Node) bool { return n.Member != nil && n.Status != nil && n.Status.LeaderName != "" })
	return i >= 0 && nodes[i].Commits(ctx)
}

// reachMembers is like askMembers, but waits until some node answers, as other commands do.
func reachMembers(a *cli.App, cmd *cobra.Command) ([]*survey.Node, error) {
	nodes, err := askMembers(a, cmd, "")
	if err != nil || slices.ContainsFunc(nodes, func(n *survey.Node) bool { return n.Err == nil }) {
		return nodes, err
	}
	c, err := a.Caller()
	if err != nil {
		return nil, err
	}
	if _, err := c.Status(cmd.Context()); err != nil {
		return nil, err
	}
	return askMembers(a, cmd, "")
}

// isShort reports whether a node sent only a wire.ShortStatus.
func isShort(n wire.Status) bool { return n.ServerID == "" }

// whyShort returns a line that says why a node shows so little, or nothing if it shows all.
func whyShort(n *survey.Node, s wire.Status) string {
	switch {
	case !isShort(s):
		return ""
	case n.Withheld:
		return "To send your credential to all nodes, name them in --addr or use --cacert\n"
	case s.Revision == 0 && s.ClockMs == 0:
		return "A node that has just started shows the rest once there is a leader\n"
	}
	return "You need the right \"metrics\" to see the rest\n"
}

// statusSheet shows one node in detail, or several in a table.
func statusSheet(nodes []*survey.Node, states []wire.Status) term.Sheet {
	if len(nodes) == 1 && nodes[0].Err == nil {
		return nodeSheet(states[0])
	}
	s := term.Sheet{Head: []string{"name", "role", "leader", "term", "applied", "keys", "locks", "build"}}
	for i, n := range states {
		row := []string{nodes[i].String(), "up", "", "", "", "", "", ""}
		if nodes[i].Err != nil {
			row[1] = "no response"
		} else if !isShort(n) {
			row = []string{
				n.Name, n.Role, cmp.Or(n.LeaderName, "none"), term.Number(n.Term), term.Number(n.AppliedIndex),
				fmt.Sprint(n.Counts.Keys), fmt.Sprint(n.Counts.Locks), n.Build,
			}
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

func nodeSheet(n wire.Status) term.Sheet {
	if isShort(n) {
		return term.Sheet{Rows: [][]string{{"name", n.Name}, {"revision", fmt.Sprint(n.Revision)}, {"clock", term.Duration(n.ClockMs)}}}
	}
	return term.Sheet{Rows: [][]string{
		{"name", n.Name},
		{"role", n.Role},
		{"leader", strings.TrimSpace(n.LeaderName + " " + n.LeaderAddress)},
		{"last contact", term.Duration(n.LastContactMs)},
		{"cluster", n.ClusterID},
		{"server ID", n.ServerID},
		{"build", n.Build},
		{"level", fmt.Sprintf("%d, and the build knows %d", max(n.Level, 1), n.KnownLevel)},
		{"term", term.Number(n.Term)},
		{"applied", fmt.Sprintf("%d of %d committed", n.AppliedIndex, n.CommitIndex)},
		{"revision", fmt.Sprint(n.Revision)},
		{"newest token", fmt.Sprint(n.Token)},
		{"floor", fmt.Sprint(n.Floor)},
		{"epoch", epochText(n.Epoch, n.Token)},
		{"horizon", fmt.Sprint(n.Horizon)},
		{"clock", term.Duration(n.ClockMs)},
		{"keys", fmt.Sprintf("%d, and %d tombstones", n.Counts.Keys, n.Counts.Tombstones)},
		{"locks", fmt.Sprintf("%d held, %d waiters, %d fences", n.Counts.Locks, n.Counts.Waiters, n.Counts.Fences)},
		{"requests", fmt.Sprintf("%d of %d, kept for %s", n.Counts.Requests, max(n.RequestLimit, n.Settings.MaxRequests), term.Duration(n.RequestWindow))},
		{"history", fmt.Sprintf("%d earlier values a key", n.Settings.History)},
		{"max value", fmt.Sprintf("%d bytes", n.Settings.MaxValue)},
		{"encrypted to", n.EncryptedTo},
		{"backup", backupText(n.Backup)},
		{"size", fmt.Sprintf("%d of %d bytes", n.Counts.Bytes, n.Settings.MaxSize)},
	}}
}

func backupText(b *wire.Backup) string {
	if b == nil {
		return ""
	}
	text := "none yet"
	if b.LastAt != "" {
		text = fmt.Sprintf("%s, revision %d, %d bytes", b.LastAt, b.Revision, b.Bytes)
	}
	if b.Encrypted {
		text += ", encrypted"
	}
	if b.Failed != "" {
		text += fmt.Sprintf("; %d failed, the newest: %s", b.Failures, b.Failed)
	}
	return text
}
