package main

import (
	"cmp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// make release sets these with the linker. Other builds use what the go command has recorded.
var releaseVersion, releaseCommit, releaseDate string

func versionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "version",
		Short:             "Print the version, commit and date of this binary",
		Example:           "  fencekv version",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			v := struct {
				Version string `json:"version"`
				Commit  string `json:"commit"`
				Date    string `json:"date"` // of the commit, so that builds are reproducible
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
			}{
				buildVersion(), cmp.Or(releaseCommit, buildSetting("vcs.revision")), cmp.Or(releaseDate, buildSetting("vcs.time")),
				runtime.Version(), runtime.GOOS, runtime.GOARCH,
			}
			return a.ShowAs(v, func() term.Sheet {
				return term.Sheet{Rows: [][]string{
					{"fencekv", v.Version}, {"commit", v.Commit}, {"date", v.Date}, {"go", v.Go}, {"platform", v.OS + "/" + v.Arch},
				}}
			})
		},
	}
}

// buildVersion returns the version of this binary. It is a release or the pseudo-version of a commit,
// with +dirty if there were local changes. Without a recorded version it is (devel).
func buildVersion() string {
	recorded := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		recorded = info.Main.Version
	}
	return cmp.Or(releaseVersion, recorded, "(devel)")
}

// buildSetting returns a fact that the go command has recorded in the binary, or "unknown".
func buildSetting(key string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == key {
				return s.Value
			}
		}
	}
	return "unknown"
}
