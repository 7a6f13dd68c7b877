package rollout

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// renderConfig has the flags of `fencekv render`.
type renderConfig struct {
	trees.ConsumerFlags
	pairs []string // TEMPLATE:FILE
	files []renderedFile
	check string
	exec  string
	mode  safefile.Mode

	checkTimeout, execTimeout time.Duration // 0 for no limit
}

// renderedFile is a template and the path of its output.
type renderedFile struct {
	template *template.Template
	out      string
}

func RenderCommand(a *cli.App) *cobra.Command {
	var cfg renderConfig
	cmd := &cobra.Command{
		Use:   "render --prefix PREFIX/ TEMPLATE:FILE... [--watch]",
		Short: "Make files of templates with the keys under a prefix",
		Long: `Make files of Go templates (text/template) with the keys under a prefix, all of
one revision. In them:

  {{key "db/host"}}               the value of PREFIX/db/host, which must exist
  {{keyOr "db/port" "5432"}}      the value, or another
  {{range ls "servers"}}…{{end}}  .Key and .Value under PREFIX/servers/
  {{with json (key "limits")}}{{.rps}}{{end}}  a value that is JSON

Only the owner can read a new file, unless --mode says otherwise. A file that
exists is replaced in one step and keeps its owner, group and mode. It is left
alone if it would not change.

--check is run by sh before any file is replaced, with the path of each new
content in $1, and prevents it by failing. --exec is run by sh afterwards. If
it fails or is interrupted, it runs again the next time. Until it has succeeded,
there is a hidden file .FILE.reload beside FILE. Neither command sees the
credential in ` + cli.EnvAuthToken + `.

With --watch this happens again for every change that has settled. What fails
then is reported and tried again, as often as the MAX of --wait says. SIGHUP
makes it read the templates again.

With --watch and --exec, replicas with the same prefix replace their files one
after another. If --exec fails at one, the others wait until it succeeds there.`,
		Example: "  fencekv render --prefix app/web/ nginx.tmpl:nginx.conf --watch",
		Args:    cobra.MinimumNArgs(1),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cfg.complete(args); err != nil {
				return err
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			proc.ReapOrphans()
			r := &renderer{app: a, cfg: &cfg}
			if cfg.Watch {
				return r.watch(cmd.Context(), c)
			}
			return r.once(cmd.Context(), c)
		},
	}
	cfg.Define(cmd)
	cfg.mode.Define(cmd)
	cmd.Flags().StringVar(&cfg.check, "check", "", "`command` that checks the new file $1, and fails if it must not be used")
	cmd.Flags().StringVar(&cfg.exec, "exec", "", "`command` to run after a file was replaced")
	cmd.Flags().DurationVar(&cfg.checkTimeout, "check-timeout", time.Minute, "end --check after this time; 0 for no limit")
	cmd.Flags().DurationVar(&cfg.execTimeout, "exec-timeout", 5*time.Minute, "end --exec after this time; 0 for no limit")
	return cmd
}

func (c *renderConfig) complete(args []string) error {
	if err := c.ConsumerFlags.Complete(); err != nil {
		return err
	}
	if c.checkTimeout < 0 || c.execTimeout < 0 {
		return errors.New("--check-timeout and --exec-timeout must not be negative")
	}
	if err := proc.Supported(); err != nil && c.check+c.exec != "" {
		return err
	}
	c.pairs = args
	return c.readTemplates()
}

// readTemplates sets c.files. After an error they stay as they were.
func (c *renderConfig) readTemplates() error {
	var files []renderedFile
	for i, arg := range c.pairs {
		path, out, both := strings.Cut(arg, ":")
		if !both || path == "" || out == "" {
			return fmt.Errorf("%q must be TEMPLATE:FILE", arg)
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && c.files != nil {
			files = append(files, c.files[i]) // a pipe can be read only once
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		t, err := template.New(path).Option("missingkey=error").Funcs(treeFunctions(nil, "")).Parse(string(text))
		if err != nil {
			return err
		}
		files = append(files, renderedFile{t, out})
	}
	c.files = files
	return nil
}

// listed is a key that the template function ls returns.
type listed struct{ Key, Value string }

// treeFunctions returns the functions with which templates read the keys.
func treeFunctions(t *client.Tree, prefix string) template.FuncMap {
	return template.FuncMap{
		"key": func(key string) (string, error) {
			k, there := t.Keys[prefix+key]
			if !there {
				return "", fmt.Errorf("there is no key %s", prefix+key)
			}
			return string(k.Value), nil
		},
		"keyOr": func(key, other string) string {
			if k, there := t.Keys[prefix+key]; there {
				return string(k.Value)
			}
			return other
		},
		"ls": func(under string) (all []listed) {
			under = prefix + strings.TrimSuffix(under, "/") + "/"
			if under == prefix+"/" {
				under = prefix
			}
			for _, key := range slices.Sorted(maps.Keys(t.Keys)) {
				if rest, inside := strings.CutPrefix(key, under); inside {
					all = append(all, listed{rest, string(t.Keys[key].Value)})
				}
			}
			return all
		},
		"json": func(text string) (v any, err error) {
			d := json.NewDecoder(strings.NewReader(text))
			d.UseNumber()
			err = d.Decode(&v)
			return v, err
		},
	}
}
