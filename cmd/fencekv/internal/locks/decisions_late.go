package locks

import (
	"cmp"
	"context"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// nameLateHolders fills in who held the token of each late write. A refusal does not record that, but
// the grant does. The name stays empty if the grant is no longer kept or can't be read.
//
// The search begins at resource and widens to the prefixes above it, because the caller may have no right
// to read the whole store.
func nameLateHolders(ctx context.Context, c *cli.Caller, resource string, decisions []wire.Decision) {
	unnamed := map[uint64][]*wire.Decision{} // by token
	var newest uint64
	for i, d := range decisions {
		if d.Holder == "" && (d.Code == wire.CodeStaleOwner || d.Code == wire.CodeTokenRetired) {
			unnamed[d.Token] = append(unnamed[d.Token], &decisions[i])
			newest = max(newest, d.Seq)
		}
	}
	grants := client.DecisionFilter{Resource: resource, Codes: []string{"granted"}, Before: newest}
	for len(unnamed) > 0 && grants.Before != 0 {
		page, err := readDecisions(ctx, c, grants, wire.MaxPage)
		if err != nil {
			return // the refusals are still worth showing
		}
		for _, grant := range page.Decisions {
			for _, d := range unnamed[grant.Token] {
				key := cmp.Or(d.Key, d.Resource)
				if key == grant.Resource || strings.HasSuffix(grant.Resource, "/") && strings.HasPrefix(key, grant.Resource) {
					d.Holder = grant.Holder
				}
			}
			delete(unnamed, grant.Token)
		}
		grants.Before = page.Next
		if page.Next == 0 && grants.Resource != "" {
			grants.Resource, grants.Before = prefixAbove(grants.Resource), newest
		}
	}
}

// prefixAbove returns the narrowest other prefix that covers a resource, or "" for the whole store.
func prefixAbove(resource string) string {
	return resource[:strings.LastIndexByte(strings.TrimSuffix(resource, "/"), '/')+1]
}

// whyLate says what made the token of a write stale. It returns "" for other decisions.
func whyLate(d wire.Decision) string {
	e := d.EnforcedBy
	if d.Code != wire.CodeStaleOwner || e == nil {
		return ""
	}
	switch e.Cause {
	case "issue", "write":
		return cmp.Or(e.Holder, "somebody") + " took over"
	case "revoke":
		return "the lock was revoked"
	case "restore":
		return "the store was restored"
	}
	return "the lock was granted again"
}
