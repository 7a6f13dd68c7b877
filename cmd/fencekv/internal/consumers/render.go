package consumers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"text/template"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/templates"
)

// renderConfig has the flags of `fencekv render`.
type renderConfig struct {
	follow.ConsumerFlags
	pairs []string // TEMPLATE:FILE
	files []renderedFile
	check string
	exec  string
	mode  safefile.Mode

	keepNewline bool
	limits      templates.Limits

	checkTimeout, execTimeout time.Duration // 0 for no limit
}

// renderedFile is a template and the path of its output.
type renderedFile struct {
	template *template.Template
	out      string
}

// toStdout is the path of an output that is printed.
const toStdout = "-"

func RenderCommand(a *cli.App) *cobra.Command {
	cfg := renderConfig{limits: templates.UsualLimits()}
	cmd := &cobra.Command{
		Use:   "render --prefix PREFIX/ TEMPLATE:FILE... [--watch]",
		Short: "Make files of templates with the keys under a prefix",
		Long: `Make files of Go templates (text/template) with the keys under a prefix, all of
one revision. The FILE - is standard output. In a template:

  {{key "db/host"}}                  the value of PREFIX/db/host; it must exist
  {{keyOrDefault "db/port" "5432"}}  the value, or a default
  {{keyJSON "timeout"}}              the value as JSON, such as 30 or null
  {{range tree "servers"}}…{{end}}   .Key and .Value under PREFIX/servers/
  {{(key "limits" | parseJSON).rps}} a field of a value that is JSON
  {{document "db" | toYAML}}         keys with their types as YAML; or toJSON
  {{env "REGION" | quote}}           a variable, in quotes; or shellQuote

The manual's page docs/configure/templates.md lists all functions.

With --watch, render follows each change. --check tests the new file, and --exec
reloads your program, at one instance after another.
` + help.Details + `
A file that exists is replaced in one step and keeps its owner, group, mode and
ACL. If this user can't give it those, render warns. It is left alone if it
would not change.

--check is run by sh before any file is replaced, with the path of each new
content in $1, and prevents it by failing. --exec is run by sh afterwards. If
it fails or is interrupted, it runs again the next time. Until it has succeeded,
there is a hidden file .FILE.reload beside FILE. Neither command sees the
credential in ` + cli.EnvAuthToken + `.

With --watch this happens again for every change that has settled. What fails
then is reported and tried again, as often as the MAX of --wait says. SIGHUP
makes it read the templates again.

See docs/configure/exec-render.md for health checks, turns and --cache.`,
		Example: "  fencekv render --prefix app/web/ nginx.tmpl:nginx.conf --watch",
		Args:    cobra.MinimumNArgs(1),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cfg.complete(cmd.Context(), a, args); err != nil {
				return err
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			cfg.warnOfFlaws(a)
			r := &renderer{app: a, cfg: &cfg, secrets: masking.New(c.Client, cfg.Prefix...)}
			if cfg.Watch {
				return r.watch(cmd.Context(), c)
			}
			return r.once(cmd.Context(), c)
		},
	}
	cfg.Define(cmd)
	cfg.mode.Define(cmd)
	cmd.Flags().BoolVar(&cfg.keepNewline, "keep-newline", false, "keep the line ends and the byte order mark of the templates")
	cmd.Flags().StringVar(&cfg.check, "check", "", "`command` that checks the new file $1, and fails if it must not be used")
	cli.WarnsIfEmpty(cmd.Flags(), "check", "no command checks the new file")
	cmd.Flags().StringVar(&cfg.exec, "exec", "", "`command` to run after a file was replaced")
	cmd.Flags().DurationVar(&cfg.checkTimeout, "check-timeout", time.Minute, "stop --check after this time; 0 for no limit")
	cmd.Flags().DurationVar(&cfg.execTimeout, "exec-timeout", 5*time.Minute, "stop --exec after this time; 0 for no limit")
	cmd.Flags().DurationVar(&cfg.limits.Timeout, "template-timeout", cfg.limits.Timeout, "give a template up after this time; 0 for no limit")
	return cmd
}

func (c *renderConfig) complete(ctx context.Context, a *cli.App, args []string) error {
	if err := c.ConsumerFlags.Complete(); err != nil {
		return err
	}
	if c.checkTimeout < 0 || c.execTimeout < 0 {
		return errors.New("--check-timeout and --exec-timeout must not be negative")
	}
	if c.limits.Timeout < 0 {
		return errors.New("--template-timeout must not be negative")
	}
	if err := proc.Supported(); err != nil && c.check+c.exec != "" {
		return err
	}
	c.pairs = args
	return c.readTemplates(ctx, a)
}

var errCheckIsURL = errors.New("render needs a command that tests the file $1. A URL goes with --health")

// usesArgument matches a script that may use $1. A file that it sources gets the argument, too.
var usesArgument = regexp.MustCompile(`\$\{?[1@*]|(^|[\s;&|(])(\.|source|for)\s`)

// warnOfFlaws refuses nothing, because the scripts don't run while the files are up to date.
func (c *renderConfig) warnOfFlaws(a *cli.App) {
	if c.exec != "" {
		if flaw := a.Host.CheckScript(c.exec); flaw != nil {
			cli.Notef(a, "fencekv: warning: --exec can never succeed: %v\n", flaw)
		}
	}
	if strings.TrimSpace(c.check) == "" {
		return
	}
	check := follow.Check(c.check)
	flaw := errCheckIsURL
	if !check.IsURL() {
		flaw = a.Host.CheckScript(c.check)
	}
	if flaw != nil {
		cli.Notef(a, "fencekv: warning: --check can never succeed, so no file will change: %v\n", flaw)
		return
	}
	if !usesArgument.MatchString(c.check) {
		cli.Notef(a, "fencekv: warning: --check doesn't use $1, so it never sees the new file\n")
	}
	check.WarnIfItCannotFail(a, "--check")
}

// readTemplates sets c.files. After an error they stay as they were.
func (c *renderConfig) readTemplates(ctx context.Context, a *cli.App) error {
	var files []renderedFile
	for i, arg := range c.pairs {
		path, out := splitPair(arg, runtime.GOOS)
		if path == "" || out == "" {
			return fmt.Errorf("%q must be TEMPLATE:FILE", arg)
		}
		if info, err := os.Stat(path); (path == "-" || err == nil && !info.Mode().IsRegular()) && c.files != nil {
			files = append(files, c.files[i]) // a pipe can be read only once
			continue
		}
		if out == toStdout && (c.check != "" || c.exec != "") {
			return errors.New("--check and --exec need files, but the output - is none\nName a file, or leave the flag out")
		}
		t, err := templates.Load(ctx, a, path, c.keepNewline, c.limits)
		if err != nil {
			return err
		}
		files = append(files, renderedFile{t, out})
	}
	c.files = files
	return nil
}

// windowsPath matches a path whose only colon is that of a drive, as in C:\a or \\?\C:\a.
const windowsPath = `(?:(?:\\\\[?.]\\)?[A-Za-z]:)??[^:]+`

// splitPair splits TEMPLATE:FILE for a value of GOOS. A part that is missing comes back empty.
func splitPair(arg, system string) (path, out string) {
	if system != "windows" {
		path, out, _ = strings.Cut(arg, ":")
		return path, out
	}
	parts := regexp.MustCompile("^(" + windowsPath + "):(" + windowsPath + ")$").FindStringSubmatch(arg)
	if parts == nil || len(parts[1]) == 1 && parts[2][0] == '\\' { // C:\a is one path
		return "", ""
	}
	return parts[1], parts[2]
}
