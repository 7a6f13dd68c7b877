//go:build unix

package harness

import (
	"context"
	"crypto/x509"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// Node is one fencekv process with its data directory, and the proxies in front of it. Kill and
// Start bring it back with the same data at the same addresses.
type Node struct {
	*local.Node          // its methods that return errors are hidden by those that fail the test
	Client               // speaks to the process itself
	Proxy       *Proxy   // in front of the port for clients; nil in a cluster of StartProduction
	Peers       *Proxy   // in front of the port for nodes; nil unless the cluster is one of StartApart
	Machine     *Machine // nil unless the cluster is one of StartProduction

	t     testing.TB
	host  *host // nil unless the cluster is one of StartOnNetwork or StartProduction
	admin *admin
}

// connect makes the client and the proxy for the address that the node listens on.
func (n *Node) connect() {
	n.t.Helper()
	n.Client, n.Proxy = NewClient(n.t, n.Endpoint()), newProxy(n.t, n.Flag("--http"))
	if file := n.Flag("--tls-ca"); file != "" {
		n.Client.Trust(readCAs(n.t, file))
	}
	if n.admin != nil {
		n.Client.Secret, n.Proxy.Secret = n.admin.secret.Text, n.admin.secret.Text
	}
}

func readCAs(t testing.TB, file string) *x509.CertPool {
	t.Helper()
	roots := x509.NewCertPool()
	if text, err := os.ReadFile(file); err != nil || !roots.AppendCertsFromPEM(text) {
		t.Fatalf("%s has no certificate: %v", file, err)
	}
	return roots
}

// Start starts the process. It does not wait for it.
func (n *Node) Start() {
	n.t.Helper()
	if err := n.Node.Start(); err != nil {
		n.t.Fatal(err)
	}
}

// Kill ends the process with SIGKILL. Nothing is flushed or closed. Unlike after a power cut, what
// it wrote stays in the page cache of the kernel.
func (n *Node) Kill() {
	n.t.Helper()
	n.signal(syscall.SIGKILL)
	n.gone()
}

// Crash is Kill for a process that may already have ended.
func (n *Node) Crash() {
	n.t.Helper()
	_ = n.Signal(syscall.SIGKILL) // fails if it has ended
	n.gone()
}

// Stop asks the process to stop and waits until it has.
func (n *Node) Stop() {
	n.t.Helper()
	n.signal(syscall.SIGTERM)
	n.gone()
}

func (n *Node) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.Signal(s); err != nil {
		n.t.Fatal(err)
	}
}

func (n *Node) gone() {
	n.t.Helper()
	select {
	case <-n.Ended():
	case <-time.After(Patience):
		n.t.Fatalf("%s does not end", n.Name)
	}
}

// Endpoint returns the base URL for clients.
func (n *Node) Endpoint() string {
	if n.Machine != nil {
		return n.URL
	}
	return n.Node.Endpoint()
}

// Data returns the path under which the test finds the data directory.
func (n *Node) Data() string {
	if n.Machine != nil {
		return n.Machine.Path(DataDir)
	}
	return n.Node.Data()
}

// Ready reports whether the node says that it is ready.
func (n *Node) Ready() bool {
	if n.Machine == nil {
		return n.Node.Ready()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	a, err := n.Do(ctx, "GET", "/readyz", nil, nil)
	return err == nil && a.Status == http.StatusOK
}

// AwaitReady waits until the node is ready, and fails the test at once when the process ends.
func (n *Node) AwaitReady() {
	n.t.Helper()
	if n.Machine == nil {
		ctx, cancel := context.WithTimeout(context.Background(), Patience)
		defer cancel()
		must(n.t, n.Node.AwaitReady(ctx))
		return
	}
	Await(n.t, n.Name+" to be ready", func() bool {
		if !n.Runs() {
			n.t.Fatalf("%s exited before it was ready", n.Name)
		}
		return n.Ready()
	})
}
