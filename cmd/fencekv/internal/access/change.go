package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// changeAccess changes who may do what. It calls plan with the current state to get the change. If
// somebody else changes something at the same time, it does that again.
func (a *accessApp) changeAccess(ctx context.Context, plan func(now *accessNow) (*wire.AccessChange, error)) error {
	c, err := a.caller()
	if err != nil {
		return err
	}
	for {
		now, err := access(ctx, c)
		if err != nil {
			return err
		}
		change, err := plan(now)
		if err != nil || change == nil {
			return err
		}
		now.voidRevoked(change)
		change.IfRevision = now.AccessRevision
		_, err = cli.Call(ctx, c, func(ctx context.Context) (*wire.AccessChanged, error) { return c.ChangeAccess(ctx, *change) })
		if err == nil {
			now.awaitSince(change)
		}
		if p, refused := errors.AsType[*cli.Refusal](err); !refused || p.Code != wire.CodeRevisionMismatch {
			return err
		}
	}
}

// say prints a sentence, or body with -o json.
func (a *accessApp) say(body any, text string) error {
	if a.Flags.Output == cli.AsJSON {
		return json.NewEncoder(a.Stdout).Encode(body)
	}
	_, err := fmt.Fprint(a.Stdout, text)
	return err
}

func accessGrantCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:   "grant NAME PREFIX RIGHTS",
		Short: "Give rights on a prefix to a principal, which may be new",
		Long: `Give rights on a prefix to a principal, and create it if it is new. It keeps the
rights that it has. Separate RIGHTS with commas. "all" means every right for the
prefix except rollout. A principal that was revoked is enabled again.

A prefix that ends in a slash covers everything under it. Any other covers only
the key or lock with that name. The prefix / is the whole store. Before it gives
rights on every key, the command asks. Scripts must pass --yes.`,
		Example: `  fencekv access grant bill app/bill/ read,write,lock
  fencekv access grant web app/web/ read,rollout
  fencekv access grant backup / backup`,
		Args:              cobra.ExactArgs(3),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, prefix := args[0], parsePrefix(args[1])
			rights, err := parseRights(args[2], prefix)
			if err != nil {
				return err
			}
			if err := a.confirmWholeStore(cmd.Context(), name, args[1], rights); err != nil {
				return err
			}
			var p wire.Principal
			var before string // what the principal was, if it has no secret yet
			err = a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				var unknown error
				p, unknown = now.principal(name)
				switch before = ""; {
				case unknown != nil:
					before = "new"
				case isRevoked(&p):
					before, p.Disabled = enabledAgain, false
				}
				p.Grants = withRights(p.Grants, prefix, rightsOn(p.Grants, prefix)|rights)
				return &wire.AccessChange{Principals: []wire.Principal{p}}, nil
			})
			if err != nil {
				return err
			}
			a.warnOfPrefix(prefix)
			if before != "" && name != fsm.Anonymous {
				a.adviseSecret(name, before)
			}
			if p.Disabled {
				cli.Notef(a.App, "%s is disabled, and stays so until you enable it with fencekv access apply\n", name)
			}
			return a.say(p, fmt.Sprintf("%s has %s on %s\n", name, rightsOn(p.Grants, prefix), place(prefix)))
		},
	}
}

// confirmWholeStore guards against a shell variable that is not set, which turns "$PREFIX" and "$TEAM/" into the
// whole store. Only the first is known to be a mistake.
func (a *accessApp) confirmWholeStore(ctx context.Context, name, arg string, rights fsm.Right) error {
	onKeys := rights & rightsFor("any/")
	if onKeys == 0 || parsePrefix(arg) != "" {
		return nil
	}
	effect := fmt.Sprintf("%s would get %s on every key", term.Printable(name), onKeys)
	if arg == "" {
		return fmt.Errorf("the prefix is empty, so %s\nName a prefix such as app/. For the whole store, write / and add --yes", effect)
	}
	return cli.Confirm(ctx, a.App, "The prefix / is the whole store, so "+effect+".", "Grant that?")
}

const enabledAgain = "enabled again, but its old secrets and certificates stay void"

// adviseSecret says that a principal needs a secret. It is new, or enabledAgain.
func (a *accessApp) adviseSecret(name, state string) {
	cli.Notef(a.App, "%s is %s. Make a secret for it with: %s\n", name, state, a.secretCommand(name))
}

// warnOfPrefix warns about a grant that covers less than most people mean: a single key, or a name with a *.
func (a *accessApp) warnOfPrefix(prefix string) {
	if strings.Contains(strings.TrimRight(prefix, "*"), "*") {
		cli.Notef(a.App, "The * in %s is no wildcard, so the grant covers only names with a * there. Grant the rights on each prefix\n", term.Printable(prefix))
		return
	}
	if prefix == "" || strings.HasSuffix(prefix, "/") {
		return
	}
	if strings.HasSuffix(prefix, "*") {
		tree := prefix[:strings.LastIndexByte(prefix, '/')+1]
		cli.Notef(a.App, "The * in %s is no wildcard. For %s, grant the rights on %s\n", term.Printable(prefix), place(tree), cmp.Or(tree, wholeStore))
		return
	}
	cli.Notef(a.App, "The grant on %[1]s does not cover what is under %[1]s/. For that, grant the rights on %[1]s/\n", term.Printable(prefix))
}

func accessUngrantCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:               "ungrant NAME PREFIX [RIGHTS]",
		Short:             "Take a grant back, or only some of its rights",
		Example:           "  fencekv access ungrant bill app/bill/ write",
		Args:              cobra.RangeArgs(2, 3),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, prefix, rights := args[0], parsePrefix(args[1]), rightsFor("")
			if len(args) == 3 {
				var err error
				if rights, err = parseRights(args[2], prefix); err != nil {
					return err
				}
				if args[2] == "all" {
					rights |= beyondAll
				}
			}
			var p wire.Principal
			var taken fsm.Right
			err := a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				var err error
				if p, err = now.principal(name); err != nil {
					return nil, err
				}
				had := rightsOn(p.Grants, prefix)
				if taken = had & rights; taken == 0 {
					return nil, fmt.Errorf("grant of %s on %s: %w\n%s lists its grants", name, place(prefix), cli.ErrNotFound, a.Flags.Advise("fencekv access show %s", name))
				}
				p.Grants = withRights(p.Grants, prefix, had&^taken)
				if isRevoked(&p) { // it would lose its secrets, too, and the next grant would enable it
					return nil, fmt.Errorf("%s is disabled, and has no other grant\nRevoke it with fencekv access revoke, or enable it first with fencekv access apply", name)
				}
				return &wire.AccessChange{Principals: []wire.Principal{p}}, nil
			})
			if err != nil {
				return err
			}
			text := fmt.Sprintf("%s has lost %s on %s\n", name, taken, place(prefix))
			if g := principalOf(&p).GrantFor(taken, prefix); g != nil {
				text += fmt.Sprintf("But it still has %s there, by its grant on %s\n", cmp.Or(g.Rights&taken, fsm.RightRollout), place(g.Prefix))
			}
			return a.say(p, text)
		},
	}
}

const locksOfPeopleStay = "Locks that people hold stay until they expire or are revoked. See fencekv locks ls\n"

func accessRevokeCommand(a *accessApp) *cobra.Command {
	var forget, isPrincipal bool
	cmd := &cobra.Command{
		Use:   "revoke SECRET|NAME",
		Short: "Revoke a secret, or a principal with all that it has",
		Long: `Revoke a secret, or a principal with all that it has. It works at once, also for
connections that are open.

SECRET is the ID of a secret, or all of its text. The principal keeps its
grants, its other secrets, and the locks that it can still renew.

NAME is a principal. Its grants, secrets, mappings and locks end, and so do the
client certificates that were issued until now. A new grant enables it again,
but all of these stay void.

NAME may also be the name or ID of a person. Case counts only if several names
match. All their sessions end. They can sign in again while the provider lets
them.
` + help.Details + `
The store keeps the name of a revoked principal, unless you pass --forget. Only
use that if there are no certificates, because they would count again after a
new grant.`,
		Example:           "  fencekv access revoke bill",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			id := args[0]
			if secret, _, err := wire.ParseJoinSecret(id); err == nil {
				id = secret.ID
			}
			var change *wire.AccessChange
			var text string
			err := a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				change = &wire.AccessChange{}
				if p, err := now.principal(id); err == nil {
					if i := slices.IndexFunc(now.People, func(p wire.SignedIn) bool { return p.Name == id }); i >= 0 && !isPrincipal {
						return nil, fmt.Errorf("%s is both a principal and a person\nPass --principal, or name the person by their ID: %s", id, now.People[i].ID)
					}
					a.noteNamesakes(now, id)
					text = fmt.Sprintf("%s may do nothing any more. It has lost its grants (%d), secrets (%d), certificates and locks\n",
						id, len(p.Grants), len(now.secretsOf(id)))
					text += term.Mark(len(now.People) > 0, locksOfPeopleStay)
					if forget {
						change.RemovePrincipals = []string{id}
					} else {
						change.Principals = []wire.Principal{{Name: id, Disabled: true, Since: now.at}}
					}
					return change, nil
				}
				person, err := now.person(id)
				if err != nil {
					return nil, err
				}
				if person != nil {
					change.RemovePrincipals = []string{person.ID}
					text = fmt.Sprintf("The sessions (%d) of %s have ended. They can sign in again while the provider lets them\n",
						len(now.sessions()[person.ID]), term.Printable(person.Name)) + locksOfPeopleStay
					return change, nil
				}
				if i := slices.IndexFunc(now.Logins, func(l wire.Login) bool { return l.ID == id }); i >= 0 {
					change.RemoveCredentials = []string{id}
					text = fmt.Sprintf("The secret %s is void. %s can log in again while it is mapped\n", id, term.Printable(now.Logins[i].Subject))
					return change, nil
				}
				i := slices.IndexFunc(now.Credentials, func(c wire.Credential) bool { return c.ID == id })
				if i < 0 {
					advice := term.Mark(now.hasSignOn(), "\nNo session has ended. The provider may call the person something else")
					return nil, now.orSignedOut(fmt.Errorf("principal or secret %s: %w%s", term.Printable(id), cli.ErrNotFound, advice))
				}
				change.RemoveCredentials = []string{id}
				text = fmt.Sprintf("The secret %s is void. No node can join with it any more\n", id)
				if owner := now.Credentials[i].Principal; owner != "" {
					text = fmt.Sprintf("The secret %s is void. %s keeps its grants and its other secrets (%d)\n", id, owner, len(now.secretsOf(owner))-1)
				}
				return change, nil
			})
			if err != nil {
				return err
			}
			return a.say(change, text)
		},
	}
	cmd.Flags().BoolVar(&isPrincipal, "principal", false, "revoke the principal, even if a person has the same name")
	cmd.Flags().BoolVar(&forget, "forget", false, "also remove the name of the principal from the store")
	return cmd
}

// parseRights parses rights on a prefix. One of them may be "all", see allRightsOn.
func parseRights(text, prefix string) (fsm.Right, error) {
	if key := strings.TrimLeft(prefix, "/"); key != prefix {
		return 0, fmt.Errorf("keys don't begin with a slash\nWrite %s instead of %s", cmp.Or(key, wholeStore), term.Printable(prefix))
	}
	possible := rightsFor(prefix)
	names := strings.Split(text, ",")
	if i := slices.Index(names, "all"); i >= 0 {
		names[i] = allRightsOn(prefix).String()
	}
	rights := fsm.ParseRight(strings.Join(names, ","))
	if rights == 0 {
		return 0, fmt.Errorf("rights %q: use all, or some of %s, with commas between", text, possible)
	}
	if rest := rights &^ possible; rest != 0 {
		return 0, fmt.Errorf("%s is about the whole store\nGrant it on the prefix %s", rest, wholeStore)
	}
	return rights, nil
}

// rightsOn returns the rights that grants give on exactly this prefix.
func rightsOn(grants []wire.Grant, prefix string) (all fsm.Right) {
	for _, g := range grants {
		if g.Prefix == prefix {
			all |= rightsOf(g)
		}
	}
	return all
}

// withRights returns grants with other rights on a prefix.
func withRights(grants []wire.Grant, prefix string, rights fsm.Right) []wire.Grant {
	grants = slices.DeleteFunc(slices.Clone(grants), func(g wire.Grant) bool { return g.Prefix == prefix })
	if rights != 0 {
		grants = append(grants, wire.Grant{Prefix: prefix, Rights: rights.Names()})
	}
	slices.SortFunc(grants, func(a, b wire.Grant) int { return cmp.Compare(a.Prefix, b.Prefix) })
	return grants
}
