package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

const (
	EnvContext     = "FENCEKV_CONTEXT"
	EnvContextFile = "FENCEKV_CONTEXT_FILE"
	// EnvContextAddr tells a child process that the credentials in its environment come from a
	// context, and are only for these addresses.
	EnvContextAddr = "FENCEKV_CONTEXT_ADDR"
	// envContextAgreed tells a child process for which production context its parent has asked.
	envContextAgreed = "FENCEKV_CONTEXT_AGREED"
)

// impact is what a command does to the cluster at --addr.
type impact int

const (
	ImpactUnknown impact = iota // treated as a write
	impactNone                  // does not talk to it
	impactRead
	impactWrite   // also if only a child process may write
	impactDestroy // asks in every context
)

var impacts = map[impact][]string{
	impactNone: {
		"serve", "dev", "verify", "inspect", "recover", "migrate", "version", "help", "completion", "man",
		"tls init", "tls renew", "tls rotate-ca", "tls request", "access new-secret", "access new-key", "access enable", "access disable", "access reset-admin",
		"context set", "context use", "context unset", "context delete", "context ls",
		"postgres protect", "postgres unprotect", "postgres status", "postgres repair", "mysql protect", "mysql unprotect", "mysql status", "mysql repair",
		cobra.ShellCompRequestCmd,
	},
	impactRead: {
		"get", "list", "history", "watch", "diff", "export", "decisions", "backup", "status", "ready", "doctor", "debug",
		"locks ls", "locks show", "request show", "members ls", "access ls", "access show", "access whoami", "access can",
		"access login", "access logout", "access issuer ls",
		"terraform history", "terraform diff", "fetch", "policy ls", "rollout status",
	},
	impactWrite: {
		"put", "delete", "txn", "rollback", "apply", "import", "acquire", "renew", "release", "lock", "exec", "render", "demo", "bench",
		"register", "terraform rollback", "publish", "gc", "policy set", "policy remove", "rollout accept", "rollout abort",
		"locks touch", "locks report", "locks require", "request seal", "members join", "members promote", "members transfer",
		"access apply", "access grant", "access ungrant", "access revoke", "access secret", "access join-secret",
		"access issuer set", "access issuer map", "access issuer unmap", "access issuer remove", "postgres adopt", "mysql adopt",
	},
	impactDestroy: {"restore", "erase", "locks revoke", "members remove", "upgrade finalize"},
}

func ImpactOf(cmd *cobra.Command) impact {
	if data := cmd.Flag("data"); cmd.HasSubCommands() || data != nil && data.Value.String() != "" {
		return impactNone // it prints help, or works on a node of this machine
	}
	for kind, commands := range impacts {
		if slices.Contains(commands, strings.TrimPrefix(cmd.CommandPath(), "fencekv ")) {
			return kind
		}
	}
	return ImpactUnknown
}

// selectContext puts the chosen context into the environment of a. The global flags read it there, and
// child processes inherit it. So a child stays on this cluster if the current context changes.
func selectContext(a *App, cmd *cobra.Command) error {
	name, addressed := a.Flags.Context, cmd.Flag("addr").Changed
	switch {
	case ImpactOf(cmd) == impactNone && name != "" && cmd.Flag("data") != nil:
		return errors.New("this command works on this machine, not on a context\nLeave out --context.")
	case ImpactOf(cmd) == impactNone:
		return nil
	case name == "" && cmd.Flag("context").Changed:
		return errors.New("--context is empty\nRun fencekv context ls to see the names.")
	case name != "" && addressed:
		return errors.New("--context and --addr both choose the cluster\nLeave out one of them.")
	case name == "" && (addressed || a.Env(EnvAddr) != ""):
		dropForeignCredentials(a, a.Given(cmd, "addr", EnvAddr))
		return nil
	}
	file, err := ReadContexts(ContextPath(a))
	if err != nil {
		return err
	}
	if name = cmp.Or(name, a.Env(EnvContext), file.Current); name == "" {
		dropForeignCredentials(a, DefaultAddr)
		return nil
	}
	c, err := file.Find(name)
	if err != nil {
		return err
	}
	for _, path := range []*string{&c.AuthTokenFile, &c.Login.File, &c.CACert, &c.Cert, &c.Key} {
		*path = a.ExpandHome(*path)
	}
	a.Flags.chosen = name
	if c.Production && (a.Env(envContextAgreed) != name || a.Env(EnvContextAddr) != c.Addr) {
		a.Flags.production = name
		a.Environ = append(slices.Clip(a.Environ), envContextAgreed+"="+name)
	}
	a.Flags.Session = SessionPath(a, name, c)
	if HasSession(a) {
		c.AuthTokenFile = a.Flags.Session
	}
	if !cmd.Flag("auth-token-file").Changed {
		a.Flags.AuthTokenFile = c.AuthTokenFile
	}
	a.Environ = WithoutCredential(a.Environ)
	unsetVariables(a, EnvCACert, EnvCert, EnvKey)
	chosen := globalFlags{Endpoints: []string{c.Addr}, Login: c.Login, Tls: client.TLSFiles{CA: c.CACert, Cert: c.Cert, Key: c.Key}}
	a.Environ = slices.Concat(a.Environ, chosen.Variables(""), []string{EnvContextAddr + "=" + c.Addr})
	return nil
}

// dropForeignCredentials forgets the credentials that a parent took from a context, unless all
// addresses belong to that context.
func dropForeignCredentials(a *App, addresses string) {
	own := a.Env(EnvContextAddr)
	for address := range strings.SplitSeq(addresses, ",") {
		if own != "" && !slices.Contains(strings.Split(own, ","), address) {
			a.Environ = WithoutCredential(a.Environ)
			unsetVariables(a, EnvCert, EnvKey, EnvContextAddr)
		}
	}
}

func unsetVariables(a *App, names ...string) {
	a.Environ = slices.DeleteFunc(slices.Clone(a.Environ), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return slices.Contains(names, name)
	})
}

// GuardProduction asks before a command writes to a production context.
func GuardProduction(a *App, cmd *cobra.Command) error {
	if a.Flags.production == "" || a.Flags.Yes || ImpactOf(cmd) == impactRead || isOn(cmd, "dry-run") {
		return nil
	}
	fmt.Fprintln(a.Stderr, a.ScreenOf(a.Stderr).Paint(term.Yellow, term.Printable(a.Flags.production)+" is a production context."))
	if asksByItself(cmd) || cmd.Annotations[ownQuestion] != "" {
		return nil
	}
	return Confirm(cmd.Context(), a, "", "Run "+cmd.CommandPath()+" there?")
}

const ownQuestion = "own-question"

// DeclareOwnQuestion tells GuardProduction that this run of cmd shows its plan first, and then asks if IsProduction.
func DeclareOwnQuestion(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[ownQuestion] = "true"
}

// IsProduction reports whether the context demands a question before a write.
func (f *globalFlags) IsProduction() bool { return f.production != "" }

// DescribeCluster returns the addresses in use, and their context.
func (f *globalFlags) DescribeCluster() string {
	return term.Printable(strings.Join(f.Endpoints, ", ") + term.Mark(f.chosen != "", " (context "+f.chosen+")"))
}

// asksByItself reports whether a command shows what it will do and asks, in every context.
func asksByItself(cmd *cobra.Command) bool {
	rollsBackTree := cmd.CommandPath() == "fencekv rollback" && strings.HasSuffix(cmd.Flags().Arg(0), "/")
	return ImpactOf(cmd) == impactDestroy || isOn(cmd, "prune") || isOn(cmd, "prefix") || rollsBackTree
}

// isOn reports whether a command has this boolean flag, and it is true.
func isOn(cmd *cobra.Command, flag string) bool {
	on, err := cmd.Flags().GetBool(flag)
	return err == nil && on
}
