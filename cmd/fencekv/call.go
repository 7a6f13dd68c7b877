package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const waitingForCluster = "waiting for the cluster to answer"

// caller is the client of one command.
type caller struct {
	*client.Client
	bodyArg  string // where curl reads the body, such as @FILE; if empty, the command line contains the body
	progress *progress
}

// caller returns a client that follows the global flags.
func (a *app) caller() (*caller, error) {
	cfg, err := clientConfig(a)
	if err != nil {
		return nil, err
	}
	c, err := client.New(cfg)
	return &caller{Client: c, progress: a.progress}, err
}

// clientConfig translates the global flags for the client.
func clientConfig(a *app) (client.Config, error) {
	cfg := client.Config{Endpoints: a.flags.endpoints, Timeout: a.flags.timeout, TLS: a.flags.tls, AllowPlaintext: a.env(envPlaintext) == "true"}
	if a.flags.curl {
		transport, err := client.NewTransport(a.flags.tls)
		if err != nil {
			return cfg, err
		}
		cfg.TLS, cfg.Transport = client.TLSFiles{}, &curlPrinter{next: transport, out: a.stderr, tls: a.flags.tls}
	}
	if file := a.flags.authTokenFile; file != "" {
		cfg.AuthTokenFile = file
		if info, err := os.Stat(file); err == nil && isPublic(info.Mode()) {
			notef(a, "fencekv: every user of this machine can read your credential in %[1]s; run: chmod o-r %[1]s\n", file)
		}
	} else {
		cfg.AuthToken = strings.TrimSpace(a.env(envAuthToken))
	}
	return cfg, nil
}

// refusal is a problem that a node answered with.
type refusal struct {
	*wire.Problem
	write bool // the call was a write, so its outcome matters
}

func (r *refusal) Unwrap() error { return r.Problem }

// do makes a call. It returns a *refusal if a node answered with a problem, also if no node could
// decide and this was the last answer. Other errors are *client.UnknownError,
// *client.UnavailableError, or local ones.
func (c *caller) do(ctx context.Context, op client.Call) (*client.Answer, error) {
	a, err := c.Do(shown(ctx, op.Path, c.bodyArg), op)
	problem, answered := errors.AsType[*wire.Problem](err)
	if _, unknown := errors.AsType[*client.UnknownError](err); answered && !unknown {
		return a, &refusal{problem, op.Method != http.MethodGet}
	}
	return a, err
}

// ask sends a request and prints the answer.
func (a *app) ask(cmd *cobra.Command, op client.Call, body any, view func() sheet) error {
	c, err := a.caller()
	if err != nil {
		return err
	}
	answered, err := c.do(cmd.Context(), op)
	if err != nil {
		return err
	}
	return a.show(answered.Body, body, view)
}

// answerTo sends op and decodes its JSON answer.
func answerTo[T any](ctx context.Context, c *caller, op client.Call) (body T, err error) {
	answered, err := c.do(ctx, op)
	if err != nil {
		return body, err
	}
	if err := json.Unmarshal(answered.Body, &body); err != nil {
		return body, fmt.Errorf("read answer: %w", err)
	}
	return body, nil
}

// fetch is answerTo for a GET.
func fetch[T any](ctx context.Context, c *caller, path string, query url.Values) (T, error) {
	return answerTo[T](ctx, c, client.Call{Method: http.MethodGet, Path: path, Query: query})
}

// askChange is ask for operations that answer with a wire.Changed.
func (a *app) askChange(cmd *cobra.Command, op client.Call) error {
	var ch wire.Changed
	return a.ask(cmd, op, &ch, func() sheet { return changedSheet(ch) })
}

func changedSheet(ch wire.Changed) sheet {
	return sheet{
		head: []string{"resource", "", "token", "holder", "max token", "revision"},
		rows: [][]string{{ch.Resource, ch.Code, number(ch.Token), ch.Holder, number(ch.MaxToken), number(ch.Revision)}},
	}
}

// parseEndpoints parses base URLs that are separated by commas. HOST:PORT means http, or https if
// there are certificates to use.
func parseEndpoints(list string, tls client.TLSFiles) ([]string, error) {
	var endpoints []string
	for text := range strings.SplitSeq(list, ",") {
		text = strings.TrimSpace(text)
		if host, _, err := net.SplitHostPort(text); err == nil && host != "" && !strings.Contains(text, "/") {
			text = "http" + mark(tls.CA != "" || tls.Cert != "", "s") + "://" + text
		}
		endpoint, err := wire.ParseEndpoint(text)
		if err != nil {
			return nil, err
		}
		if base := endpoint.String(); !slices.Contains(endpoints, base) {
			endpoints = append(endpoints, base)
		}
	}
	return endpoints, nil
}
