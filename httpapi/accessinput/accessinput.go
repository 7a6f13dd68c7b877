// Package accessinput turns the principals and issuers that administrators send into those of the store.
//
// Nodes and a dry run of the command line share it, so that both refuse the same input. The checks of
// fsm.Validate follow it.
package accessinput

import (
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ParsePrincipal returns p as the store keeps it. A grant with an unknown right gets none, which is invalid.
func ParsePrincipal(p *wire.Principal) fsm.Principal {
	principal := fsm.Principal{
		Name: p.Name, Subjects: p.Subjects, Disabled: p.Disabled,
		Since: Milliseconds(p.Since), Limits: fsm.PrincipalLimits(p.Limits),
	}
	for _, g := range p.Grants {
		principal.Grants = append(principal.Grants, fsm.Grant{Prefix: g.Prefix, Rights: fsm.ParseRight(strings.Join(g.Rights, ","))})
	}
	return principal
}

// Milliseconds returns t as the store keeps it, which is 0 for the zero time.
func Milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}
