package plans

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
)

// ExceptionFlags let a plan do what a target of version 2 refuses. A target can't set them, because each is a
// decision about one run.
var ExceptionFlags = []string{ReplaceHotfixFlag, treefile.AcceptFlag}

// DefineExceptions defines ExceptionFlags.
func (f *Flags) DefineExceptions(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.replaceHotfixes, ReplaceHotfixFlag, nil, "let a target replace the hotfix of this `key`; repeat it for each key")
	cmd.Flags().StringArrayVar(&f.acceptedFiles, treefile.AcceptFlag, nil, "let this `file` of a target replace all its stored keys; repeat it for each file")
}

// CheckExceptions returns an error if one of ExceptionFlags can't mean anything for a plan that is made now.
func (f *Flags) CheckExceptions() error {
	check := func(flag string, values []string, noun, danger string) error {
		switch {
		case len(values) > 0 && f.TargetVersion < protectingVersion:
			return fmt.Errorf("--%s needs a target with fencekvTarget: 2\nOther plans only warn of %s, so leave it out", flag, danger)
		case slices.Contains(values, ""):
			return fmt.Errorf("--%s is empty\nName a %s, or leave it out", flag, noun)
		}
		return nil
	}
	return cmp.Or(
		check(ReplaceHotfixFlag, f.replaceHotfixes, "key", "a hotfix"),
		check(treefile.AcceptFlag, f.acceptedFiles, "file", "a file that looks broken"))
}
