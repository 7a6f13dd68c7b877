package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/internal/calltrace"
)

// followLocks makes a command choose among several clusters as a lock does, if a mistake would go unnoticed
// or destroy something. Under fencekv lock, every command must reach the cluster that has the lock.
func followLocks(a *App, cmd *cobra.Command) {
	group, _, _ := strings.Cut(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" "), " ")
	if !a.Flags.Curl && (a.Env(EnvLock) != "" || group == "backup" || group == "restore" || group == "members") {
		cmd.SetContext(calltrace.WithCensus(cmd.Context()))
	}
}
