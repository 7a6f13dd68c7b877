package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// run executes one command line and returns the exit code. When ctx ends, the command stops in
// good order.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, environ []string) int {
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr, environ: environ, version: buildVersion()}
	a.stdout, a.stderr, a.progress = connectOutlets(stdout, stderr, a.env)
	root := rootCommand(a)
	root.SetArgs(slices.Concat([]string{}, args)) // for nil, cobra would use os.Args
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return wire.ExitOK
	}
	if status, ok := errors.AsType[exitStatus](err); ok {
		return int(status)
	}
	a.flags.command = cmd.CommandPath() // wrong arguments fail before the flags are completed
	return a.explain(err)
}

func rootCommand(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "fencekv",
		Short: "A key-value store for workers that run under locks",
		Long: `fencekv is a key-value store for workers that run under locks. Each lock comes
with a fencing token. If a worker stops and somebody else takes its lock, the
store refuses the worker's late writes.`,
		Example:       firstSteps,
		Version:       buildVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			err := a.completeFlags(cmd)
			if err == nil {
				err = guardProduction(a, cmd)
			}
			if err != nil && (cmd.Name() == "lock" || cmd.Name() == "exec") {
				return exitWith(a, exitFailed, err)
			}
			return err
		},
	}
	f := root.PersistentFlags()
	f.StringVar(&a.flags.addr, "addr", defaultAddr, "`URLs` of the nodes, separated by commas; or "+envAddr)
	f.StringVar(&a.flags.context, "context", "", "`name` of the cluster, see fencekv context; or "+envContext)
	f.StringVar(&a.flags.fenceToken, "fence-token", "", "fencing `token` to write with, '' for none; or "+envFenceToken)
	f.StringVar(&a.flags.authTokenFile, "auth-token-file", "", "`file` with your credential; or "+envAuthToken)
	f.StringVar(&a.flags.tls.CA, "cacert", "", "`file` with the CA certificates to trust for https; or "+envCACert)
	f.StringVar(&a.flags.tls.Cert, "cert", "", "`file` with your client certificate; or "+envCert)
	f.StringVar(&a.flags.tls.Key, "key", "", "`file` with the private key of --cert; or "+envKey)
	f.StringVarP(&a.flags.output, "output", "o", asTable, "output `format`: table, json (as the server sent it) or raw (only the value)")
	f.DurationVar(&a.flags.timeout, "timeout", 10*time.Second, "give up after this time, including retries")
	f.BoolVar(&a.flags.curl, "curl", false, "also print the request as a curl command on stderr, without credentials")
	f.BoolVarP(&a.flags.yes, "yes", "y", false, "go ahead without asking")
	forms := cobra.FixedCompletions([]string{asTable, asJSON, asRaw}, cobra.ShellCompDirectiveNoFileComp)
	if err := errors.Join(root.RegisterFlagCompletionFunc("output", forms), root.RegisterFlagCompletionFunc("context", contextNames(a))); err != nil {
		panic(err) // the flags are defined above
	}
	root.AddCommand(
		serveCommand(a), readyCommand(a), devCommand(a), demoCommand(a), benchCommand(a),
		putCommand(a), getCommand(a), deleteCommand(a), listCommand(a), historyCommand(a), watchCommand(a),
		diffCommand(a), rollbackCommand(a), txnCommand(a), importCommand(a), exportCommand(a), applyCommand(a), execCommand(a), renderCommand(a),
		acquireCommand(a), renewCommand(a), releaseCommand(a), lockCommand(a), locksCommand(a),
		publishCommand(a), fetchCommand(a), gcCommand(a),
		requestCommand(a), decisionsCommand(a), terraformCommand(a),
		backupCommand(a), verifyCommand(a), inspectCommand(a), restoreCommand(a),
		doctorCommand(a), debugCommand(a),
		membersCommand(a), upgradeCommand(a), accessCommand(a), tlsCommand(a), recoverCommand(a), migrateCommand(a), statusCommand(a), versionCommand(a),
		contextCommand(a), completionCommand(a), manCommand(),
	)
	addHelp(root)
	addFlagCompletions(a, root)
	explainUsage(root)
	addDeprecated(a, root)
	return root
}
