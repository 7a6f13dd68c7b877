package trees

import (
	"maps"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
)

// LeasedFlag is the flag --leased.
type LeasedFlag struct{ include bool }

// Define adds the flag to a command.
func (f *LeasedFlag) Define(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.include, "leased", false, "include a stored tree's keys that expire, with a TTL or a lease")
}

// Options returns the options for a history or diff that a node computes.
func (f *LeasedFlag) Options() []client.ReadOption {
	return []client.ReadOption{client.IncludeLeased(f.include)}
}

// Extend adds the keys that expire to the values of t, if they are wanted.
func (f *LeasedFlag) Extend(t *Tree) *Tree {
	if f.include {
		maps.Copy(t.Values, t.Leased)
	}
	return t
}
