package cli

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/survey"
)

// Survey asks every member for its status, with the credential of c and a timeout for each request. It
// begins at endpoints, and at the admin socket in data unless that is empty.
func (a *App) Survey(ctx context.Context, c *Caller, endpoints []string, data string, timeout time.Duration) ([]*survey.Node, error) {
	transport, err := client.NewTransport(a.Flags.Tls)
	if err != nil {
		return nil, err
	}
	cfg := survey.Config{Endpoints: endpoints, Transport: transport, Client: c.Client, Timeout: timeout}
	if data != "" {
		cfg.Socket = AdminTransport(data)
	}
	if a.Flags.Curl {
		cfg.Transport = &CurlPrinter{Next: cfg.Transport, Out: a.Stderr, Tls: a.Flags.Tls}
	}
	defer a.Progress.Show("asking the members")()
	return survey.Ask(ctx, cfg)
}
