package server

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	fencekv "github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, clients with TLS are slow, are taken for somebody else, or outlive their CA.
func TestLinkOverTLS(t *testing.T) {
	p, next := newPKI(t), newPKI(t)
	s := startTLS(t, p.node)
	files := fencekv.TLSFiles(p.client)
	files.CA = t.TempDir() + "/ca.pem"
	p.replace(files.CA, p.client.CA)
	c := must(fencekv.New(fencekv.Config{Endpoints: []string{s.URL}, TLS: files, Timeout: time.Minute}))
	defer c.Close()
	must(c.List(t.Context(), "")) // waits for the election
	must(c.Put(t.Context(), "k", nil))
	awaitLink(t, c)
	web := fsm.Principal{Name: "web", Grants: []fsm.Grant{{Rights: fsm.RightRead | fsm.RightWrite | fsm.RightAccess}}}
	secret := wire.NewSecret()
	must(s.Node.Propose(t.Context(), time.Minute, fsm.NewCommand(fsm.Request{ID: "on", Credential: fsm.SocketCredential}, &fsm.ChangeAccess{
		Control: fsm.SwitchOn, Principals: []fsm.Principal{web}, Credentials: []fsm.Credential{{ID: secret.ID, Principal: "web", Sum: secret.Sum}},
	})))
	must(c.Put(t.Context(), "k", nil))
	if author := must(c.History(t.Context(), "k")).Author; author != "web" {
		t.Errorf("the author is %q", author)
	}
	p.replace(p.node.CA, next.node.CA)
	hangUp(t)
	await(t, "the end of the old CA", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := c.Get(ctx, "k")
		return err != nil
	})
}

// awaitLink reads the key k until c has a link. After a failed Upgrade, c uses plain HTTP for a while.
func awaitLink(t *testing.T, c *fencekv.Client) {
	t.Helper()
	await(t, "a link", func() bool {
		must(c.Get(t.Context(), "k"))
		metrics := must(c.Do(t.Context(), fencekv.Call{Method: "GET", Path: wire.RouteMetrics}))
		return strings.Contains(string(metrics.Body), "\nfencekv_links 1\n")
	})
}

func startWithClient(t testing.TB) (*Server, *fencekv.Client) {
	s := must(Start(Options{
		HTTP: "127.0.0.1:0", Node: cluster.Config{Name: "n1", Dir: t.TempDir(), RaftBind: "127.0.0.1:0", RTT: 2 * time.Millisecond, Build: "test"},
	}))
	t.Cleanup(func() { s.Close(time.Minute) })
	c := must(fencekv.New(fencekv.Config{Endpoints: []string{s.URL}, Timeout: time.Minute}))
	t.Cleanup(c.Close)
	must(c.List(t.Context(), "")) // waits for the election
	must(c.Put(t.Context(), "k", make([]byte, 256)))
	return s, c
}

// If this fails, a node that shuts down cuts off the calls on its links.
func TestStopAnswersLinks(t *testing.T) {
	s, c := startWithClient(t)
	awaitLink(t, c)
	body, upload := io.Pipe()
	stopped := make(chan error)
	go func() {
		io.WriteString(upload, "1")
		must(c.Get(t.Context(), "k")) // so the node has seen the put
		go func() { stopped <- s.stopFully(time.Minute) }()
		<-s.served
		select {
		case <-s.Node.Done():
		case <-time.After(100 * time.Millisecond): // enough for a node that doesn't wait
		}
		io.WriteString(upload, "2")
	}()
	_, err := c.Do(t.Context(), fencekv.Call{
		Method: "PUT", Path: "/v1/kv/k", AtMostOnce: true, GetBody: func() (io.ReadCloser, int64, error) { return body, 2, nil },
	})
	if stop := <-stopped; err != nil || stop != nil {
		t.Errorf("put: %v, stop: %v", err, stop)
	}
}

// BenchmarkLink measures the client and one node together.
func BenchmarkLink(b *testing.B) {
	_, c := startWithClient(b)
	ctx, value := context.Background(), make([]byte, 256)
	for name, call := range map[string]func(){
		"get": func() { must(c.Get(ctx, "k")) },
		"put": func() { must(c.Put(ctx, "k", value)) },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(128)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					call()
				}
			})
		})
	}
}

// If this fails, a program that begins with many writes at once is refused like a flood of
// strangers. It needs the status before its first write, and everybody may ask for that.
func TestManyFirstWrites(t *testing.T) {
	s, _ := startWithClient(t)
	c := must(fencekv.New(fencekv.Config{Endpoints: []string{s.URL}, Timeout: time.Minute}))
	defer c.Close()
	var all sync.WaitGroup
	for range 200 {
		all.Go(func() { must(c.Put(t.Context(), "k", nil)) })
	}
	all.Wait()
	metrics := must(c.Do(t.Context(), fencekv.Call{Method: "GET", Path: wire.RouteMetrics}))
	if !strings.Contains(string(metrics.Body), `_count{method="GET",route="/v1/status"} 1`+"\n") {
		t.Error("the client did not ask for the status exactly once")
	}
}
