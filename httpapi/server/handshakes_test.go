package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// handshakeCost is the processor time of a handshake in a handshakeWorld.
const handshakeCost = time.Millisecond

// handshakeWorld is a node's handshakes in simulated time.
type handshakeWorld struct {
	*handshakes
	computed  atomic.Int64 // processor time
	overloads atomic.Int64
	stall     time.Duration // of each handshake, by other processes
}

// newHandshakeWorld returns an idle node. On a busy one, other work is always ready to run.
func newHandshakeWorld(processors int, busy bool) *handshakeWorld {
	w := &handshakeWorld{handshakes: newHandshakes()}
	w.idle, w.processors = processors, processors
	w.onOverload = func() { w.overloads.Add(1) }
	w.cpuTime = func() time.Duration { return time.Duration(w.computed.Load()) }
	w.yield = func(limit time.Duration) {
		if busy {
			time.Sleep(limit)
		}
	}
	return w
}

// connect makes a handshake for a client that hangs up after timeout. It reports whether that was enough.
func (w *handshakeWorld) connect(from origin, timeout time.Duration) bool {
	leaves := time.Now().Add(timeout)
	turn, err := w.begin(from, func() bool { return time.Now().After(leaves) })
	if err != nil {
		return false
	}
	cost := handshakeCost + w.signingTime()
	time.Sleep(cost + w.stall)
	w.computed.Add(int64(cost))
	w.end(turn)
	return !time.Now().After(leaves)
}

// flood sends a hello in each interval until stop, and counts those that succeed.
func (w *handshakeWorld) flood(interval, timeout time.Duration, from func(i int) origin) (served *atomic.Int64, stop func()) {
	served = new(atomic.Int64)
	var stopped atomic.Bool
	var clients sync.WaitGroup
	clients.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			clients.Go(func() {
				if w.connect(from(i), timeout) {
					served.Add(1)
				}
			})
			time.Sleep(interval)
		}
	})
	return served, func() {
		stopped.Store(true)
		clients.Wait()
		time.Sleep(maxPause)
	}
}

func host(n int) origin {
	return origin{network: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), 32)}
}

func loneHost(n int) origin { return origin{network: host(n).network, isAlone: true} }

// If this fails, new connections are slow on an idle node, or take the time of Raft and of open connections
// on a busy one.
func TestHandshakesFollowTheLoad(t *testing.T) {
	const count = 200
	for _, c := range []struct {
		name        string
		processors  int
		busy        bool
		stall, each time.Duration
	}{
		{"idle", 1, false, 0, handshakeCost},
		{"four idle processors", 4, false, 0, handshakeCost / 4},
		{"other work in the node", 1, true, 0, maxPause},
		{"other processes", 1, false, time.Millisecond, handshakeCost + 3*time.Millisecond},
		{"both", 1, true, 7 * time.Millisecond, maxPause},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newHandshakeWorld(c.processors, c.busy)
			w.stall = c.stall
			start := time.Now()
			var clients sync.WaitGroup
			for i := range count {
				clients.Go(func() { w.connect(host(i%2), time.Minute) })
			}
			clients.Wait()
			if took, want := time.Since(start), count*c.each; took > want || took < want-maxPause {
				t.Errorf("%s: the handshakes took %s, want %s", c.name, took, want)
			}
			time.Sleep(maxPause)
		})
	}
}

// If this fails, requests on open connections keep out the clients that open one for each call, such as curl.
func TestHandshakesKeepTheirFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const runQueue = 70 * time.Millisecond // behind which each pause waits
		w := newHandshakeWorld(2, true)
		w.yield = func(limit time.Duration) { time.Sleep(limit + runQueue) }
		served, stop := w.flood(time.Millisecond, time.Minute, func(int) origin { return host(0) })
		time.Sleep(3 * time.Second)
		if rate := served.Load() / 3; rate < 199 || rate > 205 {
			t.Errorf("two busy processors served %d handshakes a second, want 200", rate)
		}
		stop()
		time.Sleep(runQueue)
	})
}

// If this fails, the handshakes of an RSA key take the processors from renewals, or a busy node makes none at all.
func TestFloorFollowsTheCostOfSigning(t *testing.T) {
	const seconds = 5
	for _, c := range []struct {
		name    string
		signing time.Duration
		want    int64 // handshakes in that time
	}{
		{"ECDSA on a slow machine", 300 * time.Microsecond, 1000},
		{"RSA with 2,048 bits", 2 * time.Millisecond, 250},
		{"RSA with 4,096 bits", 10 * time.Millisecond, 50},
		{"slower than all overdue turns may be", 100 * time.Millisecond, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newHandshakeWorld(2, true)
			w.signingTime = func() time.Duration { return c.signing }
			w.idle = 0 // other work never lets a pause end, so each turn is an overdue one
			served, stop := w.flood(3*time.Millisecond, time.Minute, func(int) origin { return host(0) })
			defer time.Sleep(time.Second)
			defer stop()
			time.Sleep(seconds * time.Second)
			if got := served.Load(); got < c.want-1 || got > c.want+1 {
				t.Errorf("%s: %d handshakes in %d seconds, want %d", c.name, got, seconds, c.want)
			}
		})
	}
}

// If this fails, handshakes pile up in front of Raft on a node that can't afford their floor.
func TestOverdueHandshakesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHandshakeWorld(1, true)
		w.stall = time.Second
		served, stop := w.flood(time.Millisecond, time.Minute, func(int) origin { return host(0) })
		defer stop()
		time.Sleep(2 * w.stall)
		if n := served.Load(); n != 21 {
			t.Errorf("%d handshakes were under way at once, want one and 20 overdue ones", n)
		}
	})
}

// If this fails, a fleet that reconnects keeps out a probe, a proxy or a single client.
func TestHandshakesAreFair(t *testing.T) {
	proxy := origin{network: host(5000).network, isProxy: true}
	for _, c := range []struct {
		name      string
		addresses int // of the fleet
		from      origin
		parallel  int
		timeout   time.Duration
		tries     int
	}{
		{"a client beside one address", 1, host(5000), 1, 50 * time.Millisecond, 1},
		{"a probe beside many", 600, loneHost(5000), 1, 50 * time.Millisecond, 1},
		{"a proxy beside many", 600, proxy, 30, time.Second, 1},
		{"a client that retries beside many", 600, host(5000), 1, time.Second, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newHandshakeWorld(1, true)
			_, stop := w.flood(3*time.Millisecond, time.Minute, func(i int) origin {
				if i < c.addresses {
					return loneHost(i)
				}
				return host(i % c.addresses)
			})
			defer stop()
			time.Sleep(handshakeWait * 3 / 2)
			var clients sync.WaitGroup
			for range c.parallel {
				clients.Go(func() {
					for range c.tries {
						if w.connect(c.from, c.timeout) {
							return
						}
					}
					t.Errorf("%s got no handshake in time", c.name)
				})
			}
			clients.Wait()
			if w.overloads.Load() == 0 {
				t.Errorf("%s: the node has reported no overload", c.name)
			}
		})
	}
}

// If this fails, an overloaded node computes handshakes that nobody uses, and so stays overloaded.
func TestHandshakesAreNotWasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHandshakeWorld(1, true)
		served, stop := w.flood(500*time.Microsecond, time.Second, func(int) origin { return host(0) })
		time.Sleep(3 * time.Second)
		stop()
		if computed := int64(w.cpuTime() / handshakeCost); served.Load() < computed*98/100 {
			t.Errorf("clients have used %d of %d handshakes", served.Load(), computed)
		}
		if w.queue.waiting != 0 || len(w.queue.senders) != 0 || w.queue.express.Len() != 0 {
			t.Errorf("the queue is not empty afterwards: %+v", &w.queue)
		}
	})
}

// If this fails, a program with many parallel requests loses some, although the node can serve all in time.
func TestHandshakesOfOneAddressKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHandshakeWorld(1, true)
		var clients sync.WaitGroup
		for range 200 {
			clients.Go(func() {
				for range 4 {
					if !w.connect(host(0), time.Minute) {
						t.Error("a handshake has failed")
					}
				}
			})
		}
		clients.Wait()
		time.Sleep(maxPause)
	})
}

// If this fails, clients that stop in the middle of a handshake keep others out, or the node works for
// clients that have left.
func TestOnlyComputingTakesATurn(t *testing.T) {
	p := newPKI(t)
	s := startTLS(t, p.node)
	stalled := 2*runtime.GOMAXPROCS(0) + 1
	for range stalled {
		for _, sent := range [][]byte{nil, clientHello(t)[:20], clientHello(t)} {
			conn := must(net.Dial("tcp", strings.TrimPrefix(s.URL, "https://")))
			defer conn.Close()
			must(conn.Write(sent))
		}
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: p.clientConfig()}}
	defer client.CloseIdleConnections()
	await(t, "the handshakes in the metrics", func() bool {
		answer := must(client.Get(s.URL + "/metrics"))
		defer answer.Body.Close()
		metrics := string(must(io.ReadAll(answer.Body)))
		return strings.Contains(metrics, fmt.Sprintf("fencekv_handshakes_total{result=\"begun\"} %d\n", stalled+1))
	})
}

// If this fails, a node spends its time on clients that have given up.
func TestHandshakeOfClientThatLeft(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells that the other end has hung up")
	}
	l := newBoundedListener(must(net.Listen("tcp", "127.0.0.1:0")), 0, 0, nil)
	defer l.Close()
	errBegun := errors.New("the handshake has begun")
	config := limitingHandshakes(&tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, errBegun }})
	var got []string
	for _, leaves := range []bool{false, true} {
		client := must(net.Dial("tcp", l.Addr().String()))
		defer client.Close()
		must(client.Write(append(clientHello(t), make([]byte, 8<<10)...))) // the node leaves some unread
		conn := must(l.Accept())
		defer conn.Close()
		if leaves {
			client.Close()
			await(t, "the hang-up to arrive", conn.(*countedConn).hasHungUp)
		}
		got = append(got, tls.Server(conn, config).Handshake().Error())
	}
	if diff := cmp.Diff([]string{errBegun.Error(), errHungUp.Error()}, got); diff != "" {
		t.Error(diff)
	}
}

// clientHello returns the first bytes that a client sends.
func clientHello(t *testing.T) []byte {
	t.Helper()
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{ServerName: "localhost"}).Handshake() }()
	hello := make([]byte, 16<<10)
	return hello[:must(server.Read(hello))]
}

// If this fails, a node that is far behind takes so many new clients that it loses those that it has.
func TestNodeThatIsBehindBeginsFewerHandshakes(t *testing.T) {
	for behind, want := range map[time.Duration]int64{200 * time.Millisecond: 100, time.Second: 5, 5 * time.Second: 0} {
		synctest.Test(t, func(t *testing.T) {
			w := newHandshakeWorld(1, true)
			w.behind = func() time.Duration { return behind }
			w.yield = func(time.Duration) { time.Sleep(behind) }
			served, stop := w.flood(5*time.Millisecond, time.Minute, host)
			time.Sleep(10 * time.Second)
			if got := served.Load(); got == 0 || got/10 < want*9/10 || got/10 > want {
				t.Errorf("%s behind: %d handshakes in 10 s, want about %d a second, and never none", behind, got, want)
			}
			stop()
			time.Sleep(behind)
		})
	}
}
