package locks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

const decisionPollInterval = 500 * time.Millisecond

// followDecisions prints the newest page, and then every new decision until ctx ends. All nodes number
// the decisions alike, so any of them can continue where another one stopped.
func followDecisions(ctx context.Context, a *cli.App, filter client.DecisionFilter, limit int) error {
	c, err := clusterCaller(ctx, a)
	if err != nil {
		return err
	}
	r := &decisionReader{Caller: c}
	page, err := r.page(ctx, filter, limit)
	if err != nil {
		return err
	}
	if page.Next != 0 {
		fmt.Fprintln(a.Stderr, "Older decisions are left out. To see them, raise --limit.")
	}
	filter.Since = 0 // it would hide what happens during a long outage
	for err == nil {
		if a.Flags.Output != cli.AsJSON {
			nameLateHolders(ctx, c, filter.Resource, page.Decisions)
		}
		if err = printFollowed(a, page); err == nil {
			page, err = awaitDecisions(ctx, a, r, filter, page.Newest)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// clusterCaller returns a client that also knows the other members, as far as it can trust their
// addresses. It keeps working when the only node at --addr dies.
func clusterCaller(ctx context.Context, a *cli.App) (*cli.Caller, error) {
	c, err := a.Caller()
	if err != nil {
		return nil, err
	}
	status, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	wider := *a
	for _, m := range status.Members {
		address, err := wire.ParseEndpoint(m.HTTPAddress)
		if err != nil || m.Replica || slices.Contains(a.Flags.Endpoints, m.HTTPAddress) { // a replica may be far away
			continue
		}
		unprotected := c.AuthToken() == "" && !slices.ContainsFunc(a.Flags.Endpoints, isHTTPS)
		if unprotected || c.Trusts(address) {
			wider.Flags.Endpoints = append(slices.Clip(wider.Flags.Endpoints), m.HTTPAddress)
		}
	}
	return wider.Caller()
}

func isHTTPS(endpoint string) bool { return strings.HasPrefix(endpoint, "https://") }

// awaitDecisions polls until the cluster answers. It gives up only if the caller is refused.
func awaitDecisions(ctx context.Context, a *cli.App, r *decisionReader, filter client.DecisionFilter, after uint64) (*wire.Decisions, error) {
	for away := false; ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(decisionPollInterval):
		}
		page, err := decisionsAfter(ctx, r, filter, after)
		problem, refused := errors.AsType[*wire.Problem](err)
		switch {
		case err == nil && page.Newest < after, refused && problem.Code == wire.CodeCompacted:
			fmt.Fprintln(a.Stderr, "fencekv: the cluster was replaced, so decisions may be missing here")
			r.store, after = "", 0
		case err == nil:
			fmt.Fprint(a.Stderr, term.Mark(away, "fencekv: the cluster responds again\n"))
			return page, nil
		case ctx.Err() != nil, refused && problem.Status < 500 && problem.Status != http.StatusTooManyRequests:
			return page, err
		case !away:
			away = true
			fmt.Fprintln(a.Stderr, "fencekv: the cluster does not respond. Still trying.")
		}
	}
}

// decisionsAfter returns all pages after a line as one.
func decisionsAfter(ctx context.Context, r *decisionReader, filter client.DecisionFilter, after uint64) (*wire.Decisions, error) {
	filter.After = &after
	all, err := r.page(ctx, filter, wire.MaxPage)
	for err == nil && all.Next != 0 {
		filter.Before = all.Next
		var page *wire.Decisions
		if page, err = r.page(ctx, filter, wire.MaxPage); err == nil {
			all.Decisions, all.Next, all.Missed = append(all.Decisions, page.Decisions...), page.Next, all.Missed+page.Missed
		}
	}
	return all, err
}

// decisionReader reads pages from one store, because each store numbers its decisions differently.
type decisionReader struct {
	*cli.Caller
	store string // its ID; empty for any store
}

func (r *decisionReader) page(ctx context.Context, filter client.DecisionFilter, limit int) (*wire.Decisions, error) {
	ctx, trace := calltrace.Start(ctx)
	trace.Store = r.store
	page, err := readDecisions(ctx, r.Caller, filter, limit)
	if err == nil {
		r.store = trace.Header.Get(wire.HeaderStore)
	}
	return page, err
}

func printFollowed(a *cli.App, page *wire.Decisions) (err error) {
	if page.Missed > 0 {
		fmt.Fprintln(a.Stderr, "fencekv: decisions may be missing here: the store dropped some, or was restored")
	}
	for _, d := range slices.Backward(page.Decisions) {
		if a.Flags.Output == cli.AsJSON {
			err = json.NewEncoder(a.Stdout).Encode(d)
		} else {
			_, err = fmt.Fprintln(a.Stdout, decisionText(d, a.ScreenOf(a.Stdout)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
