package contexts

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Name your clusters and switch between them",
		Long: `A context is a name for the address, credential and certificates of a cluster.
A production context asks before every command that writes.

The first of these chooses the cluster: --context or --addr, FENCEKV_ADDR,
FENCEKV_CONTEXT, the current context. With --addr or FENCEKV_ADDR, no part of a
context is used, neither its credential nor its question.`,
		Args: cobra.NoArgs,
	}
	// change returns a subcommand that edits the file, and then shows it.
	change := func(use, short, example string, edit func(cmd *cobra.Command, file *cli.ContextFile, name string) error) *cobra.Command {
		return &cobra.Command{
			Use: use, Short: short, Example: "  fencekv context " + example,
			Args: cobra.ExactArgs(strings.Count(use, " ")), ValidArgsFunction: Names(a),
			RunE: func(cmd *cobra.Command, args []string) error {
				file, err := cli.ReadContexts(cli.ContextPath(a))
				if err != nil {
					return err
				}
				name := strings.Join(args, "")
				before := file.Contexts[name]
				if err := edit(cmd, file, name); err != nil {
					return err
				}
				defer safefile.WatchReaders(a.ShowWarnings, cli.ContextPath(a))()
				if err := file.Write(cli.ContextPath(a)); err != nil {
					return err
				}
				if after := file.Contexts[name]; after.Addr != before.Addr || setsCredential(cmd) {
					if err := cli.ForgetSession(cli.SessionPath(a, name, before)); err != nil {
						return err
					}
				}
				return listContexts(a)
			},
		}
	}
	set := change("set NAME", "Create or change a context",
		"set prod --addr https://kv1:8700 --production \\\n    --cacert ca.pem --auth-token-file kim.secret", setContext)
	set.Long = `Create or change a context. It keeps --addr, --auth-token-file or a flag for a
login, --cacert, --cert and --key. Whatever you leave out stays as it is. To
remove one of these, set it to none.`
	set.Flags().Bool("production", false, "ask before every command that writes")
	cmd.AddCommand(set,
		change("use NAME", "Make a context the current one", "use prod", func(_ *cobra.Command, file *cli.ContextFile, name string) error {
			_, err := file.Find(name)
			file.Current = name
			return err
		}),
		change("unset", "Have no current context", "unset", func(_ *cobra.Command, file *cli.ContextFile, _ string) error {
			file.Current = ""
			return nil
		}),
		change("delete NAME", "Forget a context", "delete staging", func(_ *cobra.Command, file *cli.ContextFile, name string) error {
			_, err := file.Find(name)
			if delete(file.Contexts, name); file.Current == name {
				file.Current = ""
			}
			return err
		}),
		&cobra.Command{
			Use: "ls", Short: "List the contexts", Example: "  fencekv context ls",
			Args: cobra.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
			RunE: func(*cobra.Command, []string) error { return listContexts(a) },
		},
	)
	return cmd
}

// setContext takes only flags, because the environment may describe another cluster.
func setContext(cmd *cobra.Command, file *cli.ContextFile, name string) (err error) {
	c := file.Contexts[name]
	credential, err := cli.CredentialFlag(cmd)
	if err != nil {
		return err
	}
	if credential != "" {
		c.AuthTokenFile, c.Login = "", cli.Login{} // one replaces the others
	}
	for _, s := range c.Login.Sources() {
		if flag := cmd.Flag(s.Flag); flag.Changed {
			*s.Value = flag.Value.String()
		}
	}
	for flag, path := range map[string]*string{
		"auth-token-file": &c.AuthTokenFile, "login-token-file": &c.Login.File, "cacert": &c.CACert, "cert": &c.Cert, "key": &c.Key,
	} {
		if !cmd.Flag(flag).Changed {
			continue
		}
		if *path = cmd.Flag(flag).Value.String(); *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err == nil {
			_, err = os.Stat(*path)
		}
		if err != nil {
			return fmt.Errorf("--%s: %w", flag, err)
		}
	}
	if flag := cmd.Flag("addr"); flag.Changed {
		endpoints, err := cli.ParseEndpoints(flag.Value.String(), client.TLSFiles{CA: c.CACert, Cert: c.Cert})
		if err != nil {
			return err
		}
		c.Addr = strings.Join(endpoints, ",")
	}
	if flag := cmd.Flag("production"); flag.Changed {
		c.Production = flag.Value.String() == "true"
	}
	if name == "" || c.Addr == "" {
		return errors.New("a new context needs a name and an address\nRun: fencekv context set NAME --addr URL")
	}
	if file.Contexts == nil {
		file.Contexts = make(map[string]cli.ClusterContext)
	}
	file.Contexts[name] = c
	return nil
}

func setsCredential(cmd *cobra.Command) bool {
	flag, err := cli.CredentialFlag(cmd)
	return cmd.Name() == "set" && err == nil && (flag != "" || cmd.Flag("cert").Changed)
}

func listContexts(a *cli.App) error {
	file, err := cli.ReadContexts(cli.ContextPath(a))
	if err != nil {
		return err
	}
	for _, variable := range []string{cli.EnvAddr, cli.EnvContext} {
		if a.Env(variable) != "" && file.Current != "" {
			fmt.Fprintf(a.Stderr, "fencekv: %[1]s overrides the current context\nRun: unset %[1]s\n", variable)
		}
	}
	return a.ShowAs(file, func() term.Sheet {
		s := term.Sheet{Head: []string{"name", "current", "production", "address"}}
		for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
			c := file.Contexts[name]
			s.Rows = append(s.Rows, []string{name, term.Mark(name == file.Current, "*"), term.Mark(c.Production, "yes"), c.Addr})
		}
		return s
	})
}

func Names(a *cli.App) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		if file, err := cli.ReadContexts(cli.ContextPath(a)); err == nil {
			names = slices.Sorted(maps.Keys(file.Contexts))
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
