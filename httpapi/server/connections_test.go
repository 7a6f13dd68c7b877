package server

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, clients that open connections and do nothing can end one leader after the
// other, or one client can keep out all others.
func TestConnectionsAreBounded(t *testing.T) {
	var hosts proxy.Hosts
	s, err := Start(Options{
		HTTP: "127.0.0.1:0", Listener: hosts.Listen(t), MaxConnections: 6, MaxFromAddress: 2, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.9/32")},
		Node: cluster.Config{Name: "n1", Dir: t.TempDir(), RaftBind: "127.0.0.1:0", Build: "test"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(time.Minute)
	// connect returns a new connection, and the status of its first answer.
	connect := func(from string) (net.Conn, int) {
		t.Helper()
		conn, err := hosts.From(from)(t.Context(), "tcp", strings.TrimPrefix(s.URL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_, _ = io.WriteString(conn, "GET /v1/openapi.yaml HTTP/1.1\r\nHost: localhost\r\n\r\n")
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatalf("from %s: %v", from, err)
		}
		var p wire.Problem
		if answer.StatusCode != http.StatusOK && (json.NewDecoder(answer.Body).Decode(&p) != nil || p.Outcome != wire.NotApplied || !answer.Close) {
			t.Errorf("from %s: %s, %+v, closed: %t", from, answer.Status, p, answer.Close)
		}
		return conn, answer.StatusCode
	}
	first, _ := connect("127.0.0.1")
	for _, step := range []struct {
		what, from string
		status     int
	}{
		{"the second of an address", "127.0.0.1", 200},
		{"its third", "127.0.0.1", 503},
		{"another address", "127.0.0.2", 200},
		{"the first of a proxy", "127.0.0.9", 200},
		{"its second", "127.0.0.9", 200},
		{"its third", "127.0.0.9", 200},
		{"the seventh of all", "127.0.0.9", 503},
	} {
		if _, status := connect(step.from); status != step.status {
			t.Errorf("%s: %d, want %d", step.what, status, step.status)
		}
	}
	first.Close()
	for deadline := time.Now().Add(time.Minute); ; {
		if _, status := connect("127.0.0.3"); status == http.StatusOK {
			break
		} else if time.Now().After(deadline) {
			t.Fatal("a closed connection makes no room for another")
		}
	}
}

// If this fails, a supervisor restarts a node that is only full, and nobody can see why.
func TestProbesPassTheLimit(t *testing.T) {
	log, logged := newTestLog(t)
	log.SetLevel(hclog.Info)
	s := startNode(t, t.TempDir(), func(o *Options) { o.MaxConnections, o.Node.Logger = 2, log })
	for range maxSurplus { // idle, and more than may wait for a refusal
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	get := func(path string) (status int, body string) {
		answer, err := http.Get(s.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		return answer.StatusCode, string(must(io.ReadAll(answer.Body)))
	}
	if status, body := get("/healthz"); status != http.StatusOK {
		t.Fatalf("/healthz: %d %s", status, body)
	}
	awaitTrue(t, "the node to be ready", func() bool { status, _ := get("/readyz"); return status == http.StatusOK })
	for _, c := range [][2]string{
		{"/metrics", "\nfencekv_connections 2\n"},
		{"/metrics", `fencekv_troubles{kind="connections"} 1`},
		{"/v1/status", "new connections are refused: the node has 2"},
		{"/v1/kv/k", string(wire.CodeOverloaded)},
	} {
		if _, body := get(c[0]); !strings.Contains(body, c[1]) {
			t.Errorf("%s has no %q: %.500s", c[0], c[1], body)
		}
	}
	if n := strings.Count(logged(), "new connections are refused"); n != 1 {
		t.Errorf("the log says it %d times, want once:\n%s", n, logged())
	}
}

// If this fails, the limit is no help where a process may open few files.
func TestConnectionsLeaveDescriptors(t *testing.T) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	if l := newBoundedListener(nil, 1<<62, 0, nil); uint64(l.most) >= files.Cur {
		t.Errorf("%d connections may be open, but only %d files", l.most, files.Cur)
	}
}

// If this fails, curl scripts, PHP and nginx are slow, because they open a connection for each request.
func TestNewConnectionsDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newBoundedListener(&oneByOne{from: slices.Repeat([]string{"192.0.2.1:1"}, 100)}, 0, 0, nil)
		start := time.Now()
		var all sync.WaitGroup
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			all.Go(func() {
				if _, err := conn.Read(make([]byte, 1)); err != nil {
					t.Error(err)
				}
			})
		}
		if all.Wait(); time.Since(start) != 0 {
			t.Errorf("the connections waited %s", time.Since(start))
		}
	})
}

// If this fails, connections that only wait for their refusal use up the file descriptors.
func TestSurplusIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var from []string
		for i := range 8 {
			from = append(from, slices.Repeat([]string{fmt.Sprintf("192.0.2.%d:1", i)}, maxSurplus)...)
		}
		l := newBoundedListener(&oneByOne{from: from}, 1, 0, nil)
		for _, err := l.Accept(); err == nil; _, err = l.Accept() {
		}
		l.mu.Lock()
		if want := (openConns{1, maxSurplus}); l.all != want || len(l.of) != 5 {
			t.Errorf("%+v of %d addresses, want %+v of 5", l.all, len(l.of), want)
		}
		l.mu.Unlock()
		time.Sleep(surplusTime)
		synctest.Wait()
		if want := (openConns{1, 0}); l.all != want || len(l.of) != 1 {
			t.Errorf("later: %+v of %d addresses, want %+v of 1", l.all, len(l.of), want)
		}
	})
}

// oneByOne is a listener whose connections come from the given addresses.
type oneByOne struct {
	net.Listener
	from []string
}

func (l *oneByOne) Accept() (net.Conn, error) {
	if len(l.from) == 0 {
		return nil, net.ErrClosed
	}
	address := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.from[0]))
	l.from = l.from[1:]
	return connFrom{address: address}, nil
}

// connFrom can always be read and written.
type connFrom struct {
	net.Conn
	address net.Addr
}

func (c connFrom) RemoteAddr() net.Addr      { return c.address }
func (connFrom) Read(b []byte) (int, error)  { return len(b), nil }
func (connFrom) Write(b []byte) (int, error) { return len(b), nil }
func (connFrom) Close() error                { return nil }

// If this fails, one client with IPv6 can use up all connections, because it has a whole network of addresses.
func TestConnectionsOfIPv6NetworkAreBounded(t *testing.T) {
	l := newBoundedListener(&oneByOne{from: []string{"[2001:db8::1]:1", "[2001:db8::2]:1", "[2001:db8:0:1::1]:1"}}, 0, 1, nil)
	var accepted []string
	for {
		conn, err := l.Accept()
		if err != nil {
			break
		}
		if !conn.(*countedConn).surplus {
			accepted = append(accepted, conn.RemoteAddr().String())
		}
	}
	if want := []string{"[2001:db8::1]:1", "[2001:db8:0:1::1]:1"}; !slices.Equal(accepted, want) {
		t.Errorf("accepted %v, want %v", accepted, want)
	}
}
