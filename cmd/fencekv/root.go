package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/access"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/admin"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/config"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/consumers"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/contexts"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/demo"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/guards"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/keys"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/locks"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/policy"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/publish"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/register"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/rollout"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/serve"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// run executes one command line and returns the exit code. When ctx ends, the command stops in
// good order.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, environ []string) int {
	return execute(ctx, &cli.App{Stdin: stdin, Stdout: stdout, Stderr: stderr, Environ: environ, Version: buildVersion()}, args)
}

func execute(ctx context.Context, a *cli.App, args []string) int {
	a.Host = cmp.Or(a.Host, proc.Local)
	a.Stdout, a.Stderr, a.Progress = term.ConnectOutlets(a.Stdout, a.Stderr, a.Env, proc.WriteOutput)
	defer cli.FlushMessages(ctx, a)
	root := rootCommand(a)
	root.SetArgs(slices.Concat([]string{}, args)) // for nil, cobra would use os.Args
	root.SetIn(a.Stdin)
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return wire.ExitOK
	}
	if status, ok := errors.AsType[cli.ExitStatus](err); ok {
		return int(status)
	}
	a.Flags.Command = cmd.CommandPath() // wrong arguments fail before the flags are completed
	return a.Explain(err)
}

func rootCommand(a *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:   "fencekv",
		Short: "A key-value store for locks and configuration",
		Long: `fencekv is a key-value store for locks and configuration. Fencing tokens let it
refuse the late writes of a worker that has lost its lock. It applies a config
file as one transaction, rolls it out to your services, and can undo it.`,
		Example:       help.FirstSteps,
		Version:       buildVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if !slices.Contains(briefCommands, cmd.CommandPath()) {
				collectAsUsual()
			}
			if err := checkSystem(cmd, runtime.GOOS); err != nil {
				return err
			}
			cli.QueueMessages(a, cmd)
			err := cli.CheckEmptyFlags(a, cmd)
			if err == nil {
				err = a.CompleteFlags(cmd)
			}
			if err == nil {
				cli.WarnOfEmptyCA(a, cmd)
				err = cli.GuardProduction(a, cmd)
			}
			if err != nil && slices.Contains([]string{"lock", "exec", "register"}, cmd.Name()) {
				return cli.ExitWith(a, proc.ExitFailed, err)
			}
			return err
		},
	}
	f := root.PersistentFlags()
	f.StringVar(&a.Flags.Addr, "addr", cli.DefaultAddr, "`URLs` of the nodes, separated by commas; or "+cli.EnvAddr)
	f.StringVar(&a.Flags.Context, "context", "", "`name` of the cluster, see fencekv context; or "+cli.EnvContext)
	f.StringVar(&a.Flags.FenceToken, "fence-token", "", "fencing `token` to write with; or "+cli.EnvFenceToken)
	f.StringVar(&a.Flags.AuthTokenFile, "auth-token-file", "", "`file` with your credential; or "+cli.EnvAuthToken)
	for _, s := range a.Flags.Login.Sources() {
		f.StringVar(s.Value, s.Flag, "", s.Usage+"; or "+s.Env)
		cli.Protects(f, s.Flag, "the command would use another credential, or none")
	}
	f.StringVar(&a.Flags.Tls.CA, "cacert", "", "`file` with the CA certificates to trust for https; or "+cli.EnvCACert)
	f.StringVar(&a.Flags.Tls.Cert, "cert", "", "`file` with your client certificate; or "+cli.EnvCert)
	f.StringVar(&a.Flags.Tls.Key, "key", "", "`file` with the private key of --cert; or "+cli.EnvKey)
	f.StringVarP(&a.Flags.Output, "output", "o", cli.AsTable, "output `format`: table, json (as the server sent it) or raw (only the value)")
	f.DurationVar(&a.Flags.Timeout, "timeout", 10*time.Second, "give up after this time, including retries")
	f.BoolVar(&a.Flags.Curl, "curl", false, "also print the request as a curl command on stderr, without credentials")
	f.BoolVarP(&a.Flags.Yes, "yes", "y", false, "go ahead without asking")
	cli.Protects(f, "auth-token-file", "the command would use another credential, or none")
	cli.Protects(f, "cacert", "the system's CAs would count, and an address without https:// might get no TLS")
	cli.Protects(f, "cert", "the command would show no client certificate")
	cli.Protects(f, "key", "the command would show no client certificate")
	forms := cobra.FixedCompletions([]string{cli.AsTable, cli.AsJSON, cli.AsRaw}, cobra.ShellCompDirectiveNoFileComp)
	if err := errors.Join(root.RegisterFlagCompletionFunc("output", forms), root.RegisterFlagCompletionFunc("context", contexts.Names(a))); err != nil {
		panic(err) // the flags are defined above
	}
	root.AddCommand(
		serve.Command(a), admin.ReadyCommand(a), demo.DevCommand(a), demo.Command(a), admin.BenchCommand(a),
		keys.PutCommand(a), keys.GetCommand(a), keys.DeleteCommand(a), keys.EraseCommand(a), keys.ListCommand(a), keys.HistoryCommand(a), keys.WatchCommand(a),
		config.DiffCommand(a), config.RollbackCommand(a), keys.TxnCommand(a), config.ImportCommand(a), config.ExportCommand(a), config.ApplyCommand(a), consumers.ExecCommand(a), consumers.RenderCommand(a),
		rollout.Command(a), register.Command(a),
		locks.AcquireCommand(a), locks.RenewCommand(a), locks.ReleaseCommand(a), locks.LockCommand(a), locks.LocksCommand(a),
		guards.PostgresCommand(a), guards.MySQLCommand(a),
		publish.PublishCommand(a), publish.FetchCommand(a), publish.GcCommand(a),
		keys.RequestCommand(a), locks.DecisionsCommand(a), config.TerraformCommand(a),
		admin.BackupCommand(a), admin.VerifyCommand(a), admin.InspectCommand(a), admin.RestoreCommand(a),
		admin.DoctorCommand(a), admin.DebugCommand(a), policy.Command(a),
		admin.MembersCommand(a), admin.UpgradeCommand(a), access.Command(a), access.TlsCommand(a), admin.RecoverCommand(a), admin.MigrateCommand(a), admin.StatusCommand(a), versionCommand(a),
		contexts.Command(a), help.CompletionCommand(a), help.ManCommand(),
	)
	help.Add(root)
	cli.AddFlagCompletions(a, root)
	help.ExplainUsage(root)
	return root
}
