package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cmd/fencekv/authority"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/trouble"
)

// pki is a CA with a certificate for a node and one for a client.
type pki struct {
	t            testing.TB
	node, client certs.Files
}

func newPKI(t testing.TB) pki {
	t.Helper()
	ca, err := authority.Create(filepath.Join(t.TempDir(), "tls"))
	if err != nil {
		t.Fatal(err)
	}
	node, err := ca.Node("n1", nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := ca.Client("web")
	if err != nil {
		t.Fatal(err)
	}
	return pki{t, node.Files(), client.Files()}
}

// replace gives a file the contents of another one.
func (p pki) replace(file, with string) {
	p.t.Helper()
	text, err := os.ReadFile(with)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// clientConfig returns the configuration of a client with a certificate.
func (p pki) clientConfig() *tls.Config {
	p.t.Helper()
	content, err := p.client.Load(nil)
	if err != nil {
		p.t.Fatal(err)
	}
	return content.ClientConfig()
}

func startTLS(t testing.TB, files certs.Files) *Server {
	t.Helper()
	s, err := Start(Options{
		HTTP: "127.0.0.1:0", TLS: files, Node: cluster.Config{Name: "n1", Dir: t.TempDir(), RaftBind: "127.0.0.1:0", Build: "test"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(time.Minute) })
	return s
}

// get returns as whom the node sees the client, and the node's certificate.
func get(client *http.Client, s *Server) (principal string, serves *x509.Certificate, err error) {
	answer, err := client.Get(s.URL + wire.RouteWhoami + "?consistency=stale")
	if err != nil {
		return "", nil, err
	}
	defer answer.Body.Close()
	var caller wire.Caller
	err = json.NewDecoder(answer.Body).Decode(&caller)
	return caller.Name, answer.TLS.PeerCertificates[0], err
}

func await(t *testing.T, what string, met func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !met(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}

func hangUp(t *testing.T) {
	t.Helper()
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
}

// If this fails, a new certificate needs a restart of the node, or requests fail while it is
// replaced.
func TestNewCertificateWithoutRestart(t *testing.T) {
	old, next := newPKI(t), newPKI(t)
	s := startTLS(t, old.node)
	trust := old.clientConfig()
	for _, ca := range must(next.node.Load(nil)).CAs {
		trust.RootCAs.AddCert(ca)
	}
	steady := &http.Client{Transport: &http.Transport{TLSClientConfig: trust.Clone(), ForceAttemptHTTP2: true}}
	fresh := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	var requests atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			for _, client := range []*http.Client{steady, fresh} {
				if _, _, err := get(client, s); err != nil {
					t.Error(err)
				}
				requests.Add(1)
			}
		}
	}()
	await(t, "requests", func() bool { return requests.Load() > 10 })
	wanted := must(next.node.Load(nil)).Pair.Leaf
	old.replace(old.node.Cert, next.node.Cert)
	old.replace(old.node.Key, next.node.Key)
	hangUp(t)
	await(t, "the new certificate", func() bool {
		_, serves, err := get(fresh, s)
		return err == nil && serves.Equal(wanted)
	})
	stop()
	<-ended
	if ends := s.certificates.ends(); !ends.Equal(wanted.NotAfter) {
		t.Errorf("the metric says that the certificate ends %s, want %s", ends, wanted.NotAfter)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// If this fails, a node stops answering while somebody copies its certificate and then its key, or
// never sees that both are there. It must also notice without a signal.
func TestHalfReplacedPair(t *testing.T) {
	old, next := newPKI(t), newPKI(t)
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c, err := loadCertificates(old.node, "https://127.0.0.1", hclog.New(&hclog.LoggerOptions{Output: &log}))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go follow(ctx, nil, c, c.log, trouble.NewSet(ctx.Done()))
		before, after := must(old.node.Load(nil)).Pair.Leaf, must(next.node.Load(nil)).Pair.Leaf
		old.replace(old.node.Cert, next.node.Cert)
		time.Sleep(time.Minute)
		synctest.Wait()
		if !c.current.Load().content.Pair.Leaf.Equal(before) {
			t.Error("the node does not keep its certificate, although the key of the new one is missing")
		}
		if n := strings.Count(log.String(), "private key does not match public key"); n != 1 {
			t.Errorf("the log says %d times that the files don't fit together, want once:\n%s", n, log.String())
		}
		old.replace(old.node.Key, next.node.Key)
		time.Sleep(rereadEvery)
		synctest.Wait()
		if !c.current.Load().content.Pair.Leaf.Equal(after) {
			t.Error("the node does not use the new certificate")
		}
	})
}

// If this fails, nobody hears that the certificate ends before clients refuse it.
func TestWarnsBeforeEnd(t *testing.T) {
	files := newPKI(t).node
	ends := must(files.Load(nil)).Pair.Leaf.NotAfter
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(ends.Add(-warnBefore - time.Minute)))
		var log strings.Builder
		var mu sync.Mutex // guards log
		c, err := loadCertificates(files, "https://127.0.0.1", hclog.New(&hclog.LoggerOptions{Output: &log, Mutex: &mu}))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go follow(ctx, nil, c, c.log, trouble.NewSet(ctx.Done()))
		for _, want := range []int{0, 1, 1} { // once a day
			synctest.Wait()
			mu.Lock()
			n := strings.Count(log.String(), "renew the certificate")
			mu.Unlock()
			if n != want {
				t.Errorf("%s before the end there are %d warnings, want %d", time.Until(ends), n, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

// If this fails, certificates of a CA that is no longer trusted still work for clients that were
// connected before.
func TestSessionsAreNotResumed(t *testing.T) {
	p := newPKI(t)
	s := startTLS(t, p.node)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		cfg := p.clientConfig()
		cfg.ClientSessionCache, cfg.MaxVersion = tls.NewLRUClientSessionCache(0), version
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}}
		for range 3 {
			answer, err := client.Get(s.URL + "/healthz")
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			if answer.TLS.DidResume {
				t.Errorf("a session of %s is resumed", tls.VersionName(version))
			}
		}
	}
}

// If this fails, a client keeps its access after its CA was removed: with new connections, or with
// one that it has kept open. The others must not notice.
func TestRemovedClientCA(t *testing.T) {
	p, next := newPKI(t), newPKI(t)
	s := startTLS(t, p.node)
	steady := &http.Client{Transport: &http.Transport{TLSClientConfig: p.clientConfig(), ForceAttemptHTTP2: true}}
	await(t, "the node to know the client", func() bool {
		principal, _, err := get(steady, s)
		return err == nil && principal == "web"
	})
	watcher := &http.Client{Transport: &http.Transport{TLSClientConfig: p.clientConfig()}, Timeout: 30 * time.Second}
	watch, err := watcher.Get(s.URL + wire.RouteWatch)
	if err != nil || watch.StatusCode != http.StatusOK {
		t.Fatalf("watch: %v, %v", watch, err)
	}
	defer watch.Body.Close()
	p.replace(p.node.CA, next.node.CA)
	hangUp(t)
	if _, err := io.ReadAll(watch.Body); os.IsTimeout(err) {
		t.Error("a watch outlives the CA of its certificate")
	}
	await(t, "the end of the old CA", func() bool {
		principal, _, err := get(steady, s)
		return err != nil || principal == wire.Anonymous
	})
	insisting := p.clientConfig()
	insisting.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &insisting.Certificates[0], nil // although the node does not name its CA
	}
	if _, _, err := get(&http.Client{Transport: &http.Transport{TLSClientConfig: insisting}}, s); err == nil {
		t.Error("a certificate of the removed CA is accepted")
	}
	bare := p.clientConfig()
	bare.Certificates = nil
	if _, _, err := get(&http.Client{Transport: &http.Transport{TLSClientConfig: bare}}, s); err != nil {
		t.Errorf("without a certificate: %v", err)
	}
}
