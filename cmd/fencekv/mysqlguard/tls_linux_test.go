package mysqlguard

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
)

// If this fails, any host with a publicly trusted certificate gets the login of the database.
func TestLoginNeedsVerifiedServer(t *testing.T) {
	public := httptest.NewTLSServer(nil) // its certificate names 127.0.0.1, but not localhost
	public.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", ca)
	for url, sends := range map[string]bool{
		"mysql://localhost:PORT?ssl-mode=VERIFY_CA":                                     false,
		"mysql+pymysql://localhost:PORT?ssl_verify_cert=true":                           false,
		"jdbc:mysql://localhost:PORT?verifyServerCertificate=true":                      false,
		"jdbc:mariadb://localhost:PORT?useSsl=true&disableSslHostnameVerification=true": false,
		"mysql://localhost:PORT?ssl-ca=" + ca:                                           false,
		"mysql://127.0.0.1:PORT?ssl-mode=VERIFY_CA&ssl-ca=" + newCA(t):                  false,
		"mysql://127.0.0.1:PORT?ssl-mode=VERIFY_CA":                                     true,
		"mysql://localhost:PORT?ssl-mode=VERIFY_CA&ssl-ca=" + ca:                        true,
		"mysql://localhost:PORT?ssl-mode=VERIFY_CA&ssl-capath=" + filepath.Dir(ca):      true,
	} {
		port, sent := askForLogin(t, &tls.Config{Certificates: public.TLS.Certificates})
		env := func(name string) string { return map[string]string{envUser: "u", envPassword: "secret"}[name] }
		_, err := Connect(t.Context(), strings.Replace(url, "PORT", fmt.Sprint(port), 1), env, nil)
		if sent.Load() != sends {
			t.Errorf("%s: login sent: %t, want %t; %v", url, sent.Load(), sends, err)
		}
		if !sends && !strings.Contains(fmt.Sprint(err), "ssl-ca=FILE") {
			t.Errorf("%s: the error doesn't say what to set: %v", url, err)
		}
		if sends || strings.Contains(url, "ssl-ca=") {
			continue
		}
		for _, option := range regexp.MustCompile(`ssl-\w+=\w+`).FindAllString(fmt.Sprint(err), -1) {
			url += "&" + strings.Replace(option, "FILE", ca, 1)
		}
		_, err = Connect(t.Context(), strings.Replace(url, "PORT", fmt.Sprint(port), 1), env, nil)
		if !sent.Load() {
			t.Errorf("%s follows the advice, and sends no login: %v", url, err)
		}
	}
}

// askForLogin starts a server that hangs up at the first byte of a login.
func askForLogin(t *testing.T, config *tls.Config) (port int, sent *atomic.Bool) {
	const (
		version  = "\x0a8.4.0\x00"
		session  = "\x01\x00\x00\x00" + "12345678\x00"
		features = "\x01\x8a" + "\xff\x02\x00" + "\x08\x00" // among them protocol 4.1 and TLS
		plugin   = "\x15\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" + "123456789012\x00" + "mysql_native_password\x00"
		greeting = version + session + features + plugin
	)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	sent = new(atomic.Bool)
	serve := func(conn net.Conn) {
		defer conn.Close()
		conn.Write(append([]byte{byte(len(greeting)), 0, 0, 0}, greeting...))
		io.CopyN(io.Discard, conn, 36) // the request for TLS
		if n, _ := tls.Server(conn, config).Read(make([]byte, 1)); n > 0 {
			sent.Store(true)
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serve(conn)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port, sent
}
