package main

import (
	"testing"

	"github.com/spf13/cobra"
)

// If this fails, nobody has decided whether a production context asks before a command.
func TestEveryCommandHasAnImpact(t *testing.T) {
	walk(rootCommand(&app{}), func(cmd *cobra.Command) {
		if impactOf(cmd) == impactUnknown {
			t.Errorf("add %q to impacts", cmd.CommandPath())
		}
	})
}
