package main

import (
	"cmp"
	"crypto/x509"
	"io"
	"os"
	"runtime"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// Systems without root certificates, such as our image, get Mozilla's. Parsing them would slow down
// every command (make bench NAME=footprint), so we skip that where Go would not use them.
func init() {
	forced := strings.Contains(os.Getenv("GODEBUG"), "x509usefallbackroots=1")
	if forced || !hasSystemRoots() {
		x509.SetFallbackRoots(bundledRoots())
	}
}

// hasSystemRoots reports whether Go is sure to find a root certificate. To be quick, it reads only the
// beginning of the file that Go tries first on Linux.
func hasSystemRoots() bool {
	if runtime.GOOS != "linux" {
		return false
	}
	path := cmp.Or(os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt")
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	beginning, err := io.ReadAll(io.LimitReader(file, 4<<10))
	return err == nil && x509.NewCertPool().AppendCertsFromPEM(beginning)
}

func bundledRoots() *x509.CertPool {
	pool := x509.NewCertPool()
	for root := range bundle.Roots() {
		if certificate, err := x509.ParseCertificate(root.Certificate); err == nil {
			pool.AddCertWithConstraint(certificate, root.Constraint)
		}
	}
	return pool
}
