package keys

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// defineTTL defines --ttl, after the flags that it excludes.
func defineTTL(cmd *cobra.Command) *time.Duration {
	ttl := cmd.Flags().Duration("ttl", 0, "delete the key after this time, 1s to 24h, unless another put --ttl comes first; needs the lock right, and refuses a setting or a key of your own lock")
	for _, other := range []string{"sequence", "no-lock", "wait"} {
		cmd.MarkFlagsMutuallyExclusive("ttl", other)
	}
	return ttl
}

// putWithTTL writes a key that expires. That gets a fresh token, so the token of a surrounding
// fencekv lock is not sent.
func putWithTTL(a *cli.App, cmd *cobra.Command, p *typedPut, ifAbsent bool, ttl time.Duration, f *cli.WriteFlags) error {
	if cmd.Flags().Changed("fence-token") && a.Flags.Token != 0 {
		return errors.New("--ttl takes a new lease, so it can't be combined with --fence-token\nLeave out one of them. With the token that --ttl has printed, a put keeps the TTL.")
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
	f.Before = func(ctx context.Context, c *cli.Caller) error {
		if err := a.CheckTTL(ctx, c, p.value.Name); err != nil || ifAbsent {
			return err
		}
		return checkMayExpire(ctx, a, c, p.value.Name)
	}
	put := func(ctx context.Context, c *cli.Caller) (*client.Granted, error) {
		if err := f.RunBefore(cmd.Context(), c); err != nil { // its reads stay out of the trace and of --curl
			return nil, err
		}
		granted, err := c.PutWithTTL(ctx, p.value.Name, p.value.Data, ttl, append(options, client.ContentType(p.value.ContentType))...)
		if err == nil {
			f.SetStored(c, p.value.Name, granted.Receipt)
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
	return cli.Ask(cmd.Context(), a, put, sheet)
}

// checkMayExpire refuses to give a TTL to a setting, because documents leave out keys that expire. It also keeps a
// lasting value that only a holder may change, which a cluster below level 8 doesn't. A caller who may not read
// the key passes.
func checkMayExpire(ctx context.Context, a *cli.App, c *cli.Caller, key string) error {
	e, err := describeIfAllowed(ctx, c, key)
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Status < http.StatusTooManyRequests {
		return nil // the key is new, or the put gets the same refusal
	}
	if err != nil || e == nil || e.Deleted || e.Leased {
		return err
	}
	if err := a.CheckResult(ctx, c, key); err != nil || !isSetting(ctx, c, e) {
		return err
	}
	return fmt.Errorf("%s is a setting, and --ttl would remove it from the configuration at once. Nothing was changed\n"+
		"Leave out --ttl, or use another key. If it is no longer a setting, delete it first:\n  %s", term.Printable(key), a.Flags.Suggest("delete", key))
}

// isSetting reports whether a key looks like the work of apply or import. They write under the lock of a prefix,
// and record a kind if the file has one. A change by hand keeps that kind.
func isSetting(ctx context.Context, c *cli.Caller, e *wire.Entry) bool {
	switch {
	case e.Token == 0:
		return false
	case e.Kind != "":
		return true
	case e.EnforcedBy == nil || !strings.HasSuffix(e.EnforcedBy.Resource, "/"):
		return false
	}
	// The prefix may have been locked only after a put, which took the lock of the key.
	own, err := c.LockDetail(ctx, e.Key)
	return err == nil && own.Issued < e.Token
}
