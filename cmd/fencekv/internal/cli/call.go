package cli

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
	"github.com/fencekv/fencekv/internal/text/shell"
)

const WaitingForCluster = "waiting for the cluster to respond"

// Caller is the client of one command.
type Caller struct {
	*client.Client
	BodyArg  string // where curl reads the body, such as @FILE; if empty, the command line contains the body
	Progress *term.Progress

	running *cobra.Command // see Advise
}

// Caller returns a client that follows the global flags.
func (a *App) Caller() (*Caller, error) {
	cfg, err := ClientConfig(a)
	if err != nil {
		return nil, err
	}
	c, err := client.New(cfg)
	return &Caller{Client: c, Progress: a.Progress, running: a.Flags.running}, err
}

// ClientConfig translates the global flags for the client.
func ClientConfig(a *App) (client.Config, error) {
	cfg := client.Config{Endpoints: a.Flags.Endpoints, Timeout: a.Flags.Timeout, TLS: a.Flags.Tls, Dial: a.Dial, AllowPlaintext: a.Env(envPlaintext) == "true"}
	if a.Flags.Curl {
		transport, err := client.NewTransport(a.Flags.Tls)
		if err != nil {
			return cfg, err
		}
		cfg.TLS, cfg.Transport = client.TLSFiles{}, &CurlPrinter{Next: transport, Out: a.Stderr, Tls: a.Flags.Tls}
	}
	if file := a.Flags.AuthTokenFile; file != "" {
		cfg.AuthTokenFile = file
		if info, err := os.Stat(file); err == nil && safefile.IsPublic(info.Mode()) {
			Notef(a, "fencekv: every user of this machine can read your credential in %s; run: %s\n", term.Printable(file), shell.Command("chmod %s %s", "o-r", file))
		}
	} else {
		cfg.AuthToken, cfg.LoginTokenFile = strings.TrimSpace(a.Env(EnvAuthToken)), a.Env(EnvLoginTokenFile)
	}
	var err error
	cfg.LoginToken, err = tokenFunc(a)
	return cfg, err
}

// Refusal is a problem that a node answered with.
type Refusal struct {
	*wire.Problem
	write bool // the call was a write, so its outcome matters
}

func (r *Refusal) Unwrap() error { return r.Problem }

// Call makes one call of the client, with progress, and lets --curl print it. It returns a *Refusal if a
// node answered with a problem, also if no node could decide and this was the last answer. Other errors
// are *client.UnknownError, *client.UnavailableError, or local ones.
func Call[T any](ctx context.Context, c *Caller, call func(context.Context) (T, error)) (T, error) {
	trace := calltrace.Of(ctx)
	if trace == nil {
		ctx, trace = calltrace.Start(ctx)
	}
	if !isShown(ctx) {
		ctx = Shown(ctx, "", c.BodyArg)
	}
	defer c.Progress.ShowIfIdle(WaitingForCluster)()
	result, err := call(ctx)
	if problem, answered := errors.AsType[*wire.Problem](err); answered && !hasType[*client.UnknownError](err) {
		err = &Refusal{problem, trace.Write}
	}
	return result, err
}

// Run is Call for a call without a result.
func (c *Caller) Run(ctx context.Context, call func(context.Context) error) error {
	_, err := Call(ctx, c, func(ctx context.Context) (any, error) { return nil, call(ctx) })
	return err
}

// Ask makes a call with a new client, and prints the result.
func Ask[T any](ctx context.Context, a *App, call func(context.Context, *Caller) (T, error), view func(T) term.Sheet) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	ctx, trace := calltrace.Start(ctx)
	result, err := Call(ctx, c, func(ctx context.Context) (T, error) { return call(ctx, c) })
	if err != nil {
		return err
	}
	return a.show(trace, result, func() term.Sheet { return view(result) })
}

// Status is the client's Status as a Call.
func (c *Caller) Status(ctx context.Context) (*wire.Status, error) {
	return Call(Shown(ctx, wire.RouteStatus, ""), c, c.Client.Status)
}

// ChangedSheet shows what has happened to a lock.
func ChangedSheet(ch *wire.Changed) term.Sheet {
	return term.Sheet{
		Head: []string{"resource", "", "token", "holder", "max token", "revision"},
		Rows: [][]string{{ch.Resource, ch.Code, term.Number(ch.Token), ch.Holder, term.Number(ch.MaxToken), term.Number(ch.Revision)}},
	}
}

// ParseEndpoints parses base URLs that are separated by commas. HOST:PORT means http, or https if
// there are certificates to use.
func ParseEndpoints(list string, tls client.TLSFiles) ([]string, error) {
	return wire.ParseEndpoints(list, tls.CA != "" || tls.Cert != "")
}
