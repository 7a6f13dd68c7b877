package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// RefuseFlags returns an error if one of the flags was given, because it means nothing in this form
// of the command.
func RefuseFlags(cmd *cobra.Command, form string, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s does not go with %s\nLeave it out", name, form)
		}
	}
	return nil
}
