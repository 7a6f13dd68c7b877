package follow

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// If this fails, a check that protects nothing gets no warning, or a good one gets a wrong warning.
func TestChecksThatCannotFail(t *testing.T) {
	for script, want := range map[string]bool{
		"probe || true":                  true,
		"probe &":                        true,
		"probe || exit 1; clean || true": false,
		"probe 2>&1":                     false,
		`grep \&`:                        false,
	} {
		if got := cannotFail().MatchString(script); got != want {
			t.Errorf("%s: got %t, want %t", script, got, want)
		}
	}
}

// If this fails, each check leaves a connection at a service that is frozen.
func TestProbeLeavesNoHandshake(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- probeURL(ctx, "https://"+listener.Addr().String()) }()
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-result; !errors.Is(err, errNoResult) {
		t.Errorf("got %v, want %v", err, errNoResult)
	}
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, conn); err != nil {
		t.Errorf("the connection has stayed open: %v", err)
	}
}

// If this fails, a service gets a broken pipe every five seconds, or a body without an end makes it sick.
func TestProbeAwaitsTheBody(t *testing.T) {
	waited := make(chan time.Duration, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		waited <- time.Since(began)
	}))
	defer server.Close()
	if err := probeURL(t.Context(), server.URL); err != nil {
		t.Error(err)
	}
	if got := <-waited; got < maxDrainTime {
		t.Errorf("the service had %s for its body, want %s", got, maxDrainTime)
	}
}
