// Command fencekv is the server and the command line of fencekv. It can also run a local cluster to
// try things out.
package main

import (
	"context"
	"os"
	_ "time/tzdata" // for the periods of jobs on systems without time zones, such as our image

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

func main() {
	proc.Main(func(ctx context.Context) int {
		postponeCollection()
		return run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr, os.Environ())
	})
}
