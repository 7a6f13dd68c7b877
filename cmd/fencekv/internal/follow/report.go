package follow

import (
	"cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// NewReporter returns the reporter of a consumer that runs a program, such as nginx.
func (f *ConsumerFlags) NewReporter(a *cli.App, c *cli.Caller, program string) *client.Reporter {
	return c.NewReporter(client.ReporterOptions{
		Prefixes: f.Prefix, Name: cmp.Or(f.name, program+" "+cli.DefaultHolder(a)),
		OnError: func(err error) {
			cli.Notef(a, "fencekv: rollouts don't see this instance, because it can't report under %s%s: %v\n", wire.RolloutPrefix, f.Prefix.Top(), err)
		},
	})
}
