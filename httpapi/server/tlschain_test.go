package server

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/internal/certs"
)

// If this fails, a CA expires before the node's certificate and no alert warns, or one that is no longer
// needed causes an alert.
func TestCertificateEndsWithItsCA(t *testing.T) {
	now, keys := time.Now().Truncate(time.Second), map[string]ed25519.PrivateKey{}
	for _, name := range []string{"root", "other", "middle", "leaf"} {
		keys[name] = ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:ed25519.SeedSize])
	}
	issue := func(name, by string, days int) string {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: now.AddDate(0, 0, days), IsCA: name != "leaf", BasicConstraintsValid: true}
		der := must(x509.CreateCertificate(rand.Reader, c, &x509.Certificate{Subject: pkix.Name{CommonName: by}}, keys[name].Public(), keys[by]))
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	save := func(text string) string {
		file := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	key := save(string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(keys["leaf"]))})))
	for name, c := range map[string]struct {
		middleDays int
		cas        string
		wantDays   int
	}{
		"intermediate": {5, issue("root", "root", 900), 5},
		"root":         {900, issue("root", "root", 7), 7},
		"renewed root": {900, issue("root", "root", 7) + issue("root", "root", 900), 90},
		"another CA":   {900, issue("other", "other", 7), 90},
	} {
		files := certs.Files{CA: save(c.cas), Cert: save(issue("leaf", "middle", 90) + issue("middle", "root", c.middleDays)), Key: key}
		got := must(loadCertificates(files, "https://127.0.0.1", hclog.NewNullLogger())).ends()
		if want := now.AddDate(0, 0, c.wantDays); !got.Equal(want) {
			t.Errorf("%s: ends at %s, want %s", name, got, want)
		}
	}
}
