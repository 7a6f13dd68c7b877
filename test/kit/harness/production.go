//go:build unix

package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/kit/page"
)

// withoutDNS is an nsswitch.conf with which programs look for names only in /etc/hosts.
const withoutDNS = "passwd: files\ngroup: files\nhosts: files\n"

// operatorMounts lets a program resolve the machines' names, and no others.
const operatorMounts = `
mount -n --bind "$MACHINES/hosts" /etc/hosts
mount -n --bind "$MACHINES/nsswitch.conf" /etc/nsswitch.conf
cd "$HOME"
. ./.profile`

// Production is the cluster that the commands of docs/setup/install.md and docs/setup/production.md lead to. Its
// three nodes have TLS, access control, default limits, encryption, an audit log and scheduled backups. Their
// machines are kv1.test to kv3.test. Only the shells and Dial know these names.
//
// The clients of the nodes have the administrator's secret.
type Production struct {
	*Cluster
	// Operator is "your own computer" in the manual. Its variables make fencekv the administrator of the
	// cluster. It shares the test's network and files.
	Operator *Shell

	tree     string // the root of the source
	settings string // that the test adds to those of the manual
}

// StartProduction installs a Production, and waits until all nodes are ready. Each of the flags, as in
// --raft-rtt=40ms, becomes a line of every settings file. StartProduction skips the test without root.
func StartProduction(t testing.TB, flags ...string) *Production {
	t.Helper()
	const size = 3
	p := &Production{Cluster: &Cluster{t: t, network: newNetwork(t, size)}, tree: sourceRoot(t)}
	for _, flag := range flags {
		p.settings += strings.Replace(strings.TrimPrefix(flag, "--"), "=", ": ", 1) + "\n"
	}
	var err error
	p.dir, err = os.MkdirTemp("", "fencekv") // t.TempDir is too long for sockets
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(p.dir) })
	for i := 1; i <= size; i++ {
		h := &host{network: p.network, number: i}
		m := p.newMachine(fmt.Sprint("n", i), h)
		t.Cleanup(m.stopSystemd)
		p.Nodes = append(p.Nodes, &Node{Node: m.process, Machine: m, t: t, host: h})
	}
	p.setUpOperator()
	p.Operator.Run(p.Step("setup/install", "tls init"))
	p.Operator.Run(p.Step("setup/encryption", "new-key data.key"))
	p.Operator.Write(".profile", p.Step("setup/install", "export FENCEKV_ADDR")+p.Step("setup/encryption", "export FENCEKV_"))
	for _, n := range p.Nodes {
		n.Client = p.newClient(n, p.Secret("admin"))
		n.Machine.erase()
	}
	t.Cleanup(p.end)
	p.OnMachines(p.packageScript())
	p.Bootstrap()
	return p
}

// setUpOperator makes the operator's computer, and the programs and the bucket that all computers share.
func (p *Production) setUpOperator() {
	p.t.Helper()
	home, bin := filepath.Join(p.dir, "operator"), filepath.Join(p.shared(), "bin")
	p.Operator = &Shell{t: p.t, Home: home, enter: inPrivateMounts(operatorMounts,
		"MACHINES="+p.dir, "HOME="+home, "REMOTE="+filepath.Join(p.shared(), "remote"), "PATH="+bin+":"+os.Getenv("PATH"))}
	p.Operator.Write(".profile", "")
	writeFile(p.t, filepath.Join(p.dir, "hosts"), p.hosts())
	writeFile(p.t, filepath.Join(p.dir, "nsswitch.conf"), withoutDNS)
	const share = `install -d "$1/bin"; install -d -m 777 "$1/remote"; install "$2"/* "$1/bin"
[ "$(stat -Lc %a "$3")" = 755 ] && ln -L "$3" "$1/bin/fencekv" || install "$3" "$1/bin/fencekv"`
	programs := filepath.Join(p.tree, "test/kit/harness/programs")
	if output, err := exec.Command("sh", "-ec", share, "sh", p.shared(), programs, os.Getenv(BinaryVariable)).CombinedOutput(); err != nil {
		p.t.Fatalf("%v: %s", err, output)
	}
}

// Bootstrap starts a new cluster on empty machines, with the files that the operator has.
func (p *Production) Bootstrap() {
	p.t.Helper()
	p.Operator.Run(p.Step("setup/install", "scp"))
	p.OnMachines(p.WithSettings(p.Step("setup/install", "systemctl enable")))
	p.AwaitReady()
	p.OnMachines(p.Step("setup/install", "sudo rm"))
}

// OnMachines runs a script on all nodes' machines at once. It must succeed.
func (p *Production) OnMachines(script string) {
	p.t.Helper()
	failures := make([]error, len(p.Nodes))
	var all sync.WaitGroup
	for i, n := range p.Nodes {
		all.Go(func() { _, failures[i] = n.Machine.run(script) })
	}
	all.Wait()
	must(p.t, errors.Join(failures...))
}

// WithSettings takes commands that install and start a node. It adds the settings of docs/setup/encryption.md,
// of docs/setup/production.md and of the test before the start, which saves a restart. For that it copies the
// operator's data.key to the machines.
func (p *Production) WithSettings(commands string) string {
	p.t.Helper()
	const start = "sudo systemctl"
	p.Operator.Run(p.Step("setup/encryption", "scp"))
	settings := p.Step("setup/encryption", "sudo install") + p.Step("setup/encryption", "encryption-key-file:") +
		p.Step("setup/production", "audit-log:") + p.Step("setup/production", "backup-dir:") +
		"cat >>" + SettingsFile + " <<'END'\n" + p.settings + "END\n"
	return strings.Replace(commands, start, settings+start, 1)
}

// Step returns the first block of commands with a text on a page of the manual. The machines' names
// replace the addresses 10.0.0.1 to 10.0.0.3.
func (p *Production) Step(name, text string) string {
	p.t.Helper()
	for _, block := range page.Code(p.source("docs/"+name+".md"), "sh") {
		if strings.Contains(block, text) {
			for i, n := range p.Nodes {
				block = strings.ReplaceAll(block, fmt.Sprint("10.0.0.", i+1), n.Machine.HostName)
			}
			return block
		}
	}
	p.t.Fatalf("docs/%s.md has no command with %q", name, text)
	return ""
}

// Secret returns the secret in the operator's file NAME.secret.
func (p *Production) Secret(name string) string {
	p.t.Helper()
	return strings.TrimSpace(p.Operator.Read(name + ".secret"))
}

// CA returns the file with the CAs that clients trust.
func (p *Production) CA() string { return filepath.Join(p.Operator.Home, "tls/ca.pem") }

// Dial connects the test to a machine by its name. It refuses all other hosts.
func (p *Production) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	for _, n := range p.Nodes {
		if port, found := strings.CutPrefix(address, n.Machine.HostName+":"); found {
			return new(net.Dialer).DialContext(ctx, network, n.Machine.Address+":"+port)
		}
	}
	return nil, fmt.Errorf("%s is no machine of the test", address)
}

// Caller is a plain HTTP caller, like curl. It knows one node and never retries, so it sees each error
// that a client would hide.
type Caller struct{ client Client }

// Caller returns a caller of a node. The secret may be empty.
func (p *Production) Caller(n *Node, secret string) Caller {
	p.t.Helper()
	return Caller{p.newClient(n, secret)}
}

// Call sends one request. It uses a new connection, because net/http resends a GET if an old one breaks.
func (c Caller) Call(method, path string, header Header, body any) (Answer, error) {
	return c.client.Try(method, path, header.With("Connection", "close"), body)
}

func (p *Production) newClient(n *Node, secret string) Client {
	p.t.Helper()
	c := NewClient(p.t, "https://"+n.Machine.HostName+":8700")
	c.Secret = secret
	c.Trust(readCAs(p.t, p.CA()))
	c.Through(p.Dial)
	return c
}

// hosts returns an /etc/hosts with all machines.
func (p *Production) hosts() string {
	text := "127.0.0.1 localhost\n"
	for _, n := range p.Nodes {
		text += n.Machine.Address + " " + n.Machine.HostName + "\n"
	}
	return text
}

func (p *Production) shared() string { return filepath.Join(p.dir, "shared") }

func (p *Production) source(path string) string {
	p.t.Helper()
	return readFile(p.t, filepath.Join(p.tree, path))
}

// sourceRoot finds the checkout from the directory of any of its packages.
func sourceRoot(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	must(t, err)
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "docs/setup/install.md")); err == nil {
			return dir
		}
	}
	t.Fatal("the test doesn't run in a checkout")
	return ""
}
