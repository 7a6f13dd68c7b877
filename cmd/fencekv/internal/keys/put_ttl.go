package keys

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// defineTTL defines --ttl, after the flags that it excludes.
func defineTTL(cmd *cobra.Command) *time.Duration {
	ttl := cmd.Flags().Duration("ttl", 0, "delete the key after this time, 1s to 24h, unless another put --ttl comes first")
	for _, other := range []string{"sequence", "no-lock", "wait"} {
		cmd.MarkFlagsMutuallyExclusive("ttl", other)
	}
	return ttl
}

// putWithTTL sends put as an acquire of the key whose lease nobody renews. So the token of a
// surrounding fencekv lock is not sent.
func putWithTTL(a *cli.App, cmd *cobra.Command, key string, put client.Call, ttl time.Duration, f *cli.WriteFlags) error {
	if cmd.Flags().Changed("fence-token") && a.Flags.Token != 0 {
		return errors.New("--ttl takes a new lease, so it can't be combined with --fence-token")
	}
	if ttl < client.MinTTL || ttl > client.MaxTTL {
		return fmt.Errorf("--ttl %s must be 1s to 24h", ttl)
	}
	request := wire.Acquire{
		Holder: wire.TTLHolder, TTLMs: ttl.Milliseconds(), Replace: true,
		Key: key, ContentType: put.Header.Get("Content-Type"),
	}
	request.SetValue(put.Body)
	if revision, _ := cmd.Flags().GetUint64("if-revision"); revision != 0 || put.Header.Get(wire.HeaderIfNoneMatch) != "" {
		request.IfRevision = &revision
	}
	op, err := cli.LeaseCall(wire.RouteAcquire, key, request, "")
	if err != nil {
		return err
	}
	if err := f.Apply(cmd, &op, 0); err != nil {
		return err
	}
	op.Header.Del(wire.HeaderIfMatch) // the body has the condition
	var g wire.Granted
	return a.Ask(cmd, op, &g, func() term.Sheet {
		return term.Sheet{
			Head: []string{"key", "revision", "token", "ttl", "lease ID", ""},
			Rows: [][]string{{
				g.Resource, term.Number(g.Revision), term.Number(g.Token), term.Duration(g.TTLMs), g.LeaseID, term.Mark(g.Replayed, "replayed"),
			}},
		}
	})
}
