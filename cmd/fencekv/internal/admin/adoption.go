package admin

import (
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/state/storeid"
)

// adviseAdoption names the commands that move protected databases from an earlier cluster to this one.
func adviseAdoption(a *cli.App, when, earlierCluster string) {
	cli.Notef(a, "If fencekv protects tables in PostgreSQL or MySQL, they refuse this cluster's fencing tokens until it adopts their locks.\n%s, run this for each database:\n", when)
	for _, engine := range []string{"postgres", "mysql"} {
		cli.Notef(a, "  %s\n", a.Flags.Suggest(engine+" adopt --all --from "+storeid.Of(earlierCluster)+" --url URL"))
	}
}
