package serve

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/server"
)

// If this fails, systemd kills a node that only waits for the others, or keeps one that answers nobody.
func TestSystemdWatchdog(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	t.Setenv("WATCHDOG_USEC", "4000")
	expect := func(want string, within time.Duration) {
		t.Helper()
		_ = systemd.SetReadDeadline(time.Now().Add(within))
		message := make([]byte, 256)
		n, _, _ := systemd.ReadFrom(message)
		if got := string(message[:max(n, 0)]); got != want {
			t.Fatalf("systemd got %q, want %q", got, want)
		}
	}

	hang, resume := context.WithCancel(t.Context())
	defer resume()
	cfg := cluster.DefaultConfig()
	cfg.Name, cfg.Dir, cfg.RaftBind, cfg.Join = "n1", t.TempDir(), "127.0.0.1:0", "http://127.0.0.1:1"
	s, err := server.Start(server.Options{HTTP: "127.0.0.1:0", Node: cfg, Wrap: func(api http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			<-hang.Done()
			api.ServeHTTP(w, r)
		})
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(time.Minute)
	go reportToSystemd(s.Node, cfg.Dir, hclog.NewNullLogger())

	expect("READY=1\nSTATUS=waiting for the other nodes", time.Minute)
	expect("", 200*time.Millisecond)
	resume()
	expect("WATCHDOG=1\nSTATUS=waiting for the other nodes", time.Minute)
}
