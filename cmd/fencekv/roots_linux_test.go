package main

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// If this fails, a node in the image can't fetch the keys of a public issuer.
func TestRootsWithoutSystem(t *testing.T) {
	if os.Getenv("SSL_CERT_FILE") != os.DevNull { // a process reads its roots only once
		again := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), "SSL_CERT_FILE="+os.DevNull, "SSL_CERT_DIR="+t.TempDir())
		if output, err := again.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, output)
		}
	} else if roots, err := x509.SystemCertPool(); err != nil || roots.Equal(x509.NewCertPool()) {
		t.Errorf("there are no roots (%v)", err)
	}
}

// If this fails, a system with a useless file of roots trusts nobody, or every command starts slowly.
func TestHasSystemRoots(t *testing.T) {
	var roots []byte
	for root := range bundle.Roots() {
		roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
	}
	path := filepath.Join(t.TempDir(), "roots.pem")
	t.Setenv("SSL_CERT_FILE", path)
	if hasSystemRoots() {
		t.Error("a missing file has roots")
	}
	for length, want := range map[int]bool{0: false, 100: false, len(roots): true} {
		if err := os.WriteFile(path, roots[:length], 0o600); err != nil {
			t.Fatal(err)
		}
		if got := hasSystemRoots(); got != want {
			t.Errorf("the first %d bytes have roots: %t, want %t", length, got, want)
		}
	}
}
