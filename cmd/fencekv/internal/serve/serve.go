package serve

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/internal/sys/platform"
	"github.com/fencekv/fencekv/internal/trouble"
)

func Command(a *cli.App) *cobra.Command {
	var cfg serveConfig
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Run a node. Give every node of a new cluster the same --peers. To add a node to
a cluster, give it --join, or --peers and a join secret. With neither flag, the
node is a cluster by itself.

Each flag can also be set by an environment variable, such as FENCEKV_RAFT_RTT
for --raft-rtt, or by a key in the YAML file --config, such as raft-rtt. A flag
overrides the environment, and the environment overrides the file. Flags for
bytes also take sizes such as 512KiB, 500MB or 2GiB.

A setting for encryption, TLS, access control, backups or audit must not be
empty. To override one that the environment or the file gives, set it to none.

The settings marked as cluster-wide apply to all nodes. The leader changes
those it was given and leaves the others as they are.`,
		Example: `  fencekv serve --name n1 --data n1
  fencekv serve --config fencekv.yaml`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := loadServeConfig(a, &cfg, cmd.LocalNonPersistentFlags()); err != nil {
				return err
			}
			cfg.node.Build = a.Version
			if code := runServe(cmd.Context(), cfg, term.HandOver(a.Stdout), term.HandOver(a.Stderr)); code != 0 {
				return cli.ExitStatus(code)
			}
			return nil
		},
	}
	cfg.define(cmd.Flags())
	return cmd
}

// runServe runs a node until ctx ends. It returns the exit code: 2 if the node stopped by itself.
func runServe(ctx context.Context, cfg serveConfig, stdout, stderr io.Writer) int {
	// The files of a node hold values and request IDs. Only its own user may read them.
	platform.MakeFilesPrivate()
	// Without this, the node would die when the program that reads its log ends.
	signal.Ignore(syscall.SIGPIPE)
	stderr = &lockedWriter{out: stderr} // the audit log may write there, too
	newLogger := func(out io.Writer) hclog.Logger {
		return hclog.New(&hclog.LoggerOptions{
			Name: "fencekv", Level: hclog.LevelFromString(cfg.logLevel), JSONFormat: cfg.logJSON, Output: out,
		})
	}
	queue := newLogQueue(stderr, func(dropped uint64) []byte {
		var line bytes.Buffer
		newLogger(&line).Error("lines of the log were dropped here, because nobody took them", "lines", dropped)
		return line.Bytes()
	})
	defer queue.Close()
	logger := newLogger(queue)
	defer noteHangups(logger)()
	proc.ReapOrphans()
	// Some libraries write to the standard logger of Go.
	log.SetFlags(0)
	log.SetOutput(logger.StandardWriter(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}))
	if err := serve(ctx, cfg, logger, queue, stdout, stderr); err != nil {
		fields := []any{"error", err}
		if advice := cmp.Or(cli.StartAdvice(err), datadir.RootFileAdvice(cfg.node.Dir)); advice != "" {
			fields = append(fields, "advice", advice)
		}
		logger.Error("stopped", fields...)
		return wire.ExitServer
	}
	return wire.ExitOK
}

// noteHangups keeps SIGHUP from ending the node, until stop is called. Service managers and programs
// that rotate logs send it. Package server reads the certificates then, if there are any.
func noteHangups(logger hclog.Logger) (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for range hangups {
			logger.Info("got SIGHUP: only certificates are read again, other settings need a restart")
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
	}
}

func serve(ctx context.Context, cfg serveConfig, logger hclog.Logger, queue *logQueue, stdout, stderr io.Writer) error {
	running, stop := context.WithCancel(context.Background()) // also while the node shuts down
	defer stop()
	var duties []*sideDuty
	if cfg.pprof != "" {
		duties = append(duties, profilesDuty(running, cfg.pprof, logger))
	} else {
		stopSamplingHeap()
	}
	for flag, path := range cfg.paths() {
		if cli.BeginsWithTilde(*path) {
			logger.Warn("this path is in a directory named ~, not in the home directory. Stop the node, move the files and give the full path", "flag", flag, "path", *path)
		}
	}
	if warning, advice := datadir.RootWarning(cfg.node.Dir); warning != "" {
		logger.Warn(warning, "advice", advice)
	}
	o := cfg.node
	available := memory.Available()
	logger.Info("memory", "available", available, "runtime_limit", memory.LimitRuntime(available))
	packing.From(packing.LargeStore)
	o.OnReplayed = paceCollector(running, available)
	var err error
	if o.HTTP, err = client.NewTransport(client.TLSFiles{CA: cfg.tlsCA}); err != nil {
		return fmt.Errorf("--tls-ca: %w", err)
	}
	o.JoinSecret = func() (string, *certs.Pin, error) {
		secret, ca, err := cfg.joinSecret()
		if cfg.tlsCA != "" {
			ca = nil
		}
		return secret.Text, (*certs.Pin)(ca), err
	}
	if cfg.backupCommand != "" {
		o.Backups.Copy = func(ctx context.Context, file string) error {
			return runBackupCommand(ctx, cfg.backupCommand, file, logger)
		}
	}
	var adminSecret func() (wire.Secret, error)
	if cfg.secret != "" {
		adminSecret = func() (wire.Secret, error) { return readSecret("--admin-secret-file", cfg.secret) }
	}
	o.MaxSize, o.Logger = cli.StoreSizeFor(available), logger
	options := server.Options{
		HTTP: cfg.http, MaxConnections: cfg.most, MaxFromAddress: cfg.mostFrom, TLS: cfg.tls, NodeTLS: cfg.nodeTLS,
		Hosts: cfg.hosts, AdminSecret: adminSecret, Insecure: cfg.insecure, RevocationLimit: cfg.revoked,
		TerraformLockTTL: cfg.terraformTTL, TrustedProxies: cfg.proxies, BehindProxy: cfg.isBehindProxy(), StopWait: cfg.stopWait,
		Node: o, DroppedLogLines: queue.dropped.Load, SettingProblems: cfg.problems,
	}
	if cfg.auditLog != "" {
		audit := newAuditLog(cfg.auditLog, stdout, stderr)
		defer audit.Close()
		options.AuditLog, options.AuditReads, options.LogRead = audit, cfg.auditReads, audit.Read
		options.LogWrite = audit.Written
		duties = append(duties, &sideDuty{kind: trouble.AuditLog, open: audit.open}, &sideDuty{kind: trouble.AuditGap, open: audit.checkComplete})
	}
	if cfg.clientSecrets != "" {
		options.ClientSecret = cfg.clientSecrets.find
		duties = append(duties, &sideDuty{kind: trouble.SignOn, open: cfg.clientSecrets.check})
	}
	for _, duty := range duties {
		if err := duty.start(cfg.isMember()); err != nil {
			return err
		}
	}
	node, err := server.Start(options)
	if err != nil {
		return err
	}
	for _, duty := range duties {
		go duty.supervise(node.Node.Done(), node.Node.Troubles(), logger)
	}
	go memoryFit{available: available, given: cfg.node.Settings.MaxSize}.supervise(node.Node, logger)
	go reportToSystemd(node.Node, o.Dir, logger)
	return node.Run(ctx)
}
