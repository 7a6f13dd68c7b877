package cli

import (
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/internal/compat"
)

// applyCompat checks the switch, and gives flags the defaults of the release that it names.
func applyCompat(a *App, cmd *cobra.Command) error {
	if err := compat.Check(a.Env(compat.Variable)); err != nil {
		return err
	}
	for _, c := range compat.Cases() {
		for _, d := range c.Defaults {
			if !c.On() || cmd.CommandPath() != "fencekv "+d.Command || cmd.Flag(d.Flag).Changed {
				continue
			}
			if err := cmd.Flag(d.Flag).Value.Set(d.Value); err != nil {
				return err
			}
		}
	}
	return nil
}
