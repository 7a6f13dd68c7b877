package access

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/safefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/internal/sys/datadir"
	"github.com/fencekv/fencekv/internal/text/shell"
)

func TlsCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tls",
		Short: "Make certificates for nodes and clients",
		Long: `Make certificates for nodes and clients, if you have no certificate authority
(CA) of your own. They are files in a directory; no node is asked.`,
		Args: cobra.NoArgs,
	}
	var nodes, clients []string
	var settings bool
	initialize := &cobra.Command{
		Use:   "init DIR --node NAME=HOST[,HOST] [--client NAME]",
		Short: "Make a CA and certificates in DIR, or add certificates",
		Long: `Make a CA in DIR, and a certificate for each node and client. If DIR has a CA,
use that one, and make only the certificates that are missing or lack a HOST.

HOST is a DNS name or an IP address at which others reach the node.

With --settings, name all nodes of the cluster. Each also gets a fencekv.yaml
for a machine with the fencekv package. Other nodes use its first HOST. It
listens there if that is an IP address, and otherwise on all addresses.`,
		Example: "  fencekv tls init tls --node n1=10.0.0.1,n1.example --node n2=10.0.0.2",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			defer watchTLSFiles(a, args[0])()
			return initTLS(a, args[0], nodes, clients, settings)
		},
	}
	initialize.Flags().StringArrayVar(&nodes, "node", nil, "make a certificate for this node; `NAME=HOST,HOST`")
	initialize.Flags().StringArrayVar(&clients, "client", nil, "make a certificate for the principal `NAME`")
	initialize.Flags().BoolVar(&settings, "settings", false, "also write each node's settings file, unless it has one")
	renew := &cobra.Command{
		Use:     "renew DIR",
		Short:   "Renew the certificates that expire within three months",
		Example: "  fencekv tls renew tls",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			ca, err := authority.Open(args[0])
			if err != nil {
				return err
			}
			defer watchTLSFiles(a, args[0])()
			return renewTLS(a.Stdout, ca)
		},
	}
	var copied bool
	rotate := &cobra.Command{
		Use:   "rotate-ca DIR",
		Short: "Replace the CA, in three steps without an interruption",
		Long: `Replace the CA in three steps:

  1. A new CA is made. Everybody trusts both.
  2. All certificates are issued again, by the new CA.
  3. Nobody trusts the old CA any more.

After each step, copy the files to the nodes and clients. Then take the next
step with --copied. Without it, a rotation that has begun stays where it is.`,
		Example: `  fencekv tls rotate-ca tls
  fencekv tls rotate-ca tls --copied`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			defer watchTLSFiles(a, args[0])()
			return rotateCA(a.Stdout, args[0], copied)
		},
	}
	rotate.Flags().BoolVar(&copied, "copied", false, "all nodes and clients have the files of the last step")
	cmd.AddCommand(initialize, renew, rotate, tlsRequestCommand(a))
	return cmd
}

// watchTLSFiles is safefile.WatchReaders for the files of an authority. It writes them for this user alone.
func watchTLSFiles(a *cli.App, dir string) (check func()) {
	var paths []string
	for _, pattern := range []string{"*", "nodes/*/*", "clients/*/*"} {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // it fails only for a bad pattern
		for _, name := range names {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return safefile.WatchReaders(a.ShowWarnings, paths...)
}

func tlsRequestCommand(a *cli.App) *cobra.Command {
	var name, data string
	var keyFile cli.KeyFile
	cmd := &cobra.Command{
		Use:   "request --name NAME --data DIR",
		Short: "Request a certificate between nodes from your own authority",
		Long: `Print a certificate request (CSR) for the connections between nodes. You only
need it if your company's own authority must issue their certificates.

The certificate is for the key in the data directory of the node. A new node
gets its key now, so run this as the user of the node, and with its
--encryption-key-file if it has one. Start the node with:

  fencekv serve --peer-cert FILE --peer-ca FILE`,
		Example:           "  fencekv tls request --name n1 --data /var/lib/fencekv",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(*cobra.Command, []string) error {
			if name == "" {
				return errors.New("give the name of the node with --name")
			}
			if data == "" {
				return errNoData
			}
			keys, err := keyFile.Read(a)
			if err != nil {
				return err
			}
			if warning, advice := datadir.RootWarning(data); warning != "" && datadir.Summarize(data).Format == 0 { // it gets an identity
				fmt.Fprintf(a.Stderr, "warning: %s. %s\n", term.Printable(warning), term.Printable(advice))
			}
			identity, err := cluster.OpenIdentity(data, name, keys)
			if err != nil {
				return err
			}
			request, err := identity.CertificateRequest()
			if err != nil {
				return err
			}
			_, err = a.Stdout.Write(request)
			return err
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "`name` of the node")
	cmd.Flags().StringVar(&data, "data", "", "data `directory` of the node")
	keyFile.Define(cmd, "an encrypted data directory")
	return cmd
}

func initTLS(a *cli.App, dir string, nodes, clients []string, settings bool) error {
	out := a.Stdout
	hosts := map[string][]string{}
	var names []string
	for _, node := range nodes {
		name, list, _ := strings.Cut(node, "=")
		if err := cluster.CheckNodeName(name); err != nil {
			return fmt.Errorf("--node %s: %w", node, err)
		}
		if hosts[name] = cli.SplitAtSpaces(strings.Split(list, ",")); slices.Contains(hosts[name], "") {
			return fmt.Errorf("--node %q must be NAME=HOST or NAME=HOST,HOST", node)
		}
		if strings.ContainsAny(list, `"'`) {
			return fmt.Errorf("--node %s has quotes in a host, so no client would accept the certificate\nRemove them", term.Printable(node))
		}
		if err := checkOneNode(name, hosts[name]); err != nil {
			return err
		}
		names = append(names, name)
	}
	installed := machines{dir, names, hosts}
	if settings {
		if err := installed.check(); err != nil {
			return err
		}
	}
	for _, name := range names {
		warnOfHosts(a, name, hosts[name])
	}
	ca, err := authority.Open(dir)
	created := errors.Is(err, authority.ErrNone)
	if created {
		ca, err = authority.Create(dir)
	}
	if err != nil {
		return err
	}
	var all []authority.Issued
	for _, name := range names {
		one, err := ca.Node(name, hosts[name])
		if err != nil {
			return err
		}
		all = append(all, one)
	}
	for _, name := range clients {
		one, err := ca.Client(name)
		if err != nil {
			return err
		}
		all = append(all, one)
	}
	if err := showIssued(out, ca, map[bool]string{true: "made", false: "kept"}[created], all); err != nil || len(names) == 0 {
		return err
	}
	if settings {
		return installed.writeSettings(out, ca)
	}
	known, err := ca.Nodes()
	if err != nil {
		return err
	}
	return showServeLine(a, ca, dir, names, hosts, known > len(hosts))
}

// checkOneNode refuses a list of nodes, such as --peers takes, in the place of one node's hosts.
func checkOneNode(name string, hosts []string) error {
	wrong := slices.IndexFunc(hosts, func(host string) bool { return strings.Contains(host, "=") })
	if wrong < 0 {
		return nil
	}
	right := "--node " + name + "=" + hosts[0]
	for _, host := range hosts[1:] {
		if strings.Contains(host, "=") {
			right += " --node " + host
		} else {
			right += "," + host
		}
	}
	if wrong == 0 {
		right = "--node NAME=HOST --node NAME=HOST"
	}
	return fmt.Errorf("--node %s: %q is no host\nGive each node its own flag: %s", name, hosts[wrong], right)
}

// warnOfHosts names those that no client will match. The certificate still works for the others.
func warnOfHosts(a *cli.App, name string, hosts []string) {
	for _, host := range hosts {
		if net.ParseIP(host) == nil && !hostName.MatchString(strings.TrimPrefix(host, "*.")) {
			cli.Notef(a, "warning: --node %s: %q is no host. Give a DNS name or an IP address, without scheme or port\n", name, host)
		}
	}
}

// showServeLine prints how to start the first of the new nodes. It joins a cluster if there are others, or
// else it would found a second one.
func showServeLine(a *cli.App, ca *authority.Authority, dir string, names []string, hosts map[string][]string, joins bool) error {
	out := a.Stdout
	var peers []string
	nodes := map[string]int{} // on each host
	for _, name := range names {
		host := hosts[name][0]
		peers = append(peers, name+"=https://"+net.JoinHostPort(host, strconv.Itoa(8700+10*nodes[host])))
		nodes[host]++
	}
	name, host, files := names[0], hosts[names[0]][0], "tls"
	start := shell.Command("fencekv serve --name %s", name)
	if nodes[host] > 1 {
		start += " --data " + shell.Word(name)
	}
	serve := net.JoinHostPort(host, "8700")
	fmt.Fprintf(out, "\nKeep %s safe and off the nodes: it can make certificates for anybody.\n", ca.CAKey())
	if server.IsLoopback(serve) {
		files = filepath.Join(dir, "nodes", name)
	} else {
		fmt.Fprintf(out, "Copy the files of each node to its machine, into the directory %s.\n", files)
	}
	cluster := shell.Command("--peers %s", strings.Join(peers, ","))
	if joins {
		cluster = shell.Command("--join URL --join-secret-file %s.secret", name)
		fmt.Fprintf(out, "Make a secret for each new node, with: %s\n", a.Flags.Advise("fencekv access join-secret %s %s.secret", name, name))
		fmt.Fprintln(out, "Then start it like this. URL is that of any node of the cluster:")
	} else {
		if server.IsLoopback(serve) {
			fmt.Fprintln(out, "On loopback, the cluster has no access control. For that, run fencekv access new-secret admin.secret,")
			fmt.Fprintln(out, "and give each node --admin-secret-file admin.secret.")
		}
		fmt.Fprintln(out, "Then start each node like this:")
	}
	trusted := filepath.Join(files, authority.CAFile)
	_, err := fmt.Fprintf(out, "\n%s\n", strings.Join([]string{
		start + " " + shell.Command("--http %s --raft %s", serve, net.JoinHostPort(host, "8701")),
		cluster,
		shell.Command("--tls-cert %s --tls-key %s", filepath.Join(files, authority.CertFile), filepath.Join(files, authority.KeyFile)),
		shell.Command("--tls-ca %s --tls-client-ca %s", trusted, trusted),
	}, " \\\n  "))
	return err
}

func renewTLS(out io.Writer, ca *authority.Authority) error {
	all, err := ca.Renew()
	if err != nil {
		return err
	}
	if err := showIssued(out, ca, "kept", all); err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(one authority.Issued) bool { return one.New }) {
		fmt.Fprint(out, "\nCopy the new ones to their machines. Nodes and clients notice by themselves.\n")
	}
	return nil
}

func rotateCA(out io.Writer, dir string, copied bool) error {
	ca, err := authority.Open(dir)
	if err != nil {
		return err
	}
	began := ca.Step() != authority.Settled
	if copied && !began {
		return fmt.Errorf("no rotation of the CA in %s has begun\nRun the command without --copied to begin one", dir)
	}
	rotate, state := ca.Rotate, "changed"
	if began && !copied {
		rotate, state = ca.Renew, "kept" // completes the step if it was interrupted
	}
	all, err := rotate()
	if err != nil {
		return err
	}
	if err := showIssued(out, ca, state, all); err != nil {
		return err
	}
	next := "Then run: " + shell.Command("fencekv tls rotate-ca %s --copied", dir)
	switch ca.Step() {
	case authority.Prepared:
		fmt.Fprintf(out, "\nStep 1 of 3: there is a new CA, and %s files now trust both.\nCopy them to all nodes and clients.\n%s\n", authority.CAFile, next)
	case authority.Reissued:
		fmt.Fprintf(out, "\nStep 2 of 3: all certificates are from the new CA.\nCopy them to all nodes and clients.\n%s\n", next)
	case authority.Settled:
		fmt.Fprintf(out, "\nStep 3 of 3: the old CA is no longer trusted.\nCopy the %s files to all nodes and clients. That is all.\n", authority.CAFile)
	}
	return nil
}

// showIssued lists the CA and certificates. The word state says what became of the CA's file.
func showIssued(out io.Writer, ca *authority.Authority, state string, all []authority.Issued) error {
	made := map[bool]string{true: "made", false: "kept"}
	s := term.Sheet{
		Head: []string{"", "file", "for", "expires"},
		Rows: [][]string{{state, ca.CAKey(), "CA", ca.Ends().Format(time.DateOnly)}},
	}
	for _, one := range all {
		names := slices.Clone(one.DNSNames)
		for _, ip := range one.IPAddresses {
			names = append(names, ip.String())
		}
		for _, uri := range one.URIs {
			names = append(names, uri.String())
		}
		s.Rows = append(s.Rows, []string{
			made[one.New], filepath.Join(one.Dir, authority.CertFile), strings.Join(names, " "), one.NotAfter.Format(time.DateOnly),
		})
	}
	return s.Print(out)
}
