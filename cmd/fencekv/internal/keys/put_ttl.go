package keys

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// defineTTL defines --ttl, after the flags that it excludes.
func defineTTL(cmd *cobra.Command) *time.Duration {
	ttl := cmd.Flags().Duration("ttl", 0, "delete the key after this time, 1s to 24h, unless another put --ttl comes first; needs the lock right, and can't write under a lock, not even your own")
	for _, other := range []string{"sequence", "no-lock", "wait"} {
		cmd.MarkFlagsMutuallyExclusive("ttl", other)
	}
	return ttl
}

// putWithTTL writes a key that expires. That gets a token of its own, so the token of a
// surrounding fencekv lock is not sent.
func putWithTTL(a *cli.App, cmd *cobra.Command, p *typedPut, ifAbsent bool, ttl time.Duration, f *cli.WriteFlags) error {
	if cmd.Flags().Changed("fence-token") && a.Flags.Token != 0 {
		return errors.New("--ttl takes a new lease, so it can't be combined with --fence-token")
	}
	if ttl < client.MinTTL || ttl > client.MaxTTL {
		return fmt.Errorf("--ttl %s must be 1s to 24h", ttl)
	}
	options, err := f.Options(cmd, 0)
	if err != nil {
		return err
	}
	if ifAbsent {
		options = append(options, client.If(client.AtRevision(0)))
	}
	put := func(ctx context.Context, c *cli.Caller) (*client.Granted, error) {
		granted, err := c.PutWithTTL(ctx, p.value.Name, p.value.Data, ttl, append(options, client.ContentType(p.value.ContentType))...)
		if err == nil {
			p.warnOfType(cmd.Context(), a, c, granted.Revision, false)
		}
		return granted, err
	}
	sheet := func(g *client.Granted) term.Sheet {
		return term.Sheet{
			Head: []string{"key", "revision", "token", "ttl", "lease ID", ""},
			Rows: [][]string{{
				g.Resource, term.Number(g.Revision), term.Number(g.Token), term.Duration(g.TTLMs), g.LeaseID, term.Mark(g.Replayed, "replayed"),
			}},
		}
	}
	return a.WarnOfTTL(p.value.Name, func() error { return cli.Ask(cmd.Context(), a, put, sheet) })
}
