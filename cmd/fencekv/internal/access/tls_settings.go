package access

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

const settingsFile = "fencekv.yaml"

// packagePaths are the settings that all machines share. They fit the files in deploy/systemd.
const packagePaths = `data: /var/lib/fencekv
tls-cert: /etc/fencekv/tls/cert.pem
tls-key: /etc/fencekv/tls/key.pem
tls-ca: /etc/fencekv/tls/ca.pem
tls-client-ca: /etc/fencekv/tls/ca.pem
admin-secret-file: /etc/fencekv/admin.secret
join-secret-file: /etc/fencekv/join.secret
`

var hostName = regexp.MustCompile(`^[\w.-]+$`)

// machines are the nodes of a cluster, each on its own machine.
type machines struct {
	dir   string              // of the CA
	names []string            // in the order of the command line
	hosts map[string][]string // by name. Other nodes use the first
}

// check refuses nodes whose settings would not make one cluster.
func (m machines) check() error {
	if len(m.names) == 0 {
		return errors.New("--settings needs a --node for each node of the cluster")
	}
	owners := map[string]string{}
	for _, name := range m.names {
		host := strings.ToLower(m.hosts[name][0])
		switch owner := owners[host]; {
		case !isOneHost(host):
			return fmt.Errorf("--node %s: other nodes can't connect to %q\nBegin with a host name or an IP address, without scheme, port or wildcard", name, host)
		case owner == name:
			return fmt.Errorf("--node %s is given twice", name)
		case owner != "":
			return fmt.Errorf("--settings needs a machine for each node, but %s and %s are both at %s\n"+
				"To try them on one machine, leave out --settings. The command then prints how to start them", owner, name, host)
		}
		owners[host] = name
	}
	known, err := os.ReadDir(filepath.Join(m.dir, "nodes"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, node := range known {
		if name := node.Name(); node.IsDir() && m.hosts[name] == nil {
			return fmt.Errorf("--settings needs all nodes, or the new ones would form a second cluster\nAdd --node %s=HOST, or delete %s if that node is gone",
				name, filepath.Join(m.dir, "nodes", name))
		}
	}
	return nil
}

// writeSettings puts a settings file beside each node's certificate. It never replaces one, because
// operators edit them.
func (m machines) writeSettings(out io.Writer, ca *authority.Authority) error {
	fmt.Fprintln(out)
	for _, name := range m.names {
		text, err := m.settings(name)
		if err != nil {
			return err
		}
		path := filepath.Join(m.dir, "nodes", name, settingsFile)
		switch old, err := os.ReadFile(path); {
		case errors.Is(err, fs.ErrNotExist):
			if err := durable.WriteFile(path, 0o600, func(f *os.File) error { _, err := f.Write(text); return err }); err != nil {
				return err
			}
			fmt.Fprintf(out, "made  %s\n", path)
		case err != nil:
			return err
		case bytes.Contains(old, text):
			fmt.Fprintf(out, "kept  %s\n", path)
		default:
			fmt.Fprintf(out, "kept  %s, which differs. For a new one, delete it and run this again\n", path)
		}
	}
	_, err := fmt.Fprintf(out, `
Keep %s safe and off the nodes: it can make certificates for anybody.
On each node's machine, %s belongs in /etc/fencekv, and the .pem files in
/etc/fencekv/tls. The steps are in /usr/share/doc/fencekv/docs/setup/install.md there.
`, ca.CAKey(), settingsFile)
	return err
}

// settings returns a node's file for fencekv serve --config.
func (m machines) settings(name string) ([]byte, error) {
	var s struct {
		Name          string            `yaml:"name"`
		HTTP          string            `yaml:"http"`
		Raft          string            `yaml:"raft"`
		AdvertiseRaft string            `yaml:"advertise-raft,omitempty"`
		AllowHosts    []string          `yaml:"allow-hosts,omitempty"`
		Peers         map[string]string `yaml:"peers"`
	}
	host, others := m.hosts[name][0], m.hosts[name][1:]
	s.Name, s.HTTP, s.Raft = name, net.JoinHostPort(host, "8700"), net.JoinHostPort(host, "8701")
	if net.ParseIP(host) == nil {
		// A machine may resolve its own name to an address that no other can reach, as Debian does.
		s.HTTP, s.Raft, s.AdvertiseRaft = "0.0.0.0:8700", "0.0.0.0:8701", s.Raft
	}
	s.AllowHosts = slices.DeleteFunc(slices.Clone(others), func(host string) bool { return !isOneHost(host) })
	s.Peers = map[string]string{}
	for peer, hosts := range m.hosts {
		s.Peers[peer] = "https://" + net.JoinHostPort(hosts[0], "8700")
	}
	text, err := yaml.Marshal(s)
	return append(text, packagePaths...), err
}

// isOneHost reports whether host is a name or an address to which others can connect.
func isOneHost(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return !ip.IsUnspecified()
	}
	return hostName.MatchString(host)
}
