package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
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
			return callMembers(a, cmd, client.Call{Method: http.MethodGet, Path: wire.RouteCluster})
		},
	}
	join := &cobra.Command{
		Use:   "join URL",
		Short: "Add the node at URL to the cluster",
		Long: `Add the node at URL to the cluster. It must be running and belong to no cluster
yet. Unless it is a replica, it gets a vote once it has caught up. A node
started with serve --join does this itself.`,
		Example:           "  fencekv members join https://10.0.0.4:8700",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return join(a, cmd, args[0])
		},
	}
	remove := &cobra.Command{
		Use:               "remove NAME",
		Short:             "Remove a node from the cluster, which ends its process",
		Example:           "  fencekv members remove n3",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := confirmRemoval(cmd.Context(), a, args[0]); err != nil {
				return err
			}
			return callMembers(a, cmd, client.Call{Method: http.MethodDelete, Path: wire.RouteMembers + "/" + url.PathEscape(args[0]), AtMostOnce: true})
		},
	}
	promote := &cobra.Command{
		Use:               "promote NAME",
		Short:             "Give a replica a vote",
		Example:           "  fencekv members promote r1",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			body, err := json.Marshal(wire.Promote{Name: args[0]})
			if err != nil {
				return fmt.Errorf("encode request: %w", err)
			}
			h := http.Header{"Content-Type": {wire.TypeJSON}}
			return callMembers(a, cmd, client.Call{Method: http.MethodPost, Path: wire.RoutePromote, Header: h, Body: body, AtMostOnce: true})
		},
	}
	transfer := &cobra.Command{
		Use:               "transfer [NAME]",
		Short:             "Make another node the leader",
		Example:           "  fencekv members transfer n2",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteMembers(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var t wire.Transfer
			if len(args) == 1 {
				t.To = args[0]
			}
			return transferLeadership(cmd.Context(), a, t)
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
	answered, err := c.Send(cmd.Context(), client.Call{Method: http.MethodGet, Path: wire.RoutePeer, Endpoint: nodes[0]})
	if err != nil {
		return fmt.Errorf("ask the new node for its identity: %w", err)
	}
	var hello cluster.Hello
	if err := json.Unmarshal(answered.Body, &hello); err != nil {
		return fmt.Errorf("read the identity of the new node: %w", err)
	}
	if !hello.Fresh {
		return fmt.Errorf("%s at %s already belongs to a cluster", hello.Name, nodes[0])
	}
	data, err := json.Marshal(cluster.Joiner{Name: hello.Name, ServerID: hello.ServerID, RaftAddress: hello.RaftAddress, Replica: hello.Replica})
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	h := http.Header{"Content-Type": {wire.TypeJSON}, cluster.HeaderKnownLevel: {fmt.Sprint(hello.Level())}}
	return callMembers(a, cmd, client.Call{Method: http.MethodPost, Path: wire.RouteMembers, Header: h, Body: data, AtMostOnce: true})
}

func callMembers(a *cli.App, cmd *cobra.Command, op client.Call) error {
	if op.Method != http.MethodGet {
		op.Wait = 10 * time.Second // the leader first asks other members whether they answer
	}
	var c wire.Cluster
	return a.Ask(cmd, op, &c, func() term.Sheet {
		s := term.Sheet{
			Head:     []string{"name", "role", "http", "raft", "build", "server ID"},
			Optional: []string{"server ID", "build"},
		}
		for _, m := range c.Members {
			s.Rows = append(s.Rows, []string{m.Name, role(m), m.HTTPAddress, m.RaftAddress, m.Build, m.ServerID})
		}
		return s
	})
}

// confirmRemoval says what is left of the cluster without a member, and asks.
func confirmRemoval(ctx context.Context, a *cli.App, name string) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	now, err := cli.Fetch[wire.Cluster](ctx, c, wire.RouteCluster, nil)
	if err != nil && client.CodeOf(err) != wire.CodeForbidden {
		return err
	}
	effect := fmt.Sprintf("This removes %s for good and ends its process.", name)
	if i := slices.IndexFunc(now.Members, func(m wire.Member) bool { return m.Name == name }); i >= 0 {
		effect += term.Mark(now.Members[i].Leader, " It is the leader.")
		left := len(slices.DeleteFunc(now.Members, func(m wire.Member) bool { return m.Name == name || !m.Voter }))
		effect += fmt.Sprintf("\nVoters left: %d, and writes need %d.", left, left/2+1) + term.Mark(left < 3, " Any failure then stops all writes.")
	} else if err == nil && !a.Flags.Yes {
		return cli.ExitWith(a, wire.ExitNotFound, fmt.Errorf("no member is named %s\nRun fencekv members ls to see the names.", name))
	}
	return cli.Confirm(ctx, a, effect, "Remove "+name+"?")
}

// transferLeadership asks the leader to step down, waits for the next one, and prints it.
func transferLeadership(ctx context.Context, a *cli.App, t wire.Transfer) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	defer a.Progress.Show("waiting for the new leader")()
	body, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	now, err := cli.AnswerTo[wire.Cluster](ctx, c, client.Call{
		Method: http.MethodPost, Path: wire.RouteTransfer, Header: http.Header{"Content-Type": {wire.TypeJSON}},
		Body: body, AtMostOnce: true, Wait: 10 * time.Second,
	})
	if err != nil {
		return err
	}
	old := now.Node // only the leader answers a transfer
	deadline := time.After(a.Flags.Timeout)
	for now.Leader == "" || now.Leader == old && t.To != old {
		select {
		case <-deadline:
			return cli.ExitWith(a, wire.ExitServer, errors.New("no other node has become the leader\nRun fencekv status to see who leads."))
		case <-time.After(50 * time.Millisecond):
		}
		if now, err = cli.Fetch[wire.Cluster](ctx, c, wire.RouteCluster, nil); err != nil {
			return fmt.Errorf("%s has stepped down, but the new leader is unknown: %w", old, err)
		}
	}
	if t.To != "" && now.Leader != t.To {
		return cli.ExitWith(a, wire.ExitServer, fmt.Errorf("%s won the election instead of %s\nRun the command again.", now.Leader, t.To))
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
