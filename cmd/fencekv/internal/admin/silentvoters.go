package admin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

const voterTimeout = 2 * time.Second // for a voter to respond

// silentVotersWarning names the voters that would stay and don't respond. It is empty if there are none. It is only a
// warning, because this machine may reach the cluster through a proxy alone.
func silentVotersWarning(ctx context.Context, a *cli.App, c *cli.Caller, removed string) string {
	nodes, _ := a.Survey(ctx, c, a.Flags.Endpoints, "", voterTimeout) // the removal itself reports such an error
	var silent []string
	for _, n := range nodes {
		if n.Err != nil && n.Member != nil && n.Member.Voter && n.Name != removed {
			silent = append(silent, n.Name)
		}
	}
	if len(silent) == 0 {
		return ""
	}
	return fmt.Sprintf("\nVoters that don't respond to this machine: %s.\nIf they are down, start them first. "+
		"A voter that misses a replacement forms no majority with the new node.", strings.Join(silent, ", "))
}
