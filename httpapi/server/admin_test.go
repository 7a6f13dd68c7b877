package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// startNode starts a cluster of one node, waits until it is ready, and stops it after the test.
func startNode(t *testing.T, dir string, change func(*Options)) *Server {
	t.Helper()
	o := Options{HTTP: "127.0.0.1:0", Node: cluster.Config{Name: "n1", Dir: dir, RaftBind: "127.0.0.1:0", Build: "test"}}
	change(&o)
	s, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(10 * time.Second); err != nil {
			t.Error(err)
		}
	})
	awaitTrue(t, "the node to be ready", func() bool { return s.Node.Ready(t.Context()) == nil })
	return s
}

func awaitTrue(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}

// status sends a GET request, with a secret unless it is empty, and returns the status of the answer.
func status(t *testing.T, client *http.Client, url, secret string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if secret != "" {
		r.Header.Set("Authorization", "Bearer "+secret)
	}
	answer, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	io.Copy(io.Discard, answer.Body)
	return answer.StatusCode
}

// newTestLog returns a logger, and a function that returns what it has written.
func newTestLog(t *testing.T) (hclog.Logger, func() string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	logged := func() string { text, _ := os.ReadFile(log.Name()); return string(text) }
	return hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Trace}), logged
}

func socketClient(dir string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return DialAdmin(ctx, dir) },
	}}
}

// Without the admin socket, nobody could repair access control after the last secret is lost. It must
// open although the path is long and a killed node has left its socket behind.
func TestAdminSocket(t *testing.T) {
	for name, dir := range map[string]string{"short": t.TempDir(), "long": filepath.Join(t.TempDir(), strings.Repeat("d", 120))} {
		t.Run(name, func(t *testing.T) {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			left, err := listenAdmin(dir, hclog.NewNullLogger())
			if err != nil {
				t.Fatal(err)
			}
			left.(*adminListener).UnixListener.Close() // as if killed
			s := startNode(t, dir, func(o *Options) { o.AdminSecret = func() (wire.Secret, error) { return wire.NewSecret(), nil } })
			client := socketClient(dir)
			for path, want := range map[string]int{"/v1/access": 200, "/v1/cluster": 200, "/v1/kv/x": 403} {
				if got := status(t, client, "http://localhost"+path, ""); got != want {
					t.Errorf("%s over the socket: %d, want %d", path, got, want)
				}
				if got := status(t, http.DefaultClient, s.URL+path, ""); got != http.StatusUnauthorized {
					t.Errorf("%s over TCP: %d", path, got)
				}
			}
			path := filepath.Join(dir, AdminSocketFile)
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("the socket: %v, %v", info, err)
			}
			if err := s.stopFully(10 * time.Second); err != nil {
				t.Error(err)
			}
			if _, err := os.Stat(path); !os.IsNotExist(err) {
				t.Errorf("the socket of a stopped node: %v", err) // copies of the directory would fail
			}
		})
	}
}

// If this fails, a node on macOS has no admin socket if the path of its directory is long.
func TestAdminSocketThroughLink(t *testing.T) {
	t.Chdir(t.TempDir())
	dir := strings.Repeat("d", 120) // a link must not take it as relative to itself
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var used string
	err := withLinkedAddress(dir, func(address *net.UnixAddr) error {
		used = address.Name
		listener, err := net.ListenUnix("unix", address)
		if err == nil {
			listener.SetUnlinkOnClose(false)
			t.Cleanup(func() { listener.Close() })
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(filepath.Dir(filepath.Dir(used))); !os.IsNotExist(err) {
		t.Errorf("the directory of the link is left: %v", err)
	}
	conn, err := DialAdmin(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// If this fails, a new cluster on a network belongs to whoever comes first, or its owner can't get in.
func TestFirstAdmin(t *testing.T) {
	dir := t.TempDir()
	log, logged := newTestLog(t)
	s := startNode(t, dir, func(o *Options) {
		o.Node.RaftBind, o.Node.RaftAdvertise = "0.0.0.0:0", "127.0.0.1:1"
		o.Node.Logger = log
	})
	path := filepath.Join(dir, AdminSecretFile)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	secret := strings.TrimSpace(string(text))
	for credential, want := range map[string]int{secret: 404, "": 401, wire.NewSecret().Text: 401} {
		if got := status(t, http.DefaultClient, s.URL+"/v1/kv/x", credential); got != want {
			t.Errorf("with the secret %q: %d, want %d", credential, got, want)
		}
	}
	awaitTrue(t, "the log to name the file", func() bool { return strings.Contains(logged(), path) })
	if strings.Contains(logged(), secret) {
		t.Errorf("the log has the secret:\n%s", logged())
	}
}

// If this fails, a cluster that was started without access control is open to everybody once a node of it
// listens on a network.
func TestOpenClusterOnNetwork(t *testing.T) {
	dir := t.TempDir()
	if err := startNode(t, dir, func(*Options) {}).stopFully(10 * time.Second); err != nil {
		t.Fatal(err)
	}
	for _, insecure := range []bool{true, false} {
		log, logged := newTestLog(t)
		s := startNode(t, dir, func(o *Options) { o.HTTP, o.Insecure, o.Node.Logger = "0.0.0.0:0", insecure, log })
		awaitTrue(t, "the log to say how to let clients in", func() bool {
			return insecure || strings.Contains(logged(), "fencekv access enable --data "+dir)
		})
		want := map[bool]int{true: http.StatusNotFound, false: http.StatusForbidden}[insecure]
		if got := status(t, http.DefaultClient, s.URL+"/v1/kv/x", ""); got != want {
			t.Errorf("insecure %t: a stranger gets %d, want %d", insecure, got, want)
		}
		if got := status(t, http.DefaultClient, s.URL+"/v1/peer", ""); got != http.StatusOK {
			t.Errorf("insecure %t: a new node gets %d", insecure, got)
		}
		client := socketClient(dir)
		if got := status(t, client, "http://localhost/v1/kv/x", ""); got != http.StatusNotFound {
			t.Errorf("insecure %t: the owner gets %d", insecure, got)
		}
		answer, err := client.Get("http://localhost/v1/status")
		if err != nil {
			t.Fatal(err)
		}
		var told wire.Status
		err = json.NewDecoder(answer.Body).Decode(&told)
		answer.Body.Close()
		if err != nil || told.Insecure != insecure || told.AccessControl {
			t.Errorf("insecure %t: the status says %t, %v", insecure, told.Insecure, err)
		}
		if err := s.stopFully(10 * time.Second); err != nil {
			t.Fatal(err)
		}
	}
}

// If this fails, an operator forgets that others can read what clients send.
func TestWarnInsecure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		done := make(chan struct{})
		go warnInsecure(done, hclog.New(&hclog.LoggerOptions{Output: &log}))
		time.Sleep(2*time.Hour + time.Minute)
		close(done)
		synctest.Wait()
		if lines := strings.Count(log.String(), "--insecure-allow-plaintext"); lines != 3 {
			t.Errorf("%d warnings in two hours, want 3", lines)
		}
	})
}

// If this fails, an encrypted data directory has the secret of admin as plain text.
func TestEncryptedNodeWritesNoAdminSecret(t *testing.T) {
	dir := t.TempDir()
	_, err := firstAdmin{dir: dir, encrypted: true}.access()
	if files, _ := os.ReadDir(dir); !errors.Is(err, ErrPlainAdminSecret) || len(files) > 0 {
		t.Errorf("got %v, and the files %v", err, files)
	}
}

// If this fails, operators find a secret that does not work, on nodes that lost the race to found the
// cluster.
func TestUselessAdminSecret(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, AdminSecretFile)
	if _, err := (firstAdmin{dir: dir}).access(); err != nil {
		t.Fatal(err)
	}
	startNode(t, dir, func(*Options) {})
	awaitTrue(t, "the file to go", func() bool { _, err := os.Stat(path); return os.IsNotExist(err) })
}

// If this fails, the only secret of admin is gone after a restart, because root has made it for a node
// that runs as another user.
func TestUnreadableAdminSecret(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, AdminSecretFile)
	if err := os.Mkdir(path, 0o700); err != nil { // not even root can read a directory as a file
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	startNode(t, dir, func(o *Options) { o.Node.Logger = hclog.New(&hclog.LoggerOptions{Output: log}) })
	awaitTrue(t, "the log to name the file", func() bool {
		text, _ := os.ReadFile(log.Name())
		return strings.Contains(string(text), path)
	})
	if _, err := os.Stat(path); err != nil {
		t.Error(err)
	}
}
