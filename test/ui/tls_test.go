//go:build linux

package ui

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/ops/local"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, nobody can use the console of a real cluster, where signing in needs TLS.
func TestOverTLS(t *testing.T) {
	t.Parallel()
	dir, binary := t.TempDir(), os.Getenv(harness.BinaryVariable)
	authority := filepath.Join(dir, "tls")
	if output, err := exec.Command(binary, "tls", "init", authority, "--node", "n1=127.0.0.1,kv.test").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	file := func(name string) string { return filepath.Join(authority, "nodes", "n1", name) }
	secret := wire.NewSecret().Text
	p := newTab(t)
	p.must(os.WriteFile(file("admin.secret"), []byte(secret), 0o600))
	cluster, err := local.New(local.Options{Dir: dir, Nodes: 1, Binary: binary, Flags: []string{
		"--tls-cert", file("cert.pem"), "--tls-key", file("key.pem"), "--tls-ca", file("ca.pem"),
		"--admin-secret-file", file("admin.secret"), "--allow-hosts", "kv.test",
	}})
	p.must(err)
	defer cluster.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	p.must(cluster.Start(ctx))

	p.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil) // the CA is new
	p.do(chromedp.Navigate(strings.Replace(cluster.Endpoints()[0], "127.0.0.1", "kv.test", 1) + "/ui/#/timeline"))
	p.signIn(secret)
	p.click("#story")
	p.see("A late write of worker A")
}
