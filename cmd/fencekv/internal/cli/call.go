package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const WaitingForCluster = "waiting for the cluster to answer"

// Caller is the client of one command.
type Caller struct {
	*client.Client
	BodyArg  string // where curl reads the body, such as @FILE; if empty, the command line contains the body
	Progress *term.Progress
}

// Caller returns a client that follows the global flags.
func (a *App) Caller() (*Caller, error) {
	cfg, err := ClientConfig(a)
	if err != nil {
		return nil, err
	}
	c, err := client.New(cfg)
	return &Caller{Client: c, Progress: a.Progress}, err
}

// ClientConfig translates the global flags for the client.
func ClientConfig(a *App) (client.Config, error) {
	cfg := client.Config{Endpoints: a.Flags.Endpoints, Timeout: a.Flags.Timeout, TLS: a.Flags.Tls, AllowPlaintext: a.Env(envPlaintext) == "true"}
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
			Notef(a, "fencekv: every user of this machine can read your credential in %[1]s; run: chmod o-r %[1]s\n", file)
		}
	} else {
		cfg.AuthToken, cfg.LoginTokenFile = strings.TrimSpace(a.Env(EnvAuthToken)), a.Env(EnvLoginTokenFile)
	}
	return cfg, nil
}

// Refusal is a problem that a node answered with.
type Refusal struct {
	*wire.Problem
	write bool // the call was a write, so its outcome matters
}

func (r *Refusal) Unwrap() error { return r.Problem }

// Send makes a call. It returns a *refusal if a node answered with a problem, also if no node could
// decide and this was the last answer. Other errors are *client.UnknownError,
// *client.UnavailableError, or local ones.
func (c *Caller) Send(ctx context.Context, op client.Call) (*client.Answer, error) {
	a, err := c.Do(Shown(ctx, op.Path, c.BodyArg), op)
	problem, answered := errors.AsType[*wire.Problem](err)
	if _, unknown := errors.AsType[*client.UnknownError](err); answered && !unknown {
		return a, &Refusal{problem, op.Method != http.MethodGet}
	}
	return a, err
}

// Ask sends a request and prints the answer.
func (a *App) Ask(cmd *cobra.Command, op client.Call, body any, view func() term.Sheet) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	answered, err := c.Send(cmd.Context(), op)
	if err != nil {
		return err
	}
	return a.Show(answered.Body, body, view)
}

// AnswerTo sends op and decodes its JSON answer.
func AnswerTo[T any](ctx context.Context, c *Caller, op client.Call) (body T, err error) {
	answered, err := c.Send(ctx, op)
	if err != nil {
		return body, err
	}
	if err := json.Unmarshal(answered.Body, &body); err != nil {
		return body, fmt.Errorf("read answer: %w", err)
	}
	return body, nil
}

// Fetch is answerTo for a GET.
func Fetch[T any](ctx context.Context, c *Caller, path string, query url.Values) (T, error) {
	return AnswerTo[T](ctx, c, client.Call{Method: http.MethodGet, Path: path, Query: query})
}

// AskChange is ask for operations that answer with a wire.Changed.
func (a *App) AskChange(cmd *cobra.Command, op client.Call) error {
	var ch wire.Changed
	return a.Ask(cmd, op, &ch, func() term.Sheet { return changedSheet(ch) })
}

func changedSheet(ch wire.Changed) term.Sheet {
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
