package pgguard

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// If this fails, any host with a publicly trusted certificate gets the password of the database.
func TestPasswordNeedsVerifiedServer(t *testing.T) {
	public := httptest.NewTLSServer(nil) // its certificate names 127.0.0.1, but not localhost
	public.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", ca)
	t.Setenv("HOME", t.TempDir())
	t.Setenv("PGSSLROOTCERT", "")
	for _, c := range []struct {
		variable, settings string
		sends              bool
	}{
		{"", "host=localhost sslmode=verify-ca", false},
		{"", "host=localhost sslmode=verify-ca sslsni=0", false},
		{"verify-ca", "host=localhost", false},
		{"", "host=localhost sslmode=verify-ca sslrootcert=system", false},
		{"", "host=localhost sslmode=require sslrootcert=system", false},
		{"", "host=localhost sslmode=verify-full sslrootcert=" + ca, false},
		{"", "host=127.0.0.1 sslmode=verify-ca", true},
		{"", "host=localhost sslmode=verify-ca sslrootcert=" + ca, true},
		{"", "host=localhost sslmode=require sslrootcert=" + ca, true},
	} {
		t.Setenv("PGSSLMODE", c.variable)
		port, sent := askForPassword(t, &tls.Config{Certificates: public.TLS.Certificates})
		_, err := Connect(t.Context(), fmt.Sprintf("%s port=%d user=u password=secret", c.settings, port), nil)
		if sent.Load() != c.sends {
			t.Errorf("%q %q: password sent: %t, want %t; %v", c.variable, c.settings, sent.Load(), c.sends, err)
		}
		if !c.sends && !strings.Contains(fmt.Sprint(err), "PGSSLROOTCERT") {
			t.Errorf("%q %q: the error doesn't say what to set: %v", c.variable, c.settings, err)
		}
	}
}

// askForPassword starts a server that hangs up once it has a password.
func askForPassword(t *testing.T, config *tls.Config) (port int, sent *atomic.Bool) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	sent = new(atomic.Bool)
	serve := func(conn net.Conn) {
		defer conn.Close()
		io.CopyN(io.Discard, conn, 8) // the request for TLS
		io.WriteString(conn, "S")
		secured := tls.Server(conn, config)
		backend := pgproto3.NewBackend(secured, secured)
		if _, err := backend.ReceiveStartupMessage(); err != nil {
			return
		}
		backend.Send(&pgproto3.AuthenticationCleartextPassword{})
		backend.Flush()
		message, _ := backend.Receive()
		if _, ok := message.(*pgproto3.PasswordMessage); ok {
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
