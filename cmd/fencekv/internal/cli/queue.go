package cli

import (
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// QueueMessages keeps a blocked log from blocking cmd, if a service depends on its work. Call it again after
// something has changed the flags, as a target does.
func QueueMessages(a *App, cmd *cobra.Command) {
	if looksAfterService(cmd) {
		term.QueueOutlets(a.Stdout, a.Stderr)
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

// FlushMessages waits for the queued messages while their reader makes progress. A new SIGINT or SIGTERM ends
// that wait.
func FlushMessages(a *App) {
	before := proc.StopSignals()
	term.FlushOutlets(a.Stdout, a.Stderr, func() bool { return proc.StopSignals() > before })
}
