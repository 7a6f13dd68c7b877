package trees

import (
	"maps"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/compat"
)

// LeasedFlag is the flag --leased. If it is not given, FENCEKV_COMPAT decides.
type LeasedFlag struct {
	flag    *pflag.Flag
	include bool
}

// Define adds the flag to a command.
func (f *LeasedFlag) Define(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.include, "leased", false, "include a stored tree's keys that expire, with a TTL or a lease")
	f.flag = cmd.Flag("leased")
}

// Options returns the options for a history or diff that a node computes.
func (f *LeasedFlag) Options() []client.ReadOption {
	if !f.flag.Changed {
		return nil
	}
	return []client.ReadOption{client.IncludeLeased(f.include)}
}

// Extend adds the keys that expire to the values of t, if they are wanted.
func (f *LeasedFlag) Extend(t *Tree) *Tree {
	if f.include || !f.flag.Changed && compat.LeasedHistory.On() {
		maps.Copy(t.Values, t.Leased)
	}
	return t
}
