// Package authority keeps a small certificate authority in a directory, for clusters without one of
// their own:
//
//	ca-key.pem             the CA with its private key, and further CAs that are trusted
//	ca.pem                 the certificates of all of them, for clients without a certificate
//	nodes/NAME/            ca.pem, cert.pem and key.pem: what the machine of a node needs
//	clients/NAME/          the same for a client
//
// ca-key.pem alone says who is trusted and who signs. Everything else follows from it. So a command
// that was interrupted is completed by the next one.
package authority

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/certs"
)

const (
	caLife   = 10 * 365 * 24 * time.Hour
	leafLife = 365 * 24 * time.Hour
	soon     = leafLife / 4 // what ends before then is renewed

	// Machines whose clocks are behind accept new certificates, too. Those of clients begin at once,
	// because a principal may refuse all that were issued before a certain time.
	early = time.Hour
)

// Names of files.
const (
	caKeyFile = "ca-key.pem"
	CAFile    = "ca.pem"
	CertFile  = "cert.pem"
	KeyFile   = "key.pem"
)

// Authority is a directory with a CA and the certificates that it has issued.
type Authority struct {
	dir string
	// cas are the CAs that everybody should trust. The first one signs. Only those that sign, or will
	// sign next, have a key.
	cas []ca
}

type ca struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// Issued is a certificate in its directory.
type Issued struct {
	*x509.Certificate
	Dir string
	New bool // made just now
}

// Files returns what the machine with the certificate needs.
func (i Issued) Files() certs.Files {
	return certs.Files{CA: filepath.Join(i.Dir, CAFile), Cert: filepath.Join(i.Dir, CertFile), Key: filepath.Join(i.Dir, KeyFile)}
}

// ErrNone means that the directory has no CA.
var ErrNone = errors.New("there is no CA")

// Open reads the authority in dir.
func Open(dir string) (*Authority, error) {
	a := &Authority{dir: dir}
	text, err := certs.ReadPEM(a.path(caKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s", ErrNone, dir)
	}
	if err != nil {
		return nil, err
	}
	if a.cas, err = parseCAs(text); err != nil {
		return nil, fmt.Errorf("%s: %w", a.path(caKeyFile), err)
	}
	return a, nil
}

// Create makes a CA in dir. It refuses to if there is any trace of one.
func Create(dir string) (*Authority, error) {
	a := &Authority{dir: dir}
	for _, name := range []string{caKeyFile, CAFile} {
		if _, err := os.Lstat(a.path(name)); !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s exists, but not %s\nPut that back, or choose another directory for a new CA", a.path(name), caKeyFile)
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	made, err := newCA()
	if err != nil {
		return nil, err
	}
	a.cas = []ca{made}
	return a, a.save()
}

// Ends returns when the CA ends.
func (a *Authority) Ends() time.Time { return a.cas[0].NotAfter }

// CAKey returns the path of the CA's private key.
func (a *Authority) CAKey() string { return a.path(caKeyFile) }

func (a *Authority) path(parts ...string) string {
	return filepath.Join(append([]string{a.dir}, parts...)...)
}

// Node makes a certificate for a node at the given DNS names and IP addresses. It leaves one that the
// node has for exactly these as it is.
func (a *Authority) Node(name string, hosts []string) (Issued, error) {
	// Health checks and people use these on the machine itself.
	hosts = append(slices.Clone(hosts), "localhost", "127.0.0.1", "::1")
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, host)
		}
	}
	return a.ensure(a.path("nodes", name), leaf)
}

// Nodes returns the number of nodes that have a certificate.
func (a *Authority) Nodes() (int, error) {
	all, err := fs.Glob(os.DirFS(a.path("nodes")), "*/"+CertFile)
	return len(all), err
}

// Client makes a certificate for a client. It leaves one that the client has as it is.
func (a *Authority) Client(name string) (Issued, error) {
	if problem := fsm.PrincipalProblem(name); problem != "" {
		return Issued{}, fmt.Errorf("client name %q %s", name, problem)
	}
	return a.ensure(a.path("clients", name), &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs: []*url.URL{{Scheme: "fencekv", Host: "principal", Path: "/" + name}},
	})
}

// ensure makes the certificate in dir unless there is one for the same names. It always makes a new
// key with it.
func (a *Authority) ensure(dir string, leaf *x509.Certificate) (Issued, error) {
	old, err := readCertificate(filepath.Join(dir, CertFile))
	if err == nil && sameNames(old, leaf) {
		return Issued{Certificate: old, Dir: dir}, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Issued{}, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Issued{}, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Issued{}, err
	}
	encoded, err := encodeKey(key)
	if err != nil {
		return Issued{}, err
	}
	leaf.PublicKey = &key.PublicKey
	// The certificate comes last: without it, the next call makes both again.
	if err := errors.Join(os.RemoveAll(filepath.Join(dir, CertFile)), writeFile(filepath.Join(dir, KeyFile), encoded), a.saveTrust(dir)); err != nil {
		return Issued{}, err
	}
	return a.issue(dir, leaf)
}

// issue signs a certificate with the names and the public key of leaf, and puts it into dir.
func (a *Authority) issue(dir string, leaf *x509.Certificate) (Issued, error) {
	now, signer := time.Now(), a.cas[0]
	begins, ends := now, now.Add(leafLife)
	if slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
		begins = now.Add(-early)
	}
	if signer.NotAfter.Before(ends) {
		ends = signer.NotAfter
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(), Subject: leaf.Subject, NotBefore: begins, NotAfter: ends,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: leaf.ExtKeyUsage, BasicConstraintsValid: true,
		DNSNames: leaf.DNSNames, IPAddresses: leaf.IPAddresses, URIs: leaf.URIs,
	}
	made, err := sign(template, signer.Certificate, leaf.PublicKey, signer.key)
	if err != nil {
		return Issued{}, err
	}
	// Nodes present the CA as well. So a new node can recognize it by its hash, see certs.Pin.
	return Issued{Certificate: made, Dir: dir, New: true}, writeFile(filepath.Join(dir, CertFile), encodeCertificates(made, signer.Certificate))
}

// Renew makes all files as ca-key.pem wants them, and replaces the certificates that end soon. They
// keep their keys, so only one file changes for each.
func (a *Authority) Renew() (all []Issued, err error) {
	if err := a.saveTrust(a.dir); err != nil {
		return nil, err
	}
	names, err := fs.Glob(os.DirFS(a.path(".")), "*/*/"+CertFile)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		path := a.path(name)
		dir := filepath.Dir(path)
		old, err := readCertificate(path)
		if err != nil {
			return all, err
		}
		if err := a.saveTrust(dir); err != nil {
			return all, err
		}
		one := Issued{Certificate: old, Dir: dir}
		if time.Until(old.NotAfter) < soon || old.CheckSignatureFrom(a.cas[0].Certificate) != nil {
			if one, err = a.issue(dir, old); err != nil {
				return all, err
			}
		}
		all = append(all, one)
	}
	return all, nil
}

// Step is how far the rotation of the CA has come.
type Step int

// Steps of a rotation. Before each next one, all nodes and clients need the files of the last.
const (
	Settled  Step = iota // one CA, which all trust
	Prepared             // all trust the next CA, too
	Reissued             // the next CA has signed all certificates; all still trust the old one
)

// Step returns the last step that was taken.
func (a *Authority) Step() Step {
	switch {
	case len(a.cas) == 1:
		return Settled
	case a.cas[1].key != nil:
		return Prepared
	}
	return Reissued
}

// Rotate takes the next step. It returns what Renew returns.
func (a *Authority) Rotate() ([]Issued, error) {
	switch a.Step() {
	case Settled:
		next, err := newCA()
		if err != nil {
			return nil, err
		}
		a.cas = append(a.cas, next)
	case Prepared:
		a.cas = []ca{a.cas[1], {Certificate: a.cas[0].Certificate}}
	case Reissued:
		a.cas = a.cas[:1]
	}
	if err := a.save(); err != nil {
		return nil, err
	}
	return a.Renew()
}

func (a *Authority) save() error {
	var text []byte
	for _, one := range a.cas {
		text = append(text, encodeCertificates(one.Certificate)...)
		if one.key != nil {
			key, err := encodeKey(one.key)
			if err != nil {
				return err
			}
			text = append(text, key...)
		}
	}
	return errors.Join(writeFile(a.path(caKeyFile), text), a.saveTrust(a.dir))
}

// saveTrust writes the certificates of all trusted CAs into dir.
func (a *Authority) saveTrust(dir string) error {
	var all []*x509.Certificate
	for _, one := range a.cas {
		all = append(all, one.Certificate)
	}
	path, text := filepath.Join(dir, CAFile), encodeCertificates(all...)
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return writeFile(path, text)
}

func newCA() (ca, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return ca{}, err
	}
	now, serial := time.Now(), newSerial()
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: fmt.Sprintf("fencekv CA %.8x", serial.Bytes())},
		NotBefore: now.Add(-early), NotAfter: now.Add(caLife),
		KeyUsage: x509.KeyUsageCertSign, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	certificate, err := sign(template, template, &key.PublicKey, key)
	return ca{certificate, key}, err
}

func sign(template, signer *x509.Certificate, public any, key *ecdsa.PrivateKey) (*x509.Certificate, error) {
	encoded, err := x509.CreateCertificate(rand.Reader, template, signer, public, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(encoded)
}

func newSerial() *big.Int {
	bytes := make([]byte, 16)
	rand.Read(bytes)
	bytes[0] = bytes[0]&0x7f | 0x40 // positive, and always of the same length
	return new(big.Int).SetBytes(bytes)
}

// sameNames reports whether both certificates are for the same addresses and principals.
func sameNames(a, b *x509.Certificate) bool {
	names := func(c *x509.Certificate) (all []string) {
		all = slices.Clone(c.DNSNames)
		for _, ip := range c.IPAddresses {
			all = append(all, ip.String())
		}
		for _, uri := range c.URIs {
			all = append(all, uri.String())
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	return slices.Equal(names(a), names(b))
}
