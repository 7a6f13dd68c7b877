package admin

import (
	"context"
	"slices"
	"sync"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// endpointsAround returns the endpoints through which to remove a member. The leader cuts that member off as
// soon as it is removed, so a response that has to pass through it may be lost.
//
// If the member is at one of the endpoints, the result has those at which other nodes of its cluster respond.
// Without such nodes, it has all endpoints.
func endpointsAround(ctx context.Context, a *cli.App, clusterID, removed string) []string {
	all := a.Flags.Endpoints
	if len(all) < 2 {
		return all
	}
	cfg, err := cli.ClientConfig(a)
	if err != nil {
		return all // the removal itself reports this
	}
	ctx, cancel := context.WithTimeout(ctx, voterTimeout)
	defer cancel()
	names := make([]string, len(all)) // empty unless a node of this cluster responds
	var asking sync.WaitGroup
	for i, endpoint := range all {
		asking.Go(func() {
			if there, err := askCluster(ctx, cfg, endpoint); err == nil && there.ClusterID == clusterID {
				names[i] = there.Node
			}
		})
	}
	asking.Wait()
	var others []string
	for i, name := range names {
		if name != "" && name != removed {
			others = append(others, all[i])
		}
	}
	if len(others) == 0 || !slices.Contains(names, removed) {
		return all
	}
	return others
}

func askCluster(ctx context.Context, cfg client.Config, endpoint string) (*wire.Cluster, error) {
	cfg.Endpoints = []string{endpoint}
	c, err := client.New(cfg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Cluster(ctx)
}
