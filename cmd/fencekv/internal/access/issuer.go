package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

func issuerCommand(a *accessApp) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "issuer",
		Short: "Let workloads log in with their tokens, and people sign in",
		Long: `Let workloads log in with a token that they already have, such as that of a
Kubernetes service account or a CI job. Register the issuer of the tokens, and
map their subjects to principals. The workload then uses --login-token-file,
--login-token-command or --login-github.

For people, register your company's provider with --return-url, and map its
groups to principals.`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(issuerSetCommand(a), issuerMapCommand(a), issuerUnmapCommand(a), issuerListCommand(a), issuerRemoveCommand(a))
	return cmd
}

func issuerSetCommand(a *accessApp) *cobra.Command {
	var audience, caFile, keysFile string
	var maxTTL time.Duration
	var signOn signOnSettings
	cmd := &cobra.Command{
		Use:   "set ISSUER URL --audience TEXT",
		Short: "Register an issuer of tokens, or change its settings",
		Long: `Register an issuer of tokens under the name ISSUER, or change its settings.
Whatever you leave out stays, and so do its mappings. To remove --ca or --keys,
set it to none. If the URL or the audience changes, its logins end.

URL must be exactly the claim iss of its tokens. Nodes fetch its keys from
there by OpenID Connect Discovery, unless you give them with --keys.

With --return-url, the issuer is only for people. The audience is then the
client's ID, and --max-ttl the length of a session, which is otherwise an hour.
A list is replaced whole.`,
		Example: `  fencekv access issuer set k8s https://kubernetes.default.svc.cluster.local \
    --audience fencekv --keys keys.json`,
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if audience == "" {
				return errors.New("an issuer needs an audience\nGive --audience a name that only this cluster uses, and ask for tokens with it.")
			}
			if err := checkTTL("max-ttl", maxTTL); err != nil {
				return err
			}
			ca, err := readIssuerFile(a, cmd, "ca", caFile, fsm.MaxIssuerCABytes)
			if err != nil {
				return err
			}
			keys, err := readIssuerFile(a, cmd, "keys", keysFile, fsm.MaxIssuerKeyBytes)
			if err != nil {
				return err
			}
			issuer := wire.Issuer{Name: args[0], URL: args[1], Audience: audience}
			var old wire.Issuer
			var warnings []string
			err = a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				old, _ = now.issuer(issuer.Name)
				issuer.Mappings, issuer.MaxTTLMs = old.Mappings, old.MaxTTLMs
				if issuer.CA, issuer.Keys, err = keepTrust(old, ca, keys); err != nil {
					return nil, err
				}
				settings, err := signOn.over(cmd, old.SignOn)
				if err != nil {
					return nil, err
				}
				issuer.SignOn, issuer.Groups = settings, old.Groups
				if cmd.Flag("max-ttl").Changed {
					issuer.MaxTTLMs = maxTTL.Milliseconds()
				}
				change := &wire.AccessChange{Issuers: []wire.Issuer{issuer}}
				warnings = now.endedLogins(change)
				return change, nil
			})
			if err != nil {
				return err
			}
			if old.Name != "" {
				a.noteReplaced(old, issuer)
			}
			if keys == nil && issuer.Keys != "" {
				warnings = append(warnings, issuer.Name+" keeps the keys that it was given. To let the nodes fetch its keys instead, add --keys none")
			}
			if signOn.NameClaim == "email" {
				warnings = append(warnings, "The claim email names only people whose address the provider marks as verified. Entra ID does not")
			}
			cli.NoteLines(a.App, warnings)
			a.tryFetch(cmd.Context(), issuer)
			switch {
			case len(issuer.Mappings)+len(issuer.Groups) > 0:
			case issuer.SignOn != nil:
				cli.Notef(a.App, "Nobody can sign in with it yet. Run: %s\n", a.Flags.Advise("fencekv access issuer map %s GROUP NAME --group", issuer.Name))
			default:
				cli.Notef(a.App, "Nobody can log in with it yet. Run: %s\n", a.Flags.Advise("fencekv access issuer map %s SUBJECT NAME", issuer.Name))
			}
			return a.say(issuer, fmt.Sprintf("%s is the issuer %s, for the audience %s\n", issuer.Name, term.Printable(issuer.URL), term.Printable(audience)))
		},
	}
	cmd.Flags().StringVar(&audience, "audience", "", "`text` that tokens must have in their claim aud")
	cmd.Flags().StringVar(&caFile, "ca", "", "`file` with the CA certificates to trust when keys are fetched; - for standard input")
	cmd.Flags().StringVar(&keysFile, "keys", "", "`file` with its public keys, as a JSON Web Key Set or in PEM; - for standard input")
	cmd.Flags().DurationVar(&maxTTL, "max-ttl", 0, "let access login --ttl outlast the token, up to this time")
	signOn.define(cmd)
	return cmd
}

// keepTrust returns the CA and the keys of an issuer after a change. Those that are nil stay as in old.
func keepTrust(old wire.Issuer, ca, keys *string) (nextCA, nextKeys string, err error) {
	nextCA, nextKeys = old.CA, old.Keys
	if keys != nil {
		nextKeys = *keys
	}
	if nextKeys != "" {
		nextCA = "" // it is only for fetching keys
	}
	if ca != nil {
		nextCA = *ca
	}
	if keys == nil && nextKeys != "" && nextCA != "" {
		return "", "", fmt.Errorf("%s was given its keys, so it needs no --ca\nTo let the nodes fetch its keys instead, add --keys none", old.Name)
	}
	return nextCA, nextKeys, nil
}

// noteReplaced prints the settings of an issuer that have gone and come.
func (a *accessApp) noteReplaced(old, next wire.Issuer) {
	changes := tree.Compare(issuerTree([]wire.Issuer{old}), issuerTree([]wire.Issuer{next}), true)
	fmt.Fprint(a.Stderr, accessDiff(a.ScreenOf(a.Stderr), changes).String())
	if old.SignOn == nil || next.SignOn == nil {
		return
	}
	for _, address := range old.SignOn.ReturnURLs {
		if !slices.Contains(next.SignOn.ReturnURLs, address) {
			cli.Notef(a.App, "warning: nobody can sign in at %s any more. To keep an address, repeat its --return-url\n", term.Printable(address))
		}
	}
}

func checkTTL(flag string, ttl time.Duration) error {
	if ttl != 0 && (ttl < time.Second || ttl > fsm.MaxLoginTTLMs*time.Millisecond) {
		return fmt.Errorf("--%s %s must be 1s to 24h", flag, ttl)
	}
	return nil
}

// tryFetch warns if a node can't fetch the keys of an issuer. That is no error, because the issuer is
// stored, and may start later.
func (a *accessApp) tryFetch(ctx context.Context, i wire.Issuer) {
	if i.Keys != "" {
		return
	}
	var check *wire.IssuerCheck
	c, err := a.caller()
	if err == nil {
		check, err = c.CheckIssuer(ctx, i.Name)
	}
	switch {
	case err != nil:
		cli.Notef(a.App, "%s is stored, but no node has tried to fetch its keys: %s\n", i.Name, term.Printable(err.Error()))
	case check.Failure != "":
		cli.Notef(a.App, "%s is stored, but the node can't fetch its keys: %s\nLogins need them. Check the URL, the CA and the node's network.\n", i.Name, term.Printable(check.Failure))
	}
}

// maxTTLOf returns "" for an issuer that allows no long logins.
func maxTTLOf(i wire.Issuer) string {
	return term.Mark(i.MaxTTLMs != 0, (time.Duration(i.MaxTTLMs) * time.Millisecond).String())
}

// readIssuerFile returns nil if the flag is not given, and an empty text for none. It refuses an empty file, which
// would stand for another source of trust.
func readIssuerFile(a *accessApp, cmd *cobra.Command, flag, path string, most int) (*string, error) {
	if !cmd.Flag(flag).Changed {
		return nil, nil
	}
	if path == cli.None {
		return new(""), nil
	}
	name, text, err := textfile.ReadArg(path, a.Stdin, most)
	if err == nil && strings.TrimSpace(string(text)) == "" {
		err = fmt.Errorf("%s is empty", name)
	}
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return new(string(text)), nil
}

func issuerMapCommand(a *accessApp) *cobra.Command {
	var group bool
	cmd := &cobra.Command{
		Use:   "map ISSUER SUBJECT NAME",
		Short: "Let the tokens with a subject log in as a principal",
		Long: `Let the tokens of ISSUER whose claim sub is exactly SUBJECT log in as the
principal NAME. There are no wildcards. A refused login names its subject.

If ISSUER is for people, that person gets the grants of NAME beside their
others. With --group, everybody in a group does. A group may have several roles.`,
		Example:           "  fencekv access issuer map k8s system:serviceaccount:shop:bill bill",
		Args:              cobra.ExactArgs(3),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if group {
				return a.mapGroup(cmd.Context(), args[0], wire.GroupMapping{Group: args[1], Principal: args[2]})
			}
			m := wire.Mapping{Subject: args[1], Principal: args[2]}
			var before string
			var isPerson bool
			err := a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				issuer, err := now.issuer(args[0])
				if err != nil {
					return nil, err
				}
				isPerson = issuer.SignOn != nil
				before = unmap(&issuer, m.Subject)
				issuer.Mappings = append(issuer.Mappings, m)
				return &wire.AccessChange{Issuers: []wire.Issuer{issuer}}, checkMapping(now.Principals, m)
			})
			if err != nil {
				return err
			}
			if isPerson {
				return a.say(m, fmt.Sprintf("The person with the subject %s has the grants of %s. For a group, pass --group\n", term.Printable(m.Subject), m.Principal))
			}
			if before != "" && before != m.Principal {
				cli.Notef(a.App, "Its logins as %s have ended\n", before)
			}
			if strings.Contains(m.Subject, "*") {
				cli.Notef(a.App, "The * in %s is no wildcard. Map each subject by itself\n", term.Printable(m.Subject))
			}
			return a.say(m, fmt.Sprintf("%s of %s logs in as %s\n", term.Printable(m.Subject), args[0], m.Principal))
		},
	}
	cmd.Flags().BoolVar(&group, "group", false, "SUBJECT is a group of people")
	return cmd
}

func issuerUnmapCommand(a *accessApp) *cobra.Command {
	var group bool
	cmd := &cobra.Command{
		Use:               "unmap ISSUER SUBJECT",
		Short:             "Remove a mapping, and end its logins",
		Example:           "  fencekv access issuer unmap k8s system:serviceaccount:shop:bill",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if group {
				return a.unmapGroup(cmd.Context(), args[0], args[1])
			}
			m := wire.Mapping{Subject: args[1]}
			var isPerson bool
			err := a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
				issuer, err := now.issuer(args[0])
				if err != nil {
					return nil, err
				}
				isPerson = issuer.SignOn != nil
				if m.Principal = unmap(&issuer, m.Subject); m.Principal == "" {
					return nil, fmt.Errorf("mapping of %s: %w\nfencekv access issuer ls lists the mappings", term.Printable(m.Subject), cli.ErrNotFound)
				}
				return &wire.AccessChange{Issuers: []wire.Issuer{issuer}}, nil
			})
			if err != nil {
				return err
			}
			if isPerson {
				return a.say(m, fmt.Sprintf("%s of %s keeps only the roles of their groups\n", term.Printable(m.Subject), args[0]))
			}
			return a.say(m, fmt.Sprintf("%s of %s can't log in as %s any more, and its logins have ended\n", term.Printable(m.Subject), args[0], m.Principal))
		},
	}
	cmd.Flags().BoolVar(&group, "group", false, "SUBJECT is a group of people, which loses all its roles at once")
	return cmd
}

func issuerRemoveCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:               "remove ISSUER",
		Short:             "Remove an issuer with its mappings, and end its logins",
		Example:           "  fencekv access issuer remove k8s",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			var issuer wire.Issuer
			err := a.changeAccess(cmd.Context(), func(now *accessNow) (_ *wire.AccessChange, err error) {
				issuer, err = now.issuer(args[0])
				return &wire.AccessChange{RemoveIssuers: args}, err
			})
			if err != nil {
				return err
			}
			return a.say(issuer, fmt.Sprintf("%s is removed, with its mappings (%d) and their logins\n", issuer.Name, len(issuer.Mappings)+len(issuer.Groups)))
		},
	}
}

func issuerListCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:               "ls",
		Short:             "List issuers and their mappings",
		Example:           "  fencekv access issuer ls",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			now, err := a.access(cmd.Context())
			if err != nil {
				return err
			}
			body := struct {
				Issuers []wire.Issuer `json:"issuers"`
			}{append([]wire.Issuer{}, now.Issuers...)}
			return a.ShowAs(body, func() term.Sheet {
				s := term.Sheet{Head: []string{"issuer", "subject", "principal", "audience", "keys", "url"}}
				if slices.ContainsFunc(now.Issuers, func(i wire.Issuer) bool { return i.MaxTTLMs != 0 }) {
					s.Head = append(s.Head, "max ttl")
				}
				for _, i := range now.Issuers {
					for _, m := range i.Groups {
						i.Mappings = append(i.Mappings, wire.Mapping{Subject: "group " + m.Group, Principal: m.Principal})
					}
					if len(i.Mappings) == 0 {
						i.Mappings = []wire.Mapping{{Subject: "none"}}
					}
					for _, m := range i.Mappings {
						row := []string{i.Name, m.Subject, m.Principal, i.Audience, cmp.Or(term.Mark(i.Keys != "", "given"), "fetched"), i.URL, maxTTLOf(i)}
						s.Rows = append(s.Rows, row[:len(s.Head)])
					}
				}
				return s
			})
		},
	}
}

func (now *accessNow) issuer(name string) (wire.Issuer, error) {
	i := slices.IndexFunc(now.Issuers, func(i wire.Issuer) bool { return i.Name == name })
	if i < 0 {
		return wire.Issuer{}, fmt.Errorf("issuer %s: %w\nfencekv access issuer ls lists the issuers", term.Printable(name), cli.ErrNotFound)
	}
	return now.Issuers[i], nil
}

// unmap removes the mapping of a subject. It returns its principal, or "" if there was none.
func unmap(issuer *wire.Issuer, subject string) (principal string) {
	if i := slices.IndexFunc(issuer.Mappings, func(m wire.Mapping) bool { return m.Subject == subject }); i >= 0 {
		principal = issuer.Mappings[i].Principal
		issuer.Mappings = slices.Delete(slices.Clone(issuer.Mappings), i, i+1)
	}
	return principal
}

// checkMapping refuses a mapping that the store would drop.
func checkMapping(principals []wire.Principal, m wire.Mapping) error {
	if !slices.ContainsFunc(principals, func(p wire.Principal) bool { return p.Name == m.Principal && !isRevoked(&p) }) {
		return fmt.Errorf("principal %s of the subject %s: %w\nGive it a grant first", term.Printable(m.Principal), term.Printable(m.Subject), cli.ErrNotFound)
	}
	return nil
}

// loginRows returns the groups and subjects that log in as a principal, for its sheet.
func (now *accessNow) loginRows(principal string) (rows [][]string) {
	for _, i := range now.Issuers {
		for _, m := range i.Groups {
			if m.Principal == principal {
				rows = append(rows, []string{"people in", m.Group + " at " + i.Name})
			}
		}
		for _, m := range i.Mappings {
			if m.Principal == principal {
				rows = append(rows, []string{"logins of", m.Subject + " at " + i.Name})
			}
		}
	}
	return rows
}
