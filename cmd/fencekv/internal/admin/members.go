package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func MembersCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "members", Short: "List, add and remove nodes", Args: cobra.NoArgs}
	list := &cobra.Command{
		Use:               "ls",
		Short:             "List the members",
		Example:           "  fencekv members ls",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Ask(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) (*wire.Cluster, error) { return c.Cluster(ctx) }, membersSheet)
		},
	}
	join := &cobra.Command{
		Use:   "join URL",
		Short: "Add the node at URL to the cluster",
		Long: `Add the node at URL to the cluster. It must be running and belong to no cluster
yet. Unless it is a replica, it gets a vote once it has caught up. A node
started with serve --join does this itself.

The node trusts only the cluster at its --join or --peers, so it becomes ready
only when it reaches a member there.`,
		Example:           "  fencekv members join https://10.0.0.4:8700",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return join(a, cmd, args[0])
		},
	}
	remove := &cobra.Command{
		Use:               "remove NAME",
		Short:             "Remove a node from the cluster, which stops its process",
		Example:           "  fencekv members remove n3",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return removeMember(cmd.Context(), a, args[0])
		},
	}
	promote := &cobra.Command{
		Use:               "promote NAME",
		Short:             "Give a replica a vote",
		Example:           "  fencekv members promote r1",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			promote := func(ctx context.Context, c *cli.Caller) (*wire.Cluster, error) { return c.PromoteMember(ctx, args[0]) }
			return cli.Ask(cmd.Context(), a, promote, membersSheet)
		},
	}
	transfer := &cobra.Command{
		Use:               "transfer [NAME]",
		Short:             "Make another node the leader",
		Example:           "  fencekv members transfer n2",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return transferLeadership(cmd.Context(), a, append(args, "")[0])
		},
	}
	cmd.AddCommand(list, join, promote, remove, transfer)
	return cmd
}

// join asks the node at address for its identity, and asks the cluster to add it.
func join(a *cli.App, cmd *cobra.Command, address string) error {
	nodes, err := cli.ParseEndpoints(address, a.Flags.Tls)
	if err != nil {
		return err
	}
	if len(nodes) != 1 {
		return fmt.Errorf("%q must be one URL", address)
	}
	stranger := *a // the node is not a member yet, so it must not get the credential
	stranger.Flags.AuthTokenFile, stranger.Environ = "", cli.WithoutCredential(a.Environ)
	c, err := stranger.Caller()
	if err != nil {
		return err
	}
	hello, err := cli.Call(cmd.Context(), c, func(ctx context.Context) (*cluster.Hello, error) { return c.Hello(ctx, nodes[0]) })
	if err != nil {
		return fmt.Errorf("ask the new node for its identity: %w", err)
	}
	if !hello.Fresh {
		return fmt.Errorf("%s at %s already belongs to a cluster", hello.Name, nodes[0])
	}
	return cli.Ask(cmd.Context(), a, func(ctx context.Context, c *cli.Caller) (*wire.Cluster, error) {
		joined, err := c.Join(ctx, hello)
		if err != nil || a.Flags.Output == cli.AsJSON {
			return joined, err
		}
		// The response has only server IDs. The node is added even if the list can't be read.
		if now, err := c.Cluster(ctx); err == nil {
			return now, nil
		}
		return joined, nil
	}, membersSheet)
}

func membersSheet(c *wire.Cluster) term.Sheet {
	s := term.Sheet{
		Head:     []string{"name", "role", "http", "raft", "build", "server ID"},
		Optional: []string{"server ID", "build"},
	}
	for _, m := range c.Members {
		s.Rows = append(s.Rows, []string{m.Name, role(m), m.HTTPAddress, m.RaftAddress, m.Build, m.ServerID})
	}
	return s
}

func removeMember(ctx context.Context, a *cli.App, name string) error {
	before, err := confirmRemoval(ctx, a, name)
	if err != nil {
		return err
	}
	if before.Leader == name && name != "" {
		// A leader that removes itself leaves the outcome of forwarded writes unknown. If it can't hand
		// over, the removal says what is wrong, or works all the same.
		_, _, _ = awaitTransfer(ctx, a, "")
	}
	a.Flags.Endpoints = endpointsAround(ctx, a, before.ClusterID, name)
	remove := func(ctx context.Context, c *cli.Caller) (*wire.Cluster, error) { return c.RemoveMember(ctx, name) }
	return cli.Ask(ctx, a, remove, membersSheet)
}

// confirmRemoval says what is left of the cluster without a member, and asks. It returns the cluster as
// it is now, which is empty if the caller may not see it.
func confirmRemoval(ctx context.Context, a *cli.App, name string) (*wire.Cluster, error) {
	c, err := a.Caller()
	if err != nil {
		return nil, err
	}
	now, err := cli.Call(ctx, c, c.Cluster)
	if client.CodeOf(err) == wire.CodeForbidden {
		now = new(wire.Cluster)
	} else if err != nil {
		return nil, err
	}
	effect := fmt.Sprintf("This removes %s for good and stops its process.", name)
	if i := slices.IndexFunc(now.Members, func(m wire.Member) bool { return m.Name == name }); i >= 0 {
		effect += term.Mark(now.Members[i].Leader, " It is the leader.")
		left := len(slices.DeleteFunc(slices.Clone(now.Members), func(m wire.Member) bool { return m.Name == name || !m.Voter }))
		effect += fmt.Sprintf("\nVoters left: %d, and writes need %d.", left, left/2+1) + term.Mark(left < 3, " Any failure then stops all writes.")
		effect += silentVotersWarning(ctx, a, c, name)
	} else if err == nil && !a.Flags.Yes {
		return nil, cli.ExitWith(a, wire.ExitNotFound, fmt.Errorf("no member is named %s\nRun fencekv members ls to see the names.", name))
	}
	return now, cli.Confirm(ctx, a, effect, "Remove "+name+"?")
}

// awaitTransfer asks the leader to step down, and waits for the next one.
func awaitTransfer(ctx context.Context, a *cli.App, to string) (now *wire.Cluster, old string, err error) {
	c, err := a.Caller()
	if err != nil {
		return nil, "", err
	}
	defer a.Progress.Show("waiting for the new leader")()
	now, err = cli.Call(ctx, c, func(ctx context.Context) (*wire.Cluster, error) { return c.TransferLeadership(ctx, to) })
	if err != nil {
		return nil, "", err
	}
	old = now.Node // only the leader answers a transfer
	deadline := time.After(a.Flags.Timeout)
	for now.Leader == "" || now.Leader == old && to != old {
		select {
		case <-deadline:
			return nil, "", cli.ExitWith(a, wire.ExitServer, errors.New("no other node has become the leader\nRun fencekv status to see who leads."))
		case <-time.After(50 * time.Millisecond):
		}
		if now, err = cli.Call(ctx, c, c.Cluster); err != nil {
			return nil, "", fmt.Errorf("%s has stepped down, but the new leader is unknown: %w", old, err)
		}
	}
	return now, old, nil
}

// transferLeadership makes another node the leader, and prints it.
func transferLeadership(ctx context.Context, a *cli.App, to string) error {
	now, old, err := awaitTransfer(ctx, a, to)
	if err != nil {
		return err
	}
	if to != "" && now.Leader != to {
		return cli.ExitWith(a, wire.ExitServer, fmt.Errorf("%s won the election instead of %s\nRun the command again.", now.Leader, to))
	}
	return a.ShowAs(now, func() term.Sheet {
		return term.Sheet{Rows: [][]string{{"leader", now.Leader}, {"before", old}, {"term", term.Number(now.Term)}}}
	})
}

func role(m wire.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	case m.Replica:
		return "replica"
	}
	return "non-voter"
}
