package help

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// sharedFlags are the flags that several commands define alike, by name.
type sharedFlags map[string]flagHelp

// sharedFlagsOf finds the shared flags below root. If a name has several meanings, only the most
// common one is shared, so that the name alone leads a reader to the right row.
func sharedFlagsOf(root *cobra.Command) sharedFlags {
	shared, uses := sharedFlags{}, map[flagHelp]int{}
	cli.Walk(root, func(cmd *cobra.Command) {
		if hasSettingsPage(cmd) {
			return
		}
		for _, f := range flagsOf(cmd) {
			uses[f]++
			if uses[f] > max(1, uses[shared[f.name]]) {
				shared[f.name] = f
			}
		}
	})
	return shared
}

// sorted returns the flags in the order of their names.
func (s sharedFlags) sorted() (flags []flagHelp) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		flags = append(flags, s[name])
	}
	return flags
}
