//go:build linux

package system

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// fleet is a service whose replicas run under fencekv exec --watch. It knows at every moment which
// of them serve.
type fleet struct {
	t         *testing.T
	cluster   *harness.Cluster
	store     *client.Client
	dir       string
	endpoints []string // of proxies in front of the nodes, which can refuse all credentials
	proxies   []*httptest.Server
	processes []*local.Process
	logged    []int64 // size of each log when the case began

	mu        sync.Mutex // guards the fields below
	serving   []string   // the configuration with which each replica serves; empty if it does not
	fewest    int        // replicas that served at the same time since the case began
	held      bool       // no health check succeeds, except with heldAfter
	heldAfter string     // the last good configuration before that
	refusing  bool       // the proxies refuse all credentials
	written   int        // configurations
	good      string     // the last one that works
	goodSince time.Time  // when it was written
}

// startFleet starts a cluster and the replicas, and waits until all of them serve.
func startFleet(t *testing.T) *fleet {
	f := &fleet{t: t, cluster: harness.Start(t, 3), dir: t.TempDir()}
	f.store = dial(t, endpoints(f.cluster)...)
	for _, n := range f.cluster.Nodes {
		f.addProxy(n.Endpoint())
	}
	f.write("")
	health := httptest.NewServer(http.HandlerFunc(f.answerCheck))
	t.Cleanup(health.Close)
	addresses, err := local.FreeAddresses(*replicas)
	if err != nil {
		t.Fatal(err)
	}
	f.serving, f.logged = make([]string, *replicas), make([]int64, *replicas)
	var observers sync.WaitGroup
	t.Cleanup(observers.Wait)
	for i, address := range addresses {
		name := filepath.Join(f.dir, fmt.Sprint(i))
		p := &local.Process{
			Name: fmt.Sprint("replica ", i), Binary: "env", Log: name + ".log",
			Args: []string{
				"GORACE=atexit_sleep_ms=10", // the default is a second for every command that fails
				os.Getenv(harness.BinaryVariable), "exec", "--addr", strings.Join(f.endpoints, ","), "--watch", "--prefix", "fleet/", "--wait", "50ms:1s",
				"--cache", name + ".cache", "--check", fmt.Sprintf("curl -sf %s/%d/$FIRST", health.URL, i), "--check-timeout", "1h",
				"--", os.Args[0], serviceArgument, address, filepath.Join(f.dir, "starts"),
			},
		}
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			p.Kill()
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", p.Name, p.LogEnd())
			}
		})
		f.processes = append(f.processes, p)
		observers.Go(func() { f.observe(i, address) })
	}
	harness.Await(t, "all replicas serve", f.upToDate)
	return f
}

// addProxy starts a proxy in front of a node.
func (f *fleet) addProxy(node string) {
	forward := proxy.WithoutLinks(proxy.HTTP(node))
	p := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		refusing := f.refusing
		f.mu.Unlock()
		if refusing {
			http.Error(w, "the credential has expired", http.StatusUnauthorized)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	f.t.Cleanup(p.Close)
	f.proxies, f.endpoints = append(f.proxies, p), append(f.endpoints, p.URL)
}

// refuse makes the proxies refuse all credentials, or accept them again.
func (f *fleet) refuse(refusing bool) {
	f.mu.Lock()
	f.refusing = refusing
	f.mu.Unlock()
	for _, p := range f.proxies {
		p.CloseClientConnections()
	}
}

// write writes the next configuration, and makes more changes in the same transaction. The service
// works with it if kind is empty.
func (f *fleet) write(kind string, more ...client.Op) {
	f.transact(f.nextConfiguration(kind, more))
}

// writeNow is like write, but skips the canary. So only their turns keep the replicas from restarting together.
func (f *fleet) writeNow(kind string, more ...client.Op) {
	f.transact(f.nextConfiguration(kind, more), client.Now())
}

func (f *fleet) nextConfiguration(kind string, more []client.Op) func() []client.Op {
	return func() []client.Op {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.written++
		configuration := kind + strconv.Itoa(f.written)
		if kind == "" {
			f.good, f.goodSince = configuration, time.Now()
		}
		return append([]client.Op{
			client.PutOp("fleet/first", []byte(configuration), client.Condition{}),
			client.PutOp("fleet/nested/second", []byte(configuration), client.Condition{}),
		}, more...)
	}
}

// transact takes the lock of the prefix, and makes the changes that decide returns.
func (f *fleet) transact(decide func() []client.Op, options ...client.WriteOption) {
	lease, err := f.store.Lock(f.t.Context(), "fleet/", client.LockOptions{Wait: harness.Patience})
	if err != nil {
		f.t.Error(err)
		return
	}
	if _, err := f.store.Txn(lease.Context(), "fleet/", decide(), append(options, lease.Fence())...); err != nil {
		f.t.Error(err)
	}
	if err := lease.Release(f.t.Context()); err != nil {
		f.t.Error(err)
	}
}

// observe keeps a connection to the command of a replica. It breaks at the moment when the command
// ends, so no interruption is missed.
func (f *fleet) observe(i int, address string) {
	for ; f.t.Context().Err() == nil; time.Sleep(2 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			continue
		}
		answers := bufio.NewReader(conn)
		configuration, _ := answers.ReadString('\n') // empty if the command has ended
		f.setServing(i, strings.TrimSpace(configuration))
		_, _ = answers.ReadByte() // returns when the command ends
		f.setServing(i, "")
		conn.Close()
	}
}

func (f *fleet) setServing(i int, configuration string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serving[i] = configuration
	f.fewest = min(f.fewest, f.countServing())
}

// countServing returns how many replicas serve. Callers hold f.mu.
func (f *fleet) countServing() (count int) {
	for _, configuration := range f.serving {
		if configuration != "" {
			count++
		}
	}
	return count
}

// begin begins a case: fewestServing and awaitLogged ignore what was before.
func (f *fleet) begin() {
	for i, p := range f.processes {
		info, err := os.Stat(p.Log)
		if err != nil {
			f.t.Fatal(err)
		}
		f.logged[i] = info.Size()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fewest = f.countServing()
}

// countWritten returns how many configurations were written.
func (f *fleet) countWritten() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.written
}

func (f *fleet) fewestServing() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fewest
}

// upToDate reports whether all replicas serve with the last good configuration.
func (f *fleet) upToDate() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, configuration := range f.serving {
		if configuration != f.good {
			return false
		}
	}
	return true
}

// findUpToDate returns a replica that serves with the last good configuration, or -1.
func (f *fleet) findUpToDate() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, configuration := range f.serving {
		if configuration == f.good {
			return i
		}
	}
	return -1
}

// holdChecks keeps the health checks of later configurations waiting, or lets them finish. A replica may still be
// in its check of the last one, and would otherwise keep its turn.
func (f *fleet) holdChecks(held bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held, f.heldAfter = held, f.good
}

// answerCheck answers the health check of a replica, GET /REPLICA/CONFIGURATION, as soon as the
// observer has seen that it serves. So the next replica can't stop before this one counts again.
func (f *fleet) answerCheck(_ http.ResponseWriter, r *http.Request) {
	replica, configuration, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	serves := func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		i, err := strconv.Atoi(replica)
		isHeld := f.held && configuration != f.heldAfter
		return err == nil && !isHeld && f.serving[i] == configuration
	}
	for !serves() {
		if r.Context().Err() != nil || f.t.Context().Err() != nil {
			panic(http.ErrAbortHandler)
		}
		time.Sleep(2 * time.Millisecond)
	}
}

// serviceArgument makes the test binary the command of a replica. The address to listen on and the
// file that has all starts follow.
const serviceArgument = "serve-configuration"

// serve notes the configuration in its environment, and sends it to everybody who connects.
func serve(address, starts string) {
	configuration := os.Getenv("FIRST")
	note, err := os.OpenFile(starts, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Fprintln(note, configuration, os.Getenv("NESTED_SECOND"))
	if strings.HasPrefix(configuration, "bad") {
		log.Fatal("bad configuration")
	}
	if strings.HasPrefix(configuration, "hanging") {
		<-time.After(24 * time.Hour)
	}
	listener, err := net.Listen("tcp", address)
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			fmt.Fprintln(conn, configuration)
			go io.Copy(io.Discard, conn)
		}
	}
	log.Fatal(err)
}
