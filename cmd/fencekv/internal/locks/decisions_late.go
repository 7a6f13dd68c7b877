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
func nameLateHolders(ctx context.Context, c *cli.Caller, decisions []wire.Decision) {
	unnamed := map[uint64][]*wire.Decision{} // by token
	var before uint64
	for i, d := range decisions {
		if d.Holder == "" && (d.Code == wire.CodeStaleOwner || d.Code == wire.CodeTokenRetired) {
			unnamed[d.Token] = append(unnamed[d.Token], &decisions[i])
			before = max(before, d.Seq)
		}
	}
	for len(unnamed) > 0 && before != 0 {
		page, err := readDecisions(ctx, c, client.DecisionFilter{Codes: []string{"granted"}, Before: before}, wire.MaxPage)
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
		before = page.Next
	}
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
