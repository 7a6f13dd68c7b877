package authority

import (
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// trusts reports whether somebody with the file ca accepts the certificate in dir.
func trusts(t *testing.T, ca, dir string, use x509.ExtKeyUsage) bool {
	t.Helper()
	text, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := readCertificate(filepath.Join(dir, CertFile))
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	_, err = leaf.Verify(x509.VerifyOptions{Roots: pool, KeyUsages: []x509.ExtKeyUsage{use}})
	return err == nil
}

// If this fails, clients and nodes refuse each other in the middle of a rotation. Between two steps,
// some machines have the files of the last step and others those of the one before.
func TestRotationIsSafe(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	a, err := Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	node, err := a.Node("n1", []string{"n1.example"})
	if err != nil {
		t.Fatal(err)
	}
	client, err := a.Client("web")
	if err != nil {
		t.Fatal(err)
	}
	copyOf := func() string {
		to := filepath.Join(t.TempDir(), "copy")
		if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		return to
	}
	first := copyOf()
	last := first
	for _, step := range []Step{Prepared, Reissued, Settled} {
		if a, err = Open(dir); err != nil { // each command starts from the files
			t.Fatal(err)
		}
		if _, err := a.Rotate(); err != nil {
			t.Fatal(err)
		}
		if a.Step() != step {
			t.Errorf("step %d, want %d", a.Step(), step)
		}
		now := copyOf()
		for _, pair := range [][2]string{{last, now}, {now, last}, {now, now}} {
			if !trusts(t, filepath.Join(pair[0], "clients/web", CAFile), filepath.Join(pair[1], "nodes/n1"), x509.ExtKeyUsageServerAuth) {
				t.Errorf("step %d: a client with %s refuses a node with %s", step, pair[0], pair[1])
			}
			if !trusts(t, filepath.Join(pair[0], "nodes/n1", CAFile), filepath.Join(pair[1], "clients/web"), x509.ExtKeyUsageClientAuth) {
				t.Errorf("step %d: a node with %s refuses a client with %s", step, pair[0], pair[1])
			}
		}
		last = now
	}
	if trusts(t, filepath.Join(last, CAFile), filepath.Join(first, "clients/web"), x509.ExtKeyUsageClientAuth) {
		t.Error("after the rotation, a certificate of the old CA is still accepted")
	}
	if trusts(t, filepath.Join(last, CAFile), client.Dir, x509.ExtKeyUsageServerAuth) || trusts(t, filepath.Join(last, CAFile), node.Dir, x509.ExtKeyUsageClientAuth) {
		t.Error("a client can pose as a node, or a node as a client")
	}
}

// If this fails, certificates end although somebody runs the command that renews them, or a renewed
// one does not fit its key.
func TestRenew(t *testing.T) {
	a, err := Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	node, err := a.Node("n1", []string{"n1.example", "10.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	renewed := func() Issued {
		t.Helper()
		all, err := a.Renew()
		if err != nil || len(all) != 1 {
			t.Fatalf("%v, %v", all, err)
		}
		return all[0]
	}
	if renewed().New {
		t.Error("a new certificate is renewed")
	}
	// Let the certificate be one that ends soon.
	old := *node.Certificate
	template := old
	template.NotAfter = time.Now().Add(soon - time.Hour)
	ending, err := sign(&template, a.cas[0].Certificate, old.PublicKey, a.cas[0].key)
	if err != nil {
		t.Fatal(err)
	}
	if err := writeFile(filepath.Join(node.Dir, CertFile), encodeCertificates(ending)); err != nil {
		t.Fatal(err)
	}
	now := renewed()
	if !now.New || time.Until(now.NotAfter) < leafLife-time.Hour {
		t.Errorf("the certificate ends %s", now.NotAfter)
	}
	if diff := cmp.Diff(old.DNSNames, now.DNSNames); diff != "" || len(now.IPAddresses) != len(old.IPAddresses) {
		t.Errorf("other names than before: %s, %v", diff, now.IPAddresses)
	}
	if d := cmp.Diff(old.RawSubjectPublicKeyInfo, now.RawSubjectPublicKeyInfo); d != "" {
		t.Error("the certificate does not fit the key file any more")
	}
}

// If this fails, other users of the machine can read private keys.
func TestFilesArePrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	a, err := Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Client("web"); err != nil {
		t.Fatal(err)
	}
	files := 0
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		files++
		if info, err := entry.Info(); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v, %v", path, info.Mode(), err)
		}
		return nil
	})
	if err != nil || files != 8 {
		t.Errorf("found %d files and directories, %v", files, err)
	}
}

// If this fails, certificates expire although their renewal has reported no problem.
func TestDirectoryIsNoPattern(t *testing.T) {
	a, err := Create(filepath.Join(t.TempDir(), "tls[prod]"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Node("n1", []string{"n1.example"}); err != nil {
		t.Fatal(err)
	}
	if n, err := a.Nodes(); n != 1 || err != nil {
		t.Errorf("there are %d nodes: %v", n, err)
	}
	if all, err := a.Renew(); len(all) != 1 || err != nil {
		t.Errorf("a renewal has looked at %d certificates: %v", len(all), err)
	}
}
