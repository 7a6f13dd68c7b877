package plans

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
)

// ExceptionFlags let a plan do what apply otherwise refuses. A target can't set them, because each is a
// decision about one run.
var ExceptionFlags = []string{ReplaceHotfixFlag, treefile.AcceptFlag}

// DefineExceptions defines ExceptionFlags.
func (f *Flags) DefineExceptions(cmd *cobra.Command) {
	f.DefineReplaceHotfix(cmd)
	cmd.Flags().StringArrayVar(&f.acceptedFiles, treefile.AcceptFlag, nil, "let this `file` replace all its stored keys; repeat it for each file")
}

// DefineReplaceHotfix defines ReplaceHotfixFlag.
func (f *Flags) DefineReplaceHotfix(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.replaceHotfixes, ReplaceHotfixFlag, nil, "let the plan replace the hotfix of this `key`; repeat it for each key")
}

// CheckExceptions returns an error if one of ExceptionFlags names nothing.
func (f *Flags) CheckExceptions() error {
	check := func(flag string, values []string, noun string) error {
		if slices.Contains(values, "") {
			return fmt.Errorf("--%s is empty\nName a %s, or leave it out", flag, noun)
		}
		return nil
	}
	return cmp.Or(check(ReplaceHotfixFlag, f.replaceHotfixes, "key"), check(treefile.AcceptFlag, f.acceptedFiles, "file"))
}
