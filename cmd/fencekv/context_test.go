package main

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// If this fails, nobody has decided whether a production context asks before a command.
func TestEveryCommandHasAnImpact(t *testing.T) {
	cli.Walk(rootCommand(&cli.App{}), func(cmd *cobra.Command) {
		if cli.ImpactOf(cmd) == cli.ImpactUnknown {
			t.Errorf("add %q to impacts", cmd.CommandPath())
		}
	})
}
