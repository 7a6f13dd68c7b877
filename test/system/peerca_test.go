//go:build linux

package system

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// company is the authority of a company. It signs what nodes request.
type company struct {
	t    *testing.T
	dir  string
	ca   *x509.Certificate
	key  ed25519.PrivateKey
	file string // with the certificate of the CA
}

func newCompany(t *testing.T) *company {
	t.Helper()
	_, key, _ := ed25519.GenerateKey(nil)
	c := &company{t: t, dir: t.TempDir(), key: key, ca: &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "company"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}}
	c.file = c.sign(c.ca, key.Public(), "ca.pem")
	return c
}

// certify writes a certificate for connections between nodes. It returns the file.
func (c *company) certify(n *harness.Node, ends time.Time) string {
	c.t.Helper()
	printed, err := harness.Command("tls", "request", "--name", n.Name, "--data", n.Data())
	if err != nil {
		c.t.Fatal(err, printed)
	}
	block, _ := pem.Decode([]byte(printed))
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		c.t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(2), URIs: request.URIs, NotBefore: c.ca.NotBefore, NotAfter: ends}
	return c.sign(template, request.PublicKey, n.Name+".pem")
}

func (c *company) sign(template *x509.Certificate, public any, file string) string {
	c.t.Helper()
	encoded, err := x509.CreateCertificate(nil, template, c.ca, public, c.key)
	path := filepath.Join(c.dir, file)
	if err == nil {
		err = os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: encoded}), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return path
}

// If this fails, a company that must issue the certificates between nodes can't switch that on without an
// interruption, the nodes don't demand them, or a new one needs a restart.
func TestOwnAuthorityBetweenNodes(t *testing.T) {
	t.Parallel()
	authority := newCompany(t)
	c := harness.Start(t, 3)
	restart := func(n *harness.Node, flag, value string) {
		t.Helper()
		n.Stop()
		n.SetFlag(flag, value)
		n.Start()
		n.AwaitReady()
		for _, other := range c.Nodes {
			if a := other.Put(t, "k", n.Name, nil); a.Status/100 != 2 {
				t.Fatalf("after %s got %s, %s says %s", n.Name, flag, other.Name, a)
			}
		}
	}
	for _, n := range c.Nodes {
		restart(n, "--peer-cert", authority.certify(n, time.Now().Add(time.Hour)))
	}
	for _, n := range c.Nodes {
		restart(n, "--peer-ca", authority.file)
	}

	n1, n3 := c.Nodes[0], c.Nodes[2]
	ends := time.Now().Add(2 * time.Hour)
	authority.certify(n1, ends)
	if err := n1.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf(`fencekv_certificate_end_timestamp_seconds{port="raft"} %v`, float64(ends.Unix()))
	harness.Await(t, "n1 to use its new certificate", func() bool {
		return strings.Contains(string(n1.Send(t, http.MethodGet, wire.RouteMetrics, nil, nil).Body), want)
	})

	// Without its certificate, a member stays outside.
	n3.Stop()
	n3.SetFlag("--peer-cert", "")
	n3.SetFlag("--peer-ca", "")
	n3.Start()
	var said harness.Answer
	harness.Await(t, "n3 to answer", func() (answers bool) {
		var err error
		said, err = n3.Try(http.MethodGet, harness.KV("k"), nil, nil)
		return err == nil
	})
	if said.Status != http.StatusServiceUnavailable {
		t.Errorf("without a certificate, n3 says %s", said)
	}
	if a := n1.Put(t, "k", "v", nil); a.Status/100 != 2 {
		t.Errorf("without n3, n1 says %s", a)
	}
}
