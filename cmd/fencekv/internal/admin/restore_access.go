package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// accessWarnings says who had access when the backup was made, and has none after the restore. The lines are the
// same before and after it, and are for cli.NoteLines. If the comparison fails, they say that instead.
func accessWarnings(ctx context.Context, a *cli.App, c *cli.Caller, from client.RestoreSource) []string {
	lines, err := compareAccess(ctx, a, c, from)
	if err != nil {
		return []string{
			fmt.Sprintf("warning: can't check who loses access with this restore: %v", err),
			"In a new cluster, the backup's services are locked out unless you restore with --access. " +
				"Even that leaves out the secrets and mappings of principals that the cluster already has, such as admin.",
		}
	}
	return lines
}

func compareAccess(ctx context.Context, a *cli.App, c *cli.Caller, from client.RestoreSource) ([]string, error) {
	saved, err := cli.Interruptible(ctx, func() (*fsm.Access, error) { return readAccess(from) })
	if err != nil {
		return nil, err
	}
	me, err := cli.Call(ctx, c, c.Whoami)
	switch {
	case err != nil:
		return nil, err
	case !me.AccessControl && !saved.AccessControl():
		return nil, nil
	case !me.AccessControl && !from.Access: // the user has allowed that
		return nil, nil
	case !saved.AccessControl() && !from.Access:
		return []string{"warning: this cluster has access control, and the backup's cluster had none. Each of its services needs a grant and a secret here."}, nil
	case rightsOn(me.Grants, "")&(fsm.RightAccess|fsm.RightAudit) == 0: // a refused call would end up in the audit log
		return nil, errors.New("that needs the audit right")
	}
	running, err := cli.Call(ctx, c, c.Access)
	if err != nil {
		return nil, err
	}
	gap := newAccessGap(a, saved, running)
	var lines []string
	if !from.Access {
		lines = gap.lockedOut()
	}
	return slices.Concat(lines, gap.lostMappings(), gap.keptPrincipals(me.Name)), nil
}

func readAccess(from client.RestoreSource) (*fsm.Access, error) {
	file, _, err := from.Open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	r, old := format1.Detect(file)
	if !old {
		return snapshot.ReadAccess(r)
	}
	state, _, err := format1.Read(r, snapshot.NoLimit)
	if err != nil {
		return nil, err
	}
	return fsm.AccessOf(state), nil
}

// accessGap compares a backup with a cluster, by the rules of fsm.State.Restored.
type accessGap struct {
	app   *cli.App
	saved *fsm.Access

	// What the cluster has, by name or ID.
	principals map[string]wire.Principal
	issuers    map[string]wire.Issuer
	secrets    map[string]bool
}

func newAccessGap(a *cli.App, saved *fsm.Access, running *wire.Access) *accessGap {
	g := &accessGap{app: a, saved: saved, principals: map[string]wire.Principal{}, issuers: map[string]wire.Issuer{}, secrets: map[string]bool{}}
	for _, p := range running.Principals {
		g.principals[p.Name] = p
	}
	for _, i := range running.Issuers {
		g.issuers[i.Name] = i
	}
	for _, c := range running.Credentials {
		g.secrets[c.ID] = true
	}
	return g
}

// lockedOut names what only --access would add.
func (g *accessGap) lockedOut() []string {
	var names []string
	for p := range g.saved.Principals() {
		if _, exists := g.principals[p.Name]; !exists && !p.Disabled {
			names = append(names, p.Name)
		}
	}
	for i := range g.saved.Issuers() {
		if _, exists := g.issuers[i.Name]; !exists {
			names = append(names, "everybody who logs in through "+i.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{
		"warning: without --access, these are locked out, because only the backup knows them: " + someOf(names) + ".",
		"If this cluster replaces the backup's, restore with --access before anybody writes to it.",
	}
}

// lostMappings gives a command for each mapping that even --access doesn't add.
func (g *accessGap) lostMappings() (lines []string) {
	var commands []string
	for saved := range g.saved.Issuers() {
		running, hasIssuer := g.issuers[saved.Name]
		if hasIssuer && running.URL != saved.URL {
			lines = append(lines, fmt.Sprintf("warning: the issuer %s has another URL in the backup, and a restore adds none of its mappings. "+
				"The same group or subject may mean other people here, so check each before you map it.", saved.Name))
			continue
		}
		isLost := func(principal string) bool {
			p, hasPrincipal := g.principals[principal]
			leftOut := hasIssuer || hasPrincipal
			return leftOut && !p.Disabled
		}
		for _, m := range saved.Groups {
			if isLost(m.Principal) && !slices.Contains(running.Groups, wire.GroupMapping(m)) {
				commands = append(commands, "  "+g.app.Flags.Suggest("access issuer map --group", saved.Name, m.Group, m.Principal))
			}
		}
		for _, m := range saved.Mappings {
			if isLost(m.Principal) && !slices.Contains(running.Mappings, wire.Mapping(m)) {
				commands = append(commands, "  "+g.app.Flags.Suggest("access issuer map", saved.Name, m.Subject, m.Principal))
			}
		}
	}
	if len(commands) == 0 {
		return lines
	}
	return slices.Concat(lines, []string{
		"warning: some groups or subjects lose their role, even with --access. A restore adds no mapping to a principal or an issuer that the cluster already has.",
		"If they should keep their role, run this after the restore with --access:",
	}, commands)
}

// keptPrincipals names the principals that the cluster has, but with less than in the backup.
func (g *accessGap) keptPrincipals(caller string) (lines []string) {
	hasLostSecret := map[string]bool{}
	for c := range g.saved.Credentials() {
		valid := c.Expires == 0 || c.Expires > time.Now().UnixMilli()
		if valid && c.Join == "" && !g.secrets[c.ID] {
			hasLostSecret[c.Principal] = true
		}
	}
	var secrets, grants []string
	for saved := range g.saved.Principals() {
		running, exists := g.principals[saved.Name]
		if !exists || running.Disabled || saved.Disabled {
			continue
		}
		switch {
		case !hasLostSecret[saved.Name]:
		case saved.Name == caller: // it has a credential that works
			lines = append(lines, fmt.Sprintf("note: %s keeps its secrets. Those that it has only in the backup don't come back.", caller))
		default:
			secrets = append(secrets, saved.Name)
		}
		if !hasAllOf(&running, saved) {
			grants = append(grants, saved.Name)
		}
	}
	const kept = "A restore doesn't change a principal that the cluster already has."
	if len(secrets) > 0 {
		lines = append(lines, fmt.Sprintf("note: the backup has secrets of %s that don't work here. %s To make a new secret, run:", someOf(secrets), kept),
			"  "+g.app.Flags.Suggest("access secret", "NAME", "FILE"))
	}
	if len(grants) > 0 {
		lines = append(lines, fmt.Sprintf("warning: the backup has other grants or certificate subjects for %s. %s Check each with:", someOf(grants), kept),
			"  "+g.app.Flags.Suggest("access show", "NAME"))
	}
	return lines
}

// hasAllOf reports whether a principal has each grant and certificate subject that it has in the backup.
func hasAllOf(running *wire.Principal, saved *fsm.Principal) bool {
	for _, g := range saved.Grants {
		if g.Rights&^rightsOn(running.Grants, g.Prefix) != 0 {
			return false
		}
	}
	return !slices.ContainsFunc(saved.Subjects, func(s string) bool { return !slices.Contains(running.Subjects, s) })
}

// rightsOn returns the rights that grants give on exactly this prefix.
func rightsOn(grants []wire.Grant, prefix string) (all fsm.Right) {
	for _, g := range grants {
		if g.Prefix == prefix {
			all |= fsm.ParseRight(strings.Join(g.Rights, ","))
		}
	}
	return all
}

// someOf lists the first names, and counts the others.
func someOf(names []string) string {
	shown := min(len(names), namesInQuestion)
	return strings.Join(names[:shown], ", ") + term.Mark(shown < len(names), fmt.Sprintf(" and %d more", len(names)-shown))
}
