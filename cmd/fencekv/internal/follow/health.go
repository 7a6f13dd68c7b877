package follow

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// healthFlags are --health and its setting.
type healthFlags struct {
	target string // a URL or a command; empty without a check
	within time.Duration
	check  func(context.Context) error // from PrepareHealthCheck; nil without a check
}

func (h *healthFlags) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&h.target, "health", "", "with --watch, check this `URL` or command every 5s, and tell rollouts if it keeps failing")
	cli.Protects(flags, "health", "rollouts don't notice a program that runs but doesn't work")
	flags.DurationVar(&h.within, "healthy-within", time.Minute, "time that --health has for its first pass after a start or a change")
}

func (h *healthFlags) complete(watch bool) error {
	h.target = strings.TrimSpace(h.target)
	switch {
	case h.within <= time.Second:
		return fmt.Errorf("--healthy-within %s must be more than 1s, which is when the first check begins", h.within)
	case h.target == "":
		return nil
	case !watch:
		return errors.New("--health needs --watch")
	case !h.isURL():
		return proc.Supported()
	}
	if u, err := url.Parse(h.target); err != nil || u.Hostname() == "" {
		return errors.New("--health is not a valid URL\nGive one such as http://localhost:8080/healthz, or a command")
	}
	return nil
}

func (h *healthFlags) isURL() bool {
	lower := strings.ToLower(h.target)
	return strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://")
}

// HasHealthCheck reports whether the consumer has --health.
func (f *ConsumerFlags) HasHealthCheck() bool { return f.health.target != "" }

// PrepareHealthCheck makes the check of --health for NewReporter. The check logs when its result changes. If it is a
// command, it gets the variables of env, which is called from another goroutine, and its output is shown without secrets.
func (f *ConsumerFlags) PrepareHealthCheck(a *cli.App, secrets *masking.Values, env func() []string) {
	if !f.HasHealthCheck() {
		return
	}
	h := &f.health
	probe := func(ctx context.Context) error { return probeCommand(ctx, a, h.target, env(), secrets) }
	if h.isURL() {
		probe = func(ctx context.Context) error { return probeURL(ctx, h.target) }
	}
	failing := false // calls never overlap
	h.check = func(ctx context.Context) error {
		err := probe(ctx)
		switch {
		case errors.Is(ctx.Err(), context.Canceled): // a change or a shutdown has begun
			return err
		case err != nil && !failing:
			cli.Notef(a, "fencekv: --health fails: %v\n", err)
		case err == nil && failing:
			cli.Notef(a, "fencekv: --health passes\n")
		}
		failing = err != nil
		return err
	}
}

var errNoResult = errors.New("no result in time")

func probeCommand(ctx context.Context, a *cli.App, script string, env []string, secrets *masking.Values) error {
	output := &masking.Output{}
	c := proc.Shell(script)
	c.Env, c.Stdout, c.Stderr, c.Background = env, output, output, true
	err := a.Host.Run(ctx, c)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return errNoResult
	}
	if output.IsEmpty() { // masking would cost each sick instance a call to the store
		return err
	}
	return fmt.Errorf("%w: %s", err, output.End(secrets.Mask(ctx)))
}

// healthClient uses no proxy. Each check opens a connection, because an old one may lead to an old worker.
var healthClient = &http.Client{
	Transport:     &http.Transport{DisableKeepAlives: true},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// probeURL wants a 2xx. Its error has no text of the response, and not the URL, which may have a token.
func probeURL(ctx context.Context, target string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return err
	}
	response, err := healthClient.Do(request)
	if err != nil {
		return describeRequestError(ctx, err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	return nil
}

func describeRequestError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errNoResult
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return cause
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return cause
	}
	return errors.New("no valid HTTP response") // net/http would quote what it got instead
}
