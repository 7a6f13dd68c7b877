package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// notOnWindows lists the commands that run a node or change its data. They need syncs of directories
// and signals. Package proc refuses those that run other programs.
var notOnWindows = []string{"fencekv serve", "fencekv dev", "fencekv demo", "fencekv recover", "fencekv migrate"}

// checkSystem refuses a command that doesn't work on this value of GOOS.
func checkSystem(cmd *cobra.Command, system string) error {
	if system == "windows" && slices.Contains(notOnWindows, cmd.CommandPath()) {
		return fmt.Errorf("%s does not work on Windows\nUse the Linux binary, in WSL or in a container.", cmd.Name())
	}
	return nil
}
