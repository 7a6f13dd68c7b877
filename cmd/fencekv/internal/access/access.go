package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/doctor"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// accessApp runs the commands of fencekv access.
type accessApp struct {
	*cli.App
	data string // directory of a node to ask over its admin socket; empty to ask over the network
}

// caller returns the client of one command.
func (a *accessApp) caller() (*cli.Caller, error) {
	if a.data == "" {
		return a.App.Caller()
	}
	var transport http.RoundTripper = cli.AdminTransport(a.data)
	if a.Flags.Curl {
		transport = &cli.CurlPrinter{Next: transport, Out: a.Stderr, Socket: filepath.Join(a.data, server.AdminSocketFile)}
	}
	c, err := client.New(client.Config{Endpoints: []string{"http://localhost"}, Timeout: a.Flags.Timeout, Transport: transport})
	return &cli.Caller{Client: c, Progress: a.Progress}, err
}

// access returns who may do what.
func (a *accessApp) access(ctx context.Context) (*accessNow, error) {
	c, err := a.caller()
	if err != nil {
		return nil, err
	}
	return access(ctx, c)
}

func Command(run *cli.App) *cobra.Command {
	a := &accessApp{App: run}
	cmd := &cobra.Command{
		Use:   "access",
		Short: "Say who may do what",
		Long: `Say who may do what. A principal is a service, a job or a person. Its grants
give it rights on a prefix. Its secrets or certificates prove who it is.

  app/bill/   everything under app/bill/
  app/bill    only the key app/bill
  /           the whole store

You can grant read, write, lock, admin and rollout on any prefix. A service
needs rollout to report whether a change works, and a pipeline needs it for
its rollouts. The rights backup, restore, members, metrics, access and audit
exist only on /.

Most of these commands need the access right. The audit right is enough for
those that change nothing. On the machine of a node, --data needs neither.`,
		Example: `  fencekv access grant bill app/bill/ read,write,lock
  fencekv access secret bill bill.secret`,
		Args: cobra.NoArgs,
	}
	cmd.PersistentFlags().StringVar(&a.data, "data", "", "ask the node with this data `directory` over its admin socket, without a credential")
	cli.Protects(cmd.PersistentFlags(), "data", "the command would ask another node, over the network")
	cmd.AddCommand(
		accessListCommand(a), accessShowCommand(a), accessWhoamiCommand(a), accessCanCommand(a),
		accessGrantCommand(a), accessUngrantCommand(a), accessApplyCommand(a),
		accessSecretCommand(a), accessNewSecretCommand(a), accessJoinSecretCommand(a), accessRevokeCommand(a),
		accessNewKeyCommand(a), issuerCommand(a), accessLoginCommand(a), accessLogoutCommand(a),
		accessSwitchCommand(a, true), accessSwitchCommand(a, false), accessResetCommand(a),
	)
	return cmd
}

// listing is the output of access ls, which access apply also reads.
type listing struct {
	wire.Access
	NodeCertificates []doctor.NodeCertificate `json:"nodeCertificates,omitempty"` // only those that need a renewal
	UncheckedNodes   []string                 `json:"uncheckedNodes,omitempty"`   // they did not show their certificates
}

func accessListCommand(a *accessApp) *cobra.Command {
	var expiries, people bool
	cmd := &cobra.Command{
		Use:               "ls",
		Short:             "List principals, their grants, and when their credentials expire",
		Example:           "  fencekv access ls",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.caller()
			if err != nil {
				return err
			}
			now, err := access(cmd.Context(), c)
			if err != nil {
				return err
			}
			if people {
				return a.listPeople(now)
			}
			all := listing{Access: now.Access}
			if !cmd.Flags().Changed("expiries") { // a script reads one table
				expiries = a.Flags.Output == cli.AsJSON || a.ScreenOf(a.Stdout).IsTerminal()
			}
			if expiries {
				all.NodeCertificates, all.UncheckedNodes = a.dueCertificates(cmd.Context(), c)
			}
			err = a.ShowAs(&all, func() term.Sheet {
				a.warnOpen(now.AccessControl)
				return accessSheet(now)
			})
			if err != nil || !expiries {
				return err
			}
			if err := a.showExpiries(now.Expiries); err != nil {
				return err
			}
			return a.showNodeCertificates(&all)
		},
	}
	cmd.Flags().BoolVar(&people, "people", false, "list the people who are signed in instead")
	cmd.Flags().BoolVar(&expiries, "expiries", false, "add tables of the credentials and their expiry (default: on a terminal)")
	return cmd
}

func accessSheet(now *accessNow) term.Sheet {
	s := term.Sheet{Head: []string{"principal", "prefix", "rights", "secrets", ""}}
	for _, p := range now.Principals {
		grants := p.Grants
		if len(grants) == 0 {
			grants = []wire.Grant{{Prefix: "none"}}
		}
		for _, g := range grants {
			s.Rows = append(s.Rows, []string{
				p.Name, cmp.Or(g.Prefix, wholeStore), shortRights(g), term.Number(len(now.secretsOf(p.Name))), stateOf(&p),
			})
		}
	}
	for _, c := range now.Credentials {
		if c.Join != "" {
			s.Rows = append(s.Rows, []string{"", "", "join as " + c.Join, "1", "until " + term.ShownTime(c.Expires)})
		}
	}
	return s
}

// shortRights returns the rights of a grant as people type them for accessGrantCommand.
func shortRights(g wire.Grant) string {
	if rights := rightsOf(g); rights&^beyondAll == allRightsOn(g.Prefix) {
		return "all" + term.Mark(rights&beyondAll != 0, ","+(rights&beyondAll).String())
	}
	return strings.Join(g.Rights, ",")
}

// warnOpen says that grants mean nothing yet.
func (a *accessApp) warnOpen(accessControl bool) {
	if !accessControl {
		cli.Notef(a.App, "Access control is off, so everybody may do everything. Switch it on with: fencekv access enable --data DIR\n")
	}
}

func accessShowCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:               "show NAME",
		Short:             "Show a principal with its grants and secrets, or a person",
		Example:           "  fencekv access show bill",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			now, err := a.access(cmd.Context())
			if err != nil {
				return err
			}
			a.noteNamesakes(now, args[0])
			who, err := now.describe(args[0])
			if err != nil {
				return err
			}
			if who.Person.ID != "" {
				return a.showPerson(now, who)
			}
			p := who.Principal
			secrets := now.secretsOf(p.Name)
			body := struct {
				wire.Principal
				Credentials []wire.Credential `json:"credentials"`
			}{p, secrets}
			return a.ShowAs(body, func() term.Sheet {
				s := principalSheet(&p)
				s.Rows = append(s.Rows, now.loginRows(p.Name)...)
				for _, one := range secrets {
					s.Rows = append(s.Rows, []string{"secret", one.ID + " until " + term.ShownTime(one.Expires)})
				}
				return s
			})
		},
	}
}

func principalSheet(p *wire.Principal) term.Sheet {
	s := term.Sheet{Rows: [][]string{{"principal", p.Name}, {"state", stateOf(p)}}}
	for _, g := range p.Grants {
		s.Rows = append(s.Rows, []string{"grant", strings.Join(g.Rights, ",") + " on " + place(g.Prefix)})
	}
	for _, subject := range p.Subjects {
		s.Rows = append(s.Rows, []string{"certificates of", subject})
	}
	if !p.Since.IsZero() {
		s.Rows = append(s.Rows, []string{"certificates since", term.ShownTime(p.Since)})
	}
	return s
}

func accessWhoamiCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:               "whoami",
		Short:             "Show who you are to the nodes, and what you may do",
		Example:           "  fencekv access whoami --auth-token-file bill.secret",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.caller()
			if err != nil {
				return err
			}
			me, err := cli.Call(cmd.Context(), c, c.Whoami)
			if err != nil {
				return err
			}
			return a.ShowAs(me, func() term.Sheet {
				a.warnOpen(me.AccessControl)
				s := callerSheet(me)
				s.Rows = append(s.Rows, []string{"credential", me.Credential})
				if me.Issuer != "" {
					s.Rows = append(s.Rows, []string{"login of", me.Subject + " at " + me.Issuer})
				}
				if !me.Expires.IsZero() {
					s.Rows = append(s.Rows, []string{"until", term.ShownTime(me.Expires)})
				}
				return s
			})
		},
	}
}

// accessNow is who may do what at the moment.
type accessNow struct {
	wire.Access
	at time.Time // by the clock of the node, rounded up to a second
}

// access returns who may do what.
func access(ctx context.Context, c *cli.Caller) (*accessNow, error) {
	ctx, trace := calltrace.Start(ctx)
	all, err := cli.Call(ctx, c, c.Access)
	if p, ok := errors.AsType[*cli.Refusal](err); ok && p.Code == wire.CodeForbidden {
		p.Detail += ". Or run this on the machine of a node, with --data and its data directory"
	}
	if err != nil {
		return nil, err
	}
	date, err := http.ParseTime(trace.Header.Get("Date"))
	if err != nil {
		return nil, fmt.Errorf("read the time in the response: %w", err)
	}
	return &accessNow{*all, date.Add(time.Second)}, nil
}

// findCaller returns a principal or a person. Callers who may not see the others can still see themselves.
func (a *accessApp) findCaller(ctx context.Context, c *cli.Caller, name string) (*wire.Caller, error) {
	now, err := access(ctx, c)
	if err == nil {
		a.noteNamesakes(now, name)
		return now.describe(name)
	}
	me, failed := cli.Call(ctx, c, c.Whoami)
	if failed != nil || me.Name != name && (name == "" || !strings.EqualFold(me.Person.Name, name)) {
		return nil, err
	}
	return me, nil
}

func (now *accessNow) principal(name string) (wire.Principal, error) {
	i := slices.IndexFunc(now.Principals, func(p wire.Principal) bool { return p.Name == name })
	if i < 0 {
		return wire.Principal{Name: name}, fmt.Errorf("principal %s: %w\nfencekv access grant creates it", term.Printable(name), cli.ErrNotFound)
	}
	return now.Principals[i], nil
}

// voidRevoked completes a change in which principals are revoked or enabled again. They never get back the
// secrets that they had, or the certificates that a node has accepted until now.
func (now *accessNow) voidRevoked(change *wire.AccessChange) {
	for i := range change.Principals {
		p := &change.Principals[i]
		was, _ := now.principal(p.Name)
		if isRevoked(p) && !isRevoked(&was) && p.Since.Before(now.at) {
			p.Since = now.at
		}
		if isRevoked(p) || isRevoked(&was) {
			for _, secret := range now.secretsOf(p.Name) {
				if !slices.Contains(change.RemoveCredentials, secret.ID) {
					change.RemoveCredentials = append(change.RemoveCredentials, secret.ID)
				}
			}
		}
	}
}

// awaitSince waits until new certificates are valid, if change has made the old ones void. A certificate
// has its time in whole seconds, so one from the rest of this second would be void too.
func (now *accessNow) awaitSince(change *wire.AccessChange) {
	if slices.ContainsFunc(change.Principals, func(p wire.Principal) bool { return p.Since.Equal(now.at) }) {
		time.Sleep(min(time.Until(now.at), time.Second)) // the clock of the node may be far ahead
	}
}

// isRevoked reports whether a principal has nothing left but its name. The store keeps that, because its
// certificates would count again if somebody used the name again.
func isRevoked(p *wire.Principal) bool { return p.Disabled && len(p.Grants) == 0 }

// stateOf returns a word for a principal that may do nothing, whatever its grants say.
func stateOf(p *wire.Principal) string {
	if isRevoked(p) {
		return "revoked"
	}
	return term.Mark(p.Disabled, "disabled")
}

// secretsOf returns the secrets of a principal. Those that end first come first.
func (now *accessNow) secretsOf(principal string) []wire.Credential {
	secrets := slices.DeleteFunc(slices.Clone(now.Credentials), func(c wire.Credential) bool { return c.Join != "" || c.Principal != principal })
	slices.SortStableFunc(secrets, func(a, b wire.Credential) int { return a.Expires.Compare(b.Expires) })
	return secrets
}

// principalOf returns what package fsm needs to decide about p.
func principalOf(p *wire.Principal) *fsm.Principal {
	decides := &fsm.Principal{Name: p.Name}
	for _, g := range p.Grants {
		decides.Grants = append(decides.Grants, fsm.Grant{Prefix: g.Prefix, Rights: rightsOf(g)})
	}
	return decides
}

// rightsFor returns the rights that there are on a prefix. Some are only about the whole store.
func rightsFor(prefix string) fsm.Right {
	if prefix == "" {
		return fsm.AllRights | beyondAll
	}
	return allRightsOn(prefix) | fsm.RightRollout
}

// beyondAll are the rights that "all" leaves out.
const beyondAll = fsm.RightRollout | fsm.RightAudit

// allRightsOn returns what "all" stands for. It leaves out rollout, so that a file of grants that is older
// than that right gives nobody more, and works below level 3.
func allRightsOn(prefix string) fsm.Right {
	if prefix == "" {
		return fsm.AllRights
	}
	return fsm.RightRead | fsm.RightWrite | fsm.RightLock | fsm.RightAdmin
}

func rightsOf(g wire.Grant) fsm.Right { return fsm.ParseRight(strings.Join(g.Rights, ",")) }

// place says in words what a prefix covers.
func place(prefix string) string {
	switch {
	case prefix == "":
		return "the whole store"
	case strings.HasSuffix(prefix, "/"):
		return "everything under " + term.Printable(prefix)
	}
	return "the key " + term.Printable(prefix)
}

// The empty prefix is the whole store. On the command line that takes a slash, because a shell makes an empty
// argument of any variable that is not set.
const (
	wholeStore       = "/"
	wholeStoreInFile = "''"
)

// parsePrefix returns the prefix that an argument stands for.
func parsePrefix(arg string) string {
	if arg == wholeStore {
		return ""
	}
	return arg
}
