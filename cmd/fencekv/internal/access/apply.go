package access

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/accessjson"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/yamlfile"
)

func accessApplyCommand(a *accessApp) *cobra.Command {
	var dry, prune bool
	var secretsDir string
	cmd := &cobra.Command{
		Use:   "apply FILE|-",
		Short: "Make principals and grants those of a file",
		Long: `Make principals and grants those of a YAML or JSON file, which has no secrets:

  principals:
    - name: bill
      grants:
        - {prefix: app/bill/, rights: [read, write, lock]}
  issuers:
    - name: k8s
      url: https://kubernetes.default.svc.cluster.local
      audience: fencekv
      mappings:
        - {subject: 'system:serviceaccount:shop:bill', principal: bill}

Each grant needs a prefix. The prefix / is the whole store. Before it gives new
rights on every key, the command asks, unless the file has '' instead of /.

Principals in the file get exactly the grants that are there, and keep their
secrets. Others stay as they are, unless you give --prune, which revokes them.
Even then, admin and you stay. The output of fencekv access ls -o json is such a
file. With --prune, the command asks first. A script must pass --yes.

With --secrets-dir, each principal that the file creates gets a secret for 90
days, in the new file NAME.secret. Those with subjects or a mapping get none,
and neither do disabled ones.
` + help.Details + `
Issuers are optional, and may have maxTtlMs and the text of their ca or keys.
Those in the file get exactly its mappings. If it has issuers, --prune removes
the others. See docs/setup/login.md for an issuer with groups.`,
		Example:           "  fencekv access apply access.yaml --dry-run",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := a.loadAccess(args[0])
			if err != nil {
				return err
			}
			want := file.Principals
			if prune && len(want) == 0 {
				return fmt.Errorf("%s has no principals, so --prune would revoke all", args[0])
			}
			c, err := a.caller()
			if err != nil {
				return err
			}
			me, err := cli.Call(cmd.Context(), c, c.Whoami)
			if err != nil {
				return err
			}
			if rights := rightsOn(me.Grants, ""); dry && rights&(fsm.RightAccess|fsm.RightAudit) == fsm.RightAudit {
				me = new(wire.Caller) // somebody else will apply the file, so --prune won't spare this caller
			}
			var changes []tree.Change
			var untried []wire.Issuer
			var secrets secretPlan
			var warnings, unlisted []string
			var invalid error // only a dry run relies on it, because the nodes may be of another release
			asks := prune && !dry && !a.Flags.Yes
			err = a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				change := planAccess(now, want, prune, me)
				changes = tree.Compare(accessTree(now.Principals), accessTree(after(now.Principals, change)), true)
				issuers, err := planIssuers(now, file.Issuers, prune, change)
				if err != nil {
					return nil, err
				}
				secrets, warnings = planSecrets(now, want, issuers, secretsDir), now.endedLogins(change)
				if !prune {
					unlisted = noteUnlisted(now, file, me)
				}
				changes = slices.Concat(changes, tree.Compare(issuerTree(now.Issuers), issuerTree(issuers), true), secrets.changes())
				if len(changes) == 0 {
					return nil, nil
				}
				invalid = file.check(now, change)
				if dry {
					return nil, cmp.Or(invalid, file.checkLimits(after(now.Principals, change), issuers))
				}
				if err := secrets.checkFiles(); err != nil {
					return nil, err
				}
				if err := a.confirmSlashes(cmd.Context(), now, file); err != nil {
					return nil, err
				}
				untried = withNewSource(now, file.Issuers)
				if asks { // again if somebody else changes access meanwhile
					if err := showAccessPlan(a.App, changes); err != nil {
						return nil, err
					}
					a.explainGrants(want, changes)
					cli.NoteLines(a.App, warnings)
					return change, cli.Confirm(cmd.Context(), a.App, "", "Apply this plan?")
				}
				return change, nil
			})
			if invalid != nil && client.CodeOf(err) == wire.CodeInvalidRequest && a.Flags.Output != cli.AsJSON {
				cli.Notef(a.App, "%s\n", term.Printable(invalid.Error()))
			}
			if err != nil {
				return err
			}
			for _, i := range untried {
				a.tryFetch(cmd.Context(), i)
			}
			for _, c := range changes {
				if name, isState := strings.CutSuffix(c.Key, ": state"); isState && c.Kind == tree.Delete && string(c.Have.Data) == "revoked" {
					a.adviseSecret(name, enabledAgain)
				}
			}
			if !asks {
				a.explainGrants(want, changes)
				cli.NoteLines(a.App, warnings)
			}
			if !asks || len(changes) == 0 {
				if err := showAccessPlan(a.App, changes); err != nil {
					return err
				}
			}
			cli.NoteLines(a.App, unlisted)
			for _, name := range secrets.without {
				cli.Notef(a.App, "%s has no secret or mapping, and gets no secret because it is not new. If it needs one, run: %s\n", name, a.secretCommand(name))
			}
			if dry {
				return nil
			}
			return a.makeSecrets(cmd.Context(), secrets)
		},
	}
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show what would change; the audit right is enough")
	cmd.Flags().BoolVar(&prune, "prune", false, "revoke the principals that are not in the file")
	cmd.Flags().StringVar(&secretsDir, "secrets-dir", "", "make a secret in this `directory` for each new principal")
	return cmd
}

// confirmSlashes asks about the rights that a file adds on the prefix /, as access grant does. A template makes that
// prefix of "$TEAM/" if the variable is not set.
func (a *accessApp) confirmSlashes(ctx context.Context, now *accessNow, file *accessFile) error {
	for _, p := range file.Principals {
		have, _ := now.principal(p.Name)
		if err := a.confirmWholeStore(ctx, p.Name, wholeStore, file.onSlash[p.Name]&^rightsOn(have.Grants, "")); err != nil {
			return err
		}
	}
	return nil
}

// explainGrants says what the new or changed grants cover, where that may be a surprise.
func (a *accessApp) explainGrants(principals []wire.Principal, changes []tree.Change) {
	changed := map[string]bool{}
	for _, c := range changes {
		changed[c.Key] = true
	}
	for _, p := range principals {
		for _, g := range p.Grants {
			switch {
			case !changed[grantKey(p.Name, g)]:
			case g.Prefix == "":
				cli.Notef(a.App, "The grant of %s on / covers the whole store\n", term.Printable(p.Name))
			default:
				a.warnOfPrefix(g.Prefix)
			}
		}
	}
}

// grantKey names a grant in an accessTree.
func grantKey(principal string, g wire.Grant) string {
	return principal + " " + cmp.Or(g.Prefix, wholeStoreInFile)
}

func showAccessPlan(a *cli.App, changes []tree.Change) error {
	return plans.ShowChanges(a, "", changes, accessDiff(a.ScreenOf(a.Stdout), changes))
}

// accessDiff has a line for each grant or setting that goes, and for each that comes.
func accessDiff(screen term.Screen, changes []tree.Change) *term.DiffText {
	d := &term.DiffText{Screen: screen}
	for _, c := range changes {
		if c.Kind != tree.Add {
			d.Line(term.Red, "- ", fmt.Sprintf("%s = %q", term.Printable(c.Key), c.Have.Data))
		}
		if c.Kind != tree.Delete {
			d.Line(term.Green, "+ ", fmt.Sprintf("%s = %q", term.Printable(c.Key), c.Want.Data))
		}
	}
	return d
}

// loadAccess reads principals and issuers from a file, or from standard input if path is -.
func (a *accessApp) loadAccess(path string) (*accessFile, error) {
	path, text, err := textfile.ReadArg(path, a.Stdin, textfile.MaxSettings)
	if err != nil {
		return nil, err
	}
	top, err := yamlfile.ParseOne(path, text)
	if err != nil {
		return nil, err
	}
	if err := checkFields(path, top); err != nil {
		return nil, err
	}
	var file listing
	if text, err = decodeAsJSON(top, &file); err != nil {
		return nil, cmp.Or(checkType(path, "the file", top, reflect.TypeOf(file)), fmt.Errorf("%s: %w", path, err))
	}
	if unset := accessjson.FindUnset(text); unset != nil {
		return nil, fmt.Errorf("%s: %s %s", path, unset.Field, unset.Problem)
	}
	if len(file.Principals)+len(file.Issuers) == 0 {
		return nil, fmt.Errorf("%s has no principals", path)
	}
	names, onSlash := map[string]bool{}, map[string]fsm.Right{}
	for i := range file.Principals {
		p := &file.Principals[i]
		if names[p.Name] {
			return nil, fmt.Errorf("%s has the principal %q twice", path, p.Name)
		}
		names[p.Name] = true
		var grants []wire.Grant
		for _, g := range p.Grants {
			prefix := parsePrefix(g.Prefix)
			rights, err := parseRights(strings.Join(g.Rights, ","), prefix)
			if err != nil {
				return nil, fmt.Errorf("%s: %s on %q: %w", path, p.Name, g.Prefix, err)
			}
			if g.Prefix == wholeStore {
				onSlash[p.Name] |= rights
			}
			grants = withRights(grants, prefix, rightsOn(grants, prefix)|rights)
		}
		p.Grants = grants
		p.Since = p.Since.UTC().Truncate(time.Millisecond) // as the store keeps it
	}
	return &accessFile{file.Access, path, top, onSlash}, checkIssuers(path, file.Issuers)
}

// planAccess returns the change that makes principals those of a file. The caller me stays, and so do
// the roles that give them the right access.
func planAccess(now *accessNow, want []wire.Principal, prune bool, me *wire.Caller) *wire.AccessChange {
	change, keep := &wire.AccessChange{}, []string{adminName, me.Name}
	for _, role := range me.Roles {
		if rightsOn(role.Grants, "")&fsm.RightAccess != 0 {
			keep = append(keep, role.Principal)
		}
	}
	for _, p := range want {
		keep = append(keep, p.Name)
		if have, _ := now.principal(p.Name); have.Since.After(p.Since) {
			p.Since = have.Since // certificates that are void stay void
		}
		change.Principals = append(change.Principals, p)
	}
	for _, p := range now.Principals {
		if prune && !slices.Contains(keep, p.Name) && !isRevoked(&p) {
			change.Principals = append(change.Principals, wire.Principal{Name: p.Name, Disabled: true, Since: p.Since})
		}
	}
	return change
}

// after returns the principals as a change leaves them.
func after(have []wire.Principal, change *wire.AccessChange) []wire.Principal {
	replaced := func(p wire.Principal) bool {
		return slices.ContainsFunc(change.Principals, func(next wire.Principal) bool { return next.Name == p.Name })
	}
	return append(slices.DeleteFunc(slices.Clone(have), replaced), change.Principals...)
}

// accessTree returns principals as a tree, so that they can be compared and shown like one.
func accessTree(principals []wire.Principal) tree.Tree {
	t := tree.Tree{}
	for _, p := range principals {
		for _, g := range p.Grants {
			t[grantKey(p.Name, g)] = tree.Value{Data: []byte(rightsOn(p.Grants, g.Prefix).String())}
		}
		limits, err := json.Marshal(p.Limits)
		if err != nil {
			panic(err) // they are numbers
		}
		for name, value := range map[string]string{
			"subjects": strings.Join(p.Subjects, " "), "state": stateOf(&p),
			"limits": term.Mark(p.Limits != wire.PrincipalLimits{}, string(limits)),
			"grants": term.Mark(len(p.Grants) == 0 && !isRevoked(&p), "none"),
			"since":  term.Mark(!p.Since.IsZero(), p.Since.Format(time.RFC3339Nano)),
		} {
			if value != "" {
				t[p.Name+": "+name] = tree.Value{Data: []byte(value)}
			}
		}
	}
	return t
}
