package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

const day = 24 * time.Hour

// lifetime is the flag --ttl of secrets. 0 stands for ever.
type lifetime time.Duration

const defaultLifetime = lifetime(90 * day)

// String implements pflag.Value.
func (l *lifetime) String() string {
	if d := time.Duration(*l); d%day != 0 {
		return strings.TrimSuffix(d.String(), "0m0s")
	}
	return fmt.Sprintf("%dd", time.Duration(*l)/day)
}

// Type implements pflag.Value.
func (l *lifetime) Type() string { return "time" }

// Set implements pflag.Value.
func (l *lifetime) Set(text string) error {
	d, err := cli.ParseDays(text)
	if err != nil {
		return err
	}
	*l = lifetime(d)
	return nil
}

// end returns when a secret ends that is made now.
func (l lifetime) end() time.Time {
	if l == 0 {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(l)).UTC().Truncate(time.Second)
}

// newSecret is the output of -o json.
type newSecret struct {
	wire.Credential
	Secret string `json:"secret"`
}

func accessSecretCommand(a *accessApp) *cobra.Command {
	ttl := defaultLifetime
	cmd := &cobra.Command{
		Use:   "secret NAME [FILE]",
		Short: "Make a new secret for a principal",
		Long: `Make a new secret for a principal, and write it to FILE. Without FILE, print it.
The cluster stores only its hash, so it can't be shown again. Use it with
--auth-token-file FILE, or in ` + cli.EnvAuthToken + `.

Older secrets stay valid until they expire, or you revoke them by their ID.

Only you can read a new file. An existing one keeps its owner and mode, but if
every user could read it, only its owner can from now on.`,
		Example:           "  fencekv access secret bill bill.secret --ttl 90d",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: cli.ByPosition(cobra.NoFileCompletions, cli.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			secret := wire.NewSecret()
			c := wire.Credential{ID: secret.ID, Principal: args[0], Expires: ttl.end()}
			add := func() error {
				return a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
					p, err := now.principal(c.Principal)
					if isRevoked(&p) {
						err = fmt.Errorf("%s was revoked, so a secret would be of no use\nfencekv access grant enables it again", p.Name)
					}
					return addSecret(c, secret), err
				})
			}
			return a.deliver(args[1:], c, secret, add)
		},
	}
	cmd.Flags().Var(&ttl, "ttl", "how long it is valid, such as 90d or 12h; 0 for no expiry")
	return cmd
}

func accessNewSecretCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:   "new-secret FILE",
		Short: "Make the first secret of admin before there is a cluster",
		Long: `Make the first secret of admin before there is a cluster, and write it to FILE.
FILE must not exist. No node is asked. Start all nodes of the new cluster with:

  fencekv serve --admin-secret-file FILE`,
		Example:           "  fencekv access new-secret admin.secret",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles),
		RunE: func(_ *cobra.Command, args []string) error {
			if old, err := os.Stat(args[0]); err == nil && old.Size() > 0 { // an empty file may come from mktemp
				return fmt.Errorf("%s already exists, and may be the only secret of a cluster\n"+
					"Choose another name, or delete it. A cluster that exists gets a new secret with fencekv access reset-admin", term.Printable(args[0]))
			}
			secret := wire.NewSecret()
			if err := a.writeSecret(args[0], secret, func() error { return nil }); err != nil {
				return err
			}
			return a.say(wire.Credential{ID: secret.ID}, a.describeSecretFile(args[0], secret.ID, ""))
		},
	}
}

func accessJoinSecretCommand(a *accessApp) *cobra.Command {
	ttl := lifetime(time.Hour)
	cmd := &cobra.Command{
		Use:   "join-secret NODE [FILE]",
		Short: "Make a secret with which one new node can join",
		Long: `Make a secret with which one new node can join, under the name NODE. It works
once. Copy FILE to the machine of the node, and start it there with:

  fencekv serve --name NODE --join URL --join-secret-file FILE

A node that has --peers needs no --join.

If you trust the nodes because of --cacert, the secret names their CA. So a
node with --join can trust them without --tls-ca.`,
		Example:           "  fencekv access join-secret n4 n4.secret",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: cli.ByPosition(cobra.NoFileCompletions, cli.CompleteFiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			secret := wire.NewSecret()
			ca, err := a.presentedCA(cmd.Context())
			if err != nil {
				return err
			}
			if ca != nil {
				secret = secret.WithCA(*ca)
			}
			c := wire.Credential{ID: secret.ID, Join: args[0], Expires: ttl.end()}
			return a.deliver(args[1:], c, secret, func() error {
				return a.changeAccess(cmd.Context(), func(*accessNow) (*wire.AccessChange, error) { return addSecret(c, secret), nil })
			})
		},
	}
	cmd.Flags().Var(&ttl, "ttl", "how long it is valid")
	return cmd
}

// presentedCA returns the CA that a new node should trust. It returns nil if the nodes present none or
// speak no TLS, or if this command trusts them because the system does. Then the system of the new node
// should do so, too.
func (a *accessApp) presentedCA(ctx context.Context) (*certs.Pin, error) {
	if a.Flags.Tls.CA == "" {
		return nil, nil
	}
	transport, err := client.NewTransport(a.Flags.Tls)
	if err != nil {
		return nil, err
	}
	nodes := &http.Client{Transport: transport, Timeout: a.Flags.Timeout}
	defer nodes.CloseIdleConnections()
	var failed error
	for _, endpoint := range a.Flags.Endpoints {
		var route envproxy.Route
		request, err := http.NewRequestWithContext(route.Track(ctx), http.MethodGet, endpoint+wire.RouteHealth, nil)
		if err != nil {
			return nil, err
		}
		answer, err := nodes.Do(request)
		if err != nil {
			failed = errors.Join(failed, route.Explain(err))
			continue // the next one may be up
		}
		_ = answer.Body.Close()
		if answer.TLS == nil {
			return nil, nil
		}
		ca := certs.PinOf(answer.TLS)
		if ca == nil {
			cli.Notef(a.App, "The secret names no CA, because %s presents none. Start the new node with --tls-ca, too\n", endpoint)
		}
		return ca, nil
	}
	return nil, fmt.Errorf("ask the nodes for their CA: %w", failed)
}

func addSecret(c wire.Credential, secret wire.Secret) *wire.AccessChange {
	c.Sum = secret.Sum[:]
	return &wire.AccessChange{Credentials: []wire.Credential{c}}
}

// deliver adds a secret to the store, and writes it to a file if there is one, or else to standard
// output.
func (a *accessApp) deliver(file []string, c wire.Credential, secret wire.Secret, add func() error) error {
	if len(file) == 1 {
		if err := a.writeSecret(file[0], secret, add); err != nil {
			return err
		}
		return a.say(c, a.describeSecretFile(file[0], c.ID, ", valid until "+term.ShownTime(c.Expires)))
	}
	if err := add(); err != nil {
		return err
	}
	cli.Notef(a.App, "The new secret has the ID %s, and is valid until %s. It is shown only this once:\n", c.ID, term.ShownTime(c.Expires))
	return a.say(newSecret{c, secret.Text}, secret.Text+"\n")
}

// describeSecretFile returns the line for standard output. The one that scripts read could pass for a leak in a
// log, so it gets an explanation on stderr.
func (a *accessApp) describeSecretFile(path, id, validity string) string {
	if screen := a.ScreenOf(a.Stdout); screen.IsTerminal() {
		return screen.Wrap(wroteSecret(path, id, validity))
	}
	if a.Flags.Output != cli.AsJSON {
		cli.Notef(a.App, "%s is only the ID of the new secret, and is safe to show\n", id)
	}
	return fmt.Sprintf("%s has the secret %s%s\n", path, id, validity)
}

func wroteSecret(path, id, validity string) string {
	return fmt.Sprintf("Wrote a new secret to %s%s. Its ID is %s\n", path, validity, id)
}

// writeSecret writes a secret to a file that not everybody can read. It calls add when the secret is on
// disk, but an old one in the file stays until the new one is valid.
func (a *accessApp) writeSecret(path string, secret wire.Secret, add func() error) error {
	old, _ := os.Stat(path) // nil for none
	file, err := safefile.New(path, 0o600, true, strings.NewReader(secret.Text+"\n"))
	if err != nil {
		return err
	}
	if err := add(); err != nil {
		return errors.Join(err, file.Discard())
	}
	if old != nil && safefile.IsPublic(old.Mode()) {
		cli.Notef(a.App, "Every user of this machine could read %s. Now only its owner can\n", path)
	} else {
		defer safefile.WatchReaders(a.ShowWarnings, path)()
	}
	return file.Replace()
}

func accessSwitchCommand(a *accessApp, on bool) *cobra.Command {
	change := wire.AccessChange{AccessControl: &on}
	cmd := &cobra.Command{
		Use:   "enable --data DIR [FILE]",
		Short: "Switch access control on",
		Long: `Switch access control on. From then on, requests without a credential are
refused. Run it on the machine of a node.

If nobody has a secret with the access right yet, it makes the principal admin
and writes its secret to FILE, by default DIR/` + server.AdminSecretFile + `. If DIR is
encrypted, that needs a FILE elsewhere.`,
		Example:           "  fencekv access enable --data /var/lib/fencekv",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles),
	}
	done := "Access control is on. Requests without a credential are refused\n"
	if !on {
		const effect = `On a node that listens on loopback, everybody may do everything but change that.
A node on a network or behind a proxy refuses all clients, unless it runs with
--insecure-allow-plaintext. To let them in again, run fencekv access enable.`
		cmd.Use, cmd.Short, cmd.Long = "disable --data DIR", "Switch access control off", "Switch access control off.\n\n"+effect
		cmd.Example = "  fencekv access disable --data /var/lib/fencekv"
		cmd.Args, cmd.ValidArgsFunction = cobra.NoArgs, cobra.NoFileCompletions
		done = "Access control is off.\n" + effect + "\n"
	}
	cmd.RunE = func(cmd *cobra.Command, file []string) error {
		if a.data == "" {
			return errNoData
		}
		err := a.changeAccess(cmd.Context(), func(now *accessNow) (*wire.AccessChange, error) {
			if on && !hasAdministrator(now) {
				return nil, errNoAdministrator
			}
			return &change, nil
		})
		if errors.Is(err, errNoAdministrator) {
			if err = a.resetAdmin(cmd.Context(), change, file); err == nil && slices.Contains(file, "-") {
				cli.Notef(a.App, "%s", done) // standard output has only the secret
				return nil
			}
		}
		if err != nil {
			return err
		}
		return a.say(change, done)
	}
	return cmd
}

func accessResetCommand(a *accessApp) *cobra.Command {
	return &cobra.Command{
		Use:   "reset-admin --data DIR [FILE]",
		Short: "Make a new secret for admin if it is lost or stolen",
		Long: `Make a new secret for the principal admin, and write it to FILE. All its older
secrets and certificates are void. It gets all rights again.

The default for FILE is DIR/` + server.AdminSecretFile + `, unless DIR is encrypted. With - as
FILE, it prints the secret.

Run it on the machine of a node. More than half of the nodes must be up.`,
		Example:           "  fencekv access reset-admin --data /var/lib/fencekv",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteFiles),
		RunE: func(cmd *cobra.Command, file []string) error {
			if a.data == "" {
				return errNoData
			}
			return a.resetAdmin(cmd.Context(), wire.AccessChange{}, file)
		},
	}
}

const adminName = "admin"

var (
	errNoData          = errors.New("give the data directory of the node on this machine with --data")
	errNoAdministrator = errors.New("nobody could manage access")
)

// hasAdministrator reports whether somebody has a secret that gives the right to change access.
func hasAdministrator(now *accessNow) bool {
	for _, p := range now.Principals {
		if !p.Disabled && principalOf(&p).GrantFor(fsm.RightAccess, "") != nil && len(now.secretsOf(p.Name)) > 0 {
			return true
		}
	}
	return false
}

// resetAdmin makes a new secret for the principal admin, together with another change.
func (a *accessApp) resetAdmin(ctx context.Context, change wire.AccessChange, file []string) error {
	secret, path := wire.NewSecret(), filepath.Join(a.data, server.AdminSecretFile)
	if len(file) == 1 {
		path = file[0]
	}
	if path != "-" && datadir.Contains(a.data, path, true) && datadir.Summarize(a.data).Format == datadir.EncryptedFormat {
		return fmt.Errorf("%s is encrypted, and the new secret of admin would lie there as plain text\n"+
			"Name a file elsewhere after the command, such as ~/admin.secret, or - to print it. Nothing was changed", a.data)
	}
	add := func() error {
		return a.changeAccess(ctx, func(now *accessNow) (*wire.AccessChange, error) {
			admin, _ := now.principal(adminName)
			admin.Grants, admin.Disabled, admin.Since = withRights(nil, "", fsm.AllRights), false, now.at
			next := change
			for _, old := range now.secretsOf(adminName) {
				next.RemoveCredentials = append(next.RemoveCredentials, old.ID)
			}
			next.Principals = []wire.Principal{admin}
			next.Credentials = []wire.Credential{{ID: secret.ID, Principal: adminName, Sum: secret.Sum[:]}}
			return &next, nil
		})
	}
	if path == "-" {
		if err := add(); err != nil {
			return err
		}
		cli.Notef(a.App, "This is the new secret of admin. No older one is valid:\n")
		return a.say(newSecret{wire.Credential{ID: secret.ID, Principal: adminName}, secret.Text}, secret.Text+"\n")
	}
	err := a.writeSecret(path, secret, add)
	if err == nil {
		cli.Notef(a.App, "%s has the new secret of admin. No older one is valid\n", path)
	}
	return err
}
