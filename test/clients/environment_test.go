//go:build linux

package clients

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// The variables name a node with an expired certificate, a server without TLS and a web server before
// the node that works. If this fails, the settings of one client don't work for another, or one bad
// endpoint stops a program.
func TestSameEnvironment(t *testing.T) {
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	issued, err1 := ca.Node("n1", []string{"127.0.0.1"})
	web, err2 := ca.Client("web")
	files := issued.Files()
	valid, err3 := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	node := harness.StartProtected(t, 1, "--tls-cert", files.Cert, "--tls-key", files.Key, "--tls-ca", files.CA, "--tls-client-ca", files.CA).Nodes[0]
	addresses := []string{
		webServer(t, expiredCertificate(t, files.CA, ca.CAKey())), " " + webServer(t, nil) + " ", "", "HTTPS://" + webServer(t, &valid),
		strings.TrimPrefix(node.Endpoint(), "https://") + "/", "",
	}
	t.Setenv("FENCEKV_ADDR", strings.Join(addresses, ","))
	t.Setenv("FENCEKV_CACERT", files.CA)
	t.Setenv("FENCEKV_AUTH_TOKEN", node.Secret+"\n")
	if output, err := exec.Command(os.Getenv(harness.BinaryVariable), "access", "grant", "web", "app/", "read,write,lock").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}

	const inPython = `import sys; sys.path.insert(0, "../../clients/python/src"); import fencekv
with fencekv.Client().lock("app/python") as lease:
    written = lease.put("app/python", "v")
next(fencekv.Client().watch("app/python", after=written.revision - 1))`
	const inJavaScript = `import { Client } from "../../clients/javascript/fencekv.js";
const { revision } = await Client.fromEnv().withLock("app/js", (lock) => lock.put("app/js", "v"));
for await (const event of Client.fromEnv().watch({ prefix: "app/js", after: revision - 1 })) if (event.changes) break;`
	useAll := func(t *testing.T) {
		binary := os.Getenv(harness.BinaryVariable)
		for name, words := range map[string][]string{
			"command line": {binary, "lock", "app/cli", "--", binary, "put", "app/cli", "v"},
			"Python":       {"python3", "-B", "-c", inPython},
			"JavaScript":   counterparts.JavaScript(t).Eval(inJavaScript),
		} {
			t.Run(name, func(t *testing.T) {
				if _, err := exec.LookPath(words[0]); err != nil {
					t.Skip(err)
				}
				drive(t, exec.Command(words[0], words[1:]...))
			})
		}
		c, err := client.NewFromEnv()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Put(t.Context(), "app/go", nil); err != nil {
			t.Errorf("Go: %v", err)
		}
	}
	t.Run("secret", useAll)
	t.Setenv("FENCEKV_AUTH_TOKEN", "")
	t.Setenv("FENCEKV_CERT", web.Files().Cert)
	t.Setenv("FENCEKV_KEY", web.Files().Key)
	t.Run("certificate", useAll)
}

// webServer returns the address of a server that is no node. Without a certificate it speaks no TLS.
func webServer(t *testing.T, certificate *tls.Certificate) string {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(server.Close)
	if certificate == nil {
		server.Start()
	} else {
		server.TLS = &tls.Config{Certificates: []tls.Certificate{*certificate}}
		server.StartTLS()
	}
	return server.Listener.Addr().String()
}

func expiredCertificate(t *testing.T, caFile, caKeyFile string) *tls.Certificate {
	ca, err1 := tls.LoadX509KeyPair(caFile, caKeyFile)
	key, err2 := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour),
	}, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
