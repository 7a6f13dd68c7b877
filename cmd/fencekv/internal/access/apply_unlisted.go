package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// noteUnlisted names the principals and issuers that keep working although the file lacks them, and that --prune
// would remove. Whoever has taken one out of the file may believe that it is gone.
func noteUnlisted(now *accessNow, file *accessFile, me *wire.Caller) (notes []string) {
	if len(file.Principals) == 0 { // --prune refuses such a file
		return nil
	}
	var principals, issuers []string
	for _, revoked := range planAccess(now, file.Principals, true, me).Principals[len(file.Principals):] {
		if p, _ := now.principal(revoked.Name); !p.Disabled {
			principals = append(principals, p.Name)
		}
	}
	for _, i := range now.Issuers {
		isListed := slices.ContainsFunc(file.Issuers, func(listed wire.Issuer) bool { return listed.Name == i.Name })
		if file.Issuers != nil && !isListed {
			issuers = append(issuers, i.Name)
		}
	}
	if principals != nil {
		notes = append(notes, "note: these principals are not in the file, and keep their grants and secrets: "+firstNames(principals)+". To revoke them, add --prune")
	}
	if issuers != nil {
		notes = append(notes, "note: these issuers are not in the file, and stay registered: "+firstNames(issuers)+". To remove them, add --prune")
	}
	return notes
}

func firstNames(names []string) string {
	const most = 20
	slices.Sort(names)
	listed := term.Printable(strings.Join(names[:min(len(names), most)], ", "))
	if len(names) > most {
		listed += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return listed
}
