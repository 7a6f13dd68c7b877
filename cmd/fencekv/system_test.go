package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// If this fails, Windows runs a node that a power cut can damage, or refuses a command of a client.
func TestCommandsOnWindows(t *testing.T) {
	var refused []string
	cli.Walk(rootCommand(&cli.App{}), func(cmd *cobra.Command) {
		if err := checkSystem(cmd, "linux"); err != nil {
			t.Error(err)
		}
		if checkSystem(cmd, "windows") != nil && !cmd.Hidden {
			refused = append(refused, cmd.Name())
		}
	})
	if diff := cmp.Diff("demo dev migrate recover serve", strings.Join(refused, " ")); diff != "" {
		t.Errorf("refused commands (-want +got):\n%s", diff)
	}
}
