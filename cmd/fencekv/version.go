package main

import (
	"cmp"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/version"
)

// make release sets these with the linker.
var releaseVersion, releaseCommit, releaseDate string

func versionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "version",
		Short:             "Print the version, commit and date of this binary",
		Example:           "  fencekv version",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			commit, date := buildCommit()
			v := struct {
				Version string `json:"version"`
				Commit  string `json:"commit"`
				Date    string `json:"date"` // of the commit, so that builds are reproducible
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
			}{
				buildVersion(), commit, date,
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

// buildVersion returns the number of the source, unless make release was given another version.
func buildVersion() string { return cmp.Or(releaseVersion, version.Number) }

// buildCommit returns the commit of this binary and its date. Each is "unknown" if nothing recorded it.
func buildCommit() (commit, date string) {
	if info, ok := debug.ReadBuildInfo(); ok {
		commit, date = recordedCommit(info)
	}
	return cmp.Or(releaseCommit, commit, "unknown"), cmp.Or(releaseDate, date, "unknown")
}

// pseudoVersion matches the time and the commit at the end of a version that has no tag.
var pseudoVersion = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{12})$`)

// recordedCommit returns what the go command knew about the commit. A build in a checkout has it in
// its settings. go install PATH@COMMIT has no checkout, and names the commit only in the version.
// The commit ends in +dirty if there were local changes.
func recordedCommit(info *debug.BuildInfo) (commit, date string) {
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); match != nil {
		if at, err := time.Parse("20060102150405", match[1]); err == nil {
			commit, date = match[2], at.Format(time.RFC3339)
		}
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value
		case "vcs.time":
			date = s.Value
		}
	}
	if slices.Contains(info.Settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"}) {
		commit += "+dirty"
	}
	return commit, date
}
