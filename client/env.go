package client

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// NewFromEnv returns a client for the cluster that the environment describes, see [ConfigFromEnv]. A
// program that runs under `fencekv lock` needs no other settings.
func NewFromEnv() (*Client, error) {
	cfg, err := ConfigFromEnv()
	if err != nil {
		return nil, err
	}
	return New(cfg)
}

// ConfigFromEnv reads the same variables as the command line and the other clients. Change the result
// as you like, and pass it to [New].
//
//	FENCEKV_ADDR                      Endpoints, with commas. Default: http://127.0.0.1:8700
//	FENCEKV_AUTH_TOKEN                AuthToken
//	FENCEKV_LOGIN_TOKEN_FILE          LoginTokenFile, unless there is an AuthToken
//	FENCEKV_CACERT                    TLS.CA
//	FENCEKV_CERT, FENCEKV_KEY         TLS.Cert and TLS.Key
//	FENCEKV_INSECURE_ALLOW_PLAINTEXT  AllowPlaintext, if it is "true"
//
// An endpoint of the form HOST:PORT means http://, or https:// if there is a CA or a certificate.
func ConfigFromEnv() (Config, error) {
	cfg := Config{
		AuthToken:      strings.TrimSpace(os.Getenv("FENCEKV_AUTH_TOKEN")),
		AllowPlaintext: os.Getenv("FENCEKV_INSECURE_ALLOW_PLAINTEXT") == "true",
		TLS:            TLSFiles{CA: os.Getenv("FENCEKV_CACERT"), Cert: os.Getenv("FENCEKV_CERT"), Key: os.Getenv("FENCEKV_KEY")},
	}
	if cfg.AuthToken == "" {
		cfg.LoginTokenFile = os.Getenv("FENCEKV_LOGIN_TOKEN_FILE")
	}
	if (cfg.TLS.Cert == "") != (cfg.TLS.Key == "") {
		return Config{}, errors.New("client: FENCEKV_CERT and FENCEKV_KEY go together")
	}
	var err error
	cfg.Endpoints, err = wire.ParseEndpoints(cmp.Or(os.Getenv("FENCEKV_ADDR"), "http://127.0.0.1:8700"), cfg.TLS != TLSFiles{})
	if err != nil {
		return Config{}, fmt.Errorf("client: FENCEKV_ADDR: %w", err)
	}
	return cfg, nil
}
