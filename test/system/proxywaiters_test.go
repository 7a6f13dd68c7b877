//go:build linux

package system

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a caller behind a configuration from deploy gets a lock for which it waits no more, and
// nobody else can have it for a whole TTL.
func TestWaitersLeaveBehindShippedProxies(t *testing.T) {
	t.Parallel()
	for program, file := range shippedFiles {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			p := startShipped(t, program, "../../deploy/"+file)
			var first struct{ LeaseID string }
			granted := p.want("leaseId", "POST", "/v1/acquire/job", `{"holder":"first","ttlMs":600000}`, "Request-Id: first")
			if err := json.Unmarshal([]byte(granted), &first); err != nil {
				t.Fatal(err)
			}

			leavers := []func(){
				p.queueOverHTTP("hangs up in HTTP/1.1", false).hangUp,
				p.queueOverHTTP("hangs up in HTTP/2", true).hangUp,
				p.queueOverHTTP("cancels in HTTP/2", true).cancel,
				p.queueOverHTTP("vanishes in HTTP/1.1", false).vanish,
				p.queueOverHTTP("vanishes in HTTP/2", true).vanish,
				p.queueCommand("is killed"),
			}
			p.queueOverHTTP("stays", false)
			for _, leave := range leavers {
				leave()
			}
			var queue []string
			defer func() { t.Logf("the last queue: %q", queue) }()
			harness.Await(t, "only the caller that stays to be in the queue", func() bool {
				queue = p.queue()
				return slices.Equal(queue, []string{"stays"})
			})
			p.want("", "POST", "/v1/release/job", `{"leaseId":"`+first.LeaseID+`"}`, "Request-Id: release")
			p.want(`"holder":"stays"`, "GET", "/v1/locks/job", "")
		})
	}
}

// queue returns the holders that wait for the lock job.
func (p *shipped) queue() (holders []string) {
	var lock wire.LockDetail
	if err := json.Unmarshal([]byte(p.want("", "GET", "/v1/locks/job", "")), &lock); err != nil {
		p.t.Fatal(err)
	}
	for _, waiter := range lock.Waiters {
		holders = append(holders, waiter.Holder)
	}
	return holders
}

func (p *shipped) awaitQueued(holder string) {
	harness.Await(p.t, "the caller that "+holder+" to wait", func() bool { return slices.Contains(p.queue(), holder) })
}

// queueCommand lets the command line wait for the lock job. It returns a function that kills it.
func (p *shipped) queueCommand(holder string) (kill func()) {
	cmd := exec.Command(os.Getenv(harness.BinaryVariable), "acquire", "job", "--holder", holder, "--ttl", "10m", "--wait", "10m")
	cmd.Env = append(cmd.Environ(), "FENCEKV_ADDR="+p.url, "FENCEKV_CACERT="+p.cluster.CA(), "FENCEKV_AUTH_TOKEN="+p.cluster.Secret("admin"))
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // it may have failed, which awaitQueued reports
		_ = cmd.Wait()
	})
	p.t.Cleanup(kill)
	p.awaitQueued(holder)
	return kill
}

// An httpWaiter waits for a lock in one long request, like curl. It has a connection to itself.
type httpWaiter struct {
	t      *testing.T
	conn   *net.TCPConn
	cancel func()
}

func (p *shipped) queueOverHTTP(holder string, http2 bool) httpWaiter {
	t := p.t
	dialer := net.Dialer{KeepAlive: -1} // the proxy would take its probes for a sign of life
	conn, err := dialer.Dial("tcp", strings.TrimPrefix(p.url, "https://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	web := &http.Transport{
		TLSClientConfig: p.web.TLSClientConfig.Clone(), Protocols: new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	web.TLSClientConfig.NextProtos = nil
	web.Protocols.SetHTTP1(!http2)
	web.Protocols.SetHTTP2(http2)

	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	body := `{"holder":"` + holder + `","ttlMs":600000,"waitMs":600000}`
	request, err := http.NewRequestWithContext(ctx, "POST", p.url+"/v1/acquire/job", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+p.cluster.Secret("admin"))
	go func() {
		if response, err := web.RoundTrip(request); err == nil {
			response.Body.Close()
		}
	}()
	p.awaitQueued(holder)
	return httpWaiter{t, conn.(*net.TCPConn), cancel}
}

func (w httpWaiter) hangUp() { w.conn.Close() }

// vanish makes the connection drop every packet, as if its machine had lost power.
func (w httpWaiter) vanish() {
	raw, err := w.conn.SyscallConn()
	if err != nil {
		w.t.Fatal(err)
	}
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	err = raw.Control(func(fd uintptr) {
		if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll); err != nil {
			w.t.Error(err)
		}
	})
	if err != nil {
		w.t.Fatal(err)
	}
}
