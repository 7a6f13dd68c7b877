package admin

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/doctor"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

const surveyDataUsage = "begin at the node with this data `directory`, over its admin socket"

func DoctorCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the cluster, and say what to do about each problem",
		Long: `Check the cluster, and say what to do about each problem. One address is enough
to find all members, even without a quorum. You need the right "metrics".

A check that could not be made does not pass. docs/operate/runbook.md explains
the checks, and the table of protections that follows them.

Exit codes: 0 all checks pass, 2 a check fails, 8 there are only warnings.`,
		Example:           "  fencekv doctor",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	data := cmd.Flags().String("data", "", surveyDataUsage)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		nodes, err := askMembers(a, cmd, *data)
		if err != nil {
			return err
		}
		done := a.Progress.Show("examining the cluster")
		report := doctor.Examine(cmd.Context(), nodes, a.Flags.Advise)
		done()
		if err := cmd.Context().Err(); err != nil {
			return err
		}
		if a.Flags.Output == cli.AsJSON {
			err = json.NewEncoder(a.Stdout).Encode(report)
		} else {
			_, err = fmt.Fprint(a.Stdout, report)
		}
		switch {
		case err != nil || report.Result == doctor.Pass:
			return err
		case report.Result == doctor.Warn:
			return cli.ExitStatus(wire.ExitWarning)
		}
		return cli.ExitStatus(wire.ExitServer)
	}
	return cmd
}

func DebugCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "debug [FILE]",
		Short: "Collect a bundle for a bug report, without values or credentials",
		Long: `Collect a bundle for a bug report: the doctor's report, and each member's
status, readiness and metrics. You need the right "metrics".

The bundle has no keys, values or credentials. It does have the names and
addresses of the nodes. FILE is fencekv-debug-TIME.tar.gz by default.`,
		Example: "  fencekv debug",
		Args:    cobra.MaximumNArgs(1),
	}
	data := cmd.Flags().String("data", "", surveyDataUsage)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		file := "fencekv-debug-" + time.Now().UTC().Format("20060102-150405") + ".tar.gz"
		if len(args) == 1 {
			file = args[0]
		}
		if err := durable.CheckReplaceable(file); err != nil { // before the work of collecting
			return fmt.Errorf("%w\nName a file for the bundle, or leave the argument out", err)
		}
		nodes, err := askMembers(a, cmd, *data)
		if err != nil {
			return err
		}
		done := a.Progress.Show("collecting the bundle")
		bundle, err := doctor.Collect(cmd.Context(), nodes)
		done()
		if err != nil {
			return err
		}
		bundle.Files["version.txt"] = fmt.Appendln(nil, "fencekv", a.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
		defer safefile.WatchReaders(a.ShowWarnings, file)()
		if err := durable.WriteFile(file, 0o600, func(f *os.File) error { return bundle.Pack(f) }); err != nil {
			return err
		}
		if err := showBundle(a, file, bundle.Missing); err != nil {
			return err
		}
		if !slices.ContainsFunc(nodes, func(n *survey.Node) bool { return n.Status != nil }) {
			fmt.Fprintln(a.Stderr, "fencekv: no node showed its status, so the bundle is nearly empty\nRun fencekv doctor to see why")
			return cli.ExitStatus(wire.ExitServer)
		}
		return nil
	}
	return cmd
}

func showBundle(a *cli.App, file string, missing []string) error {
	written := struct {
		File    string   `json:"file"`
		Missing []string `json:"missing,omitempty"`
	}{file, missing}
	return a.ShowAs(written, func() term.Sheet {
		s := term.Sheet{Rows: [][]string{{"file", file}}}
		for _, line := range missing {
			s.Rows = append(s.Rows, []string{"missing", line})
		}
		return s
	})
}

// askMembers asks every member for its status. It begins at --addr, and at the admin socket in data unless
// that is empty.
func askMembers(a *cli.App, cmd *cobra.Command, data string) ([]*survey.Node, error) {
	plain := *a
	plain.Flags.Curl = false // with it, the client would not know that it has --cacert
	c, err := plain.Caller()
	if err != nil {
		return nil, err
	}
	endpoints := a.Flags.Endpoints
	if data != "" && !cmd.Flag("addr").Changed && a.Env(cli.EnvAddr) == "" {
		endpoints = nil
	}
	return a.Survey(cli.Shown(cmd.Context(), wire.RouteStatus, ""), c, endpoints, data, a.Flags.Timeout/3)
}
