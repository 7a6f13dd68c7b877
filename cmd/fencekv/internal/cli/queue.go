package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// QueueMessages keeps a blocked log from blocking cmd, if a service depends on its work.
func QueueMessages(a *App, cmd *cobra.Command) {
	if looksAfterService(cmd) {
		term.QueueOutlets(a.Stdout, a.Stderr)
		cmd.PostRunE = func(cmd *cobra.Command, _ []string) error { // runs only after a success
			if FlushMessages(cmd.Context(), a) {
				return nil
			}
			fmt.Fprintln(a.Stderr, "fencekv: apart from its output, the command has succeeded")
			return ExitStatus(wire.ExitUsage)
		}
	}
}

func looksAfterService(cmd *cobra.Command) bool {
	switch cmd.CommandPath() {
	case "fencekv exec", "fencekv render":
		return isOn(cmd, "watch")
	case "fencekv apply":
		return isOn(cmd, "rollout") && !isOn(cmd, "dry-run")
	case "fencekv register":
		return true
	}
	return false
}

// FlushMessages waits for the queued messages while their reader makes progress. It waits for results without a
// limit, unless SIGINT, SIGTERM or the end of ctx has come before. A new signal ends each wait. It returns false if a
// result is incomplete. Only the first call does anything.
func FlushMessages(ctx context.Context, a *App) bool {
	if a.isFlushed {
		return true
	}
	a.isFlushed = true
	before := proc.StopSignals()
	return term.FlushOutlets(a.Stdout, a.Stderr, before == 0 && ctx.Err() == nil, func() bool { return proc.StopSignals() > before })
}
