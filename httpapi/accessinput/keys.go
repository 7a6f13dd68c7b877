package accessinput

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// maxKeys limits the keys of an issuer, because a token is compared with each.
const maxKeys = 64

var errPrivateKey = errors.New("contain a private key. Give only public ones")

// ParseKeys returns the usable keys in a JSON Web Key Set, or in PEM blocks. Its errors continue a
// sentence that begins with "the keys".
func ParseKeys(text string) ([]crypto.PublicKey, error) {
	parse := parsePEMKeys
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		parse = parseKeySet
	}
	keys, err := parse([]byte(text))
	switch keys = slices.DeleteFunc(keys, func(k crypto.PublicKey) bool { return !isUsable(k) }); {
	case err != nil:
		return nil, err
	case len(keys) == 0:
		return nil, errors.New("have no key for RS256 (2048 to 8192 bits), ES256 or EdDSA, as a JSON Web Key Set or in PEM")
	case len(keys) > maxKeys:
		return nil, fmt.Errorf("are more than %d", maxKeys)
	}
	return keys, nil
}

func parseKeySet(text []byte) (keys []crypto.PublicKey, err error) {
	var set struct{ Keys []json.RawMessage }
	if json.Unmarshal(text, &set) != nil {
		return nil, errors.New("are no JSON Web Key Set")
	}
	for _, one := range set.Keys {
		var secret struct{ D, K string }
		if json.Unmarshal(one, &secret) == nil && secret.D+secret.K != "" {
			return nil, errPrivateKey
		}
		var key jose.JSONWebKey
		if key.UnmarshalJSON(one) == nil && key.Use != "enc" { // an issuer may have other kinds too
			keys = append(keys, key.Key)
		}
	}
	return keys, nil
}

func parsePEMKeys(text []byte) (keys []crypto.PublicKey, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if strings.Contains(block.Type, "PRIVATE") {
			return nil, errPrivateKey
		}
		if key, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func isUsable(key crypto.PublicKey) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= 2048 && key.N.BitLen() <= 8192
	case *ecdsa.PublicKey:
		return key.Curve == elliptic.P256()
	case ed25519.PublicKey:
		return true
	}
	return false
}

// FormatKeys returns keys in PEM. The same keys give the same text, in whatever order they come.
func FormatKeys(keys []crypto.PublicKey) (string, error) {
	var blocks []string
	for _, key := range keys {
		der, err := x509.MarshalPKIXPublicKey(key)
		if err != nil {
			return "", err
		}
		blocks = append(blocks, string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})))
	}
	slices.Sort(blocks)
	return strings.Join(slices.Compact(blocks), ""), nil
}

// ParseCA returns nil for an empty text, which stands for the CAs of the system.
func ParseCA(text string) (*x509.CertPool, error) {
	if text == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	if strings.Contains(text, "PRIVATE KEY") || !pool.AppendCertsFromPEM([]byte(text)) {
		return nil, errors.New("must have certificates in PEM, and no private key")
	}
	return pool, nil
}
