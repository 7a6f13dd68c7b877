package authority

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/sys/durable"
)

const (
	certificateBlock = "CERTIFICATE"
	keyBlock         = "PRIVATE KEY"
)

// parseCAs reads certificates, each followed by its key if there is one. The first must have a key.
func parseCAs(text []byte) (all []ca, err error) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		switch block.Type {
		case certificateBlock:
			certificate, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, err
			}
			all = append(all, ca{Certificate: certificate})
		case keyBlock:
			parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
			if err != nil {
				return nil, err
			}
			key, ok := parsed.(*ecdsa.PrivateKey)
			if !ok || len(all) == 0 || !key.PublicKey.Equal(all[len(all)-1].PublicKey) {
				return nil, errors.New("a key does not belong to the certificate before it")
			}
			all[len(all)-1].key = key
		}
	}
	if len(all) == 0 || all[0].key == nil {
		return nil, errors.New("it must begin with a certificate and its key")
	}
	return all, nil
}

func readCertificate(path string) (*x509.Certificate, error) {
	text, err := certs.ReadPEM(path)
	if err != nil {
		return nil, err
	}
	all, err := certs.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return all[0], nil
}

func encodeCertificates(all ...*x509.Certificate) (text []byte) {
	for _, one := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: one.Raw})...)
	}
	return text
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: encoded}), nil
}

// writeFile writes a file that only this user can read.
func writeFile(path string, text []byte) error {
	return durable.WriteFile(path, 0o600, func(f *os.File) error {
		_, err := f.Write(text)
		return err
	})
}
