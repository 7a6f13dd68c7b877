package main

import (
	"crypto/x509"
	"os"
	"os/exec"
	"testing"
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
