package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/internal/certs"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	rereadEvery = 10 * time.Second
	warnBefore  = 30 * 24 * time.Hour // the end of the certificate
)

// certificates are those of the clients' port. New connections use what is in the files now.
type certificates struct {
	files certs.Files // CA is for the certificates of clients
	url   string      // where clients reach the node
	log   hclog.Logger

	current atomic.Pointer[certificate]
}

// certificate is what new connections use. It never changes.
type certificate struct {
	content *certs.Content
	config  *tls.Config
	cas     map[string]*trust // those that clients' certificates may come from, as they are encoded
	signing time.Duration     // what its key needs for one signature
}

// trust lasts until its CA is removed from the file.
type trust struct {
	ctx context.Context
	end context.CancelFunc
}

func loadCertificates(files certs.Files, url string, log hclog.Logger) (*certificates, error) {
	c := &certificates{files: files, url: url, log: log.With("file", files.Cert)}
	return c, c.load()
}

// signingTime returns the processor time that the present key adds to each handshake.
func (c *certificates) signingTime() time.Duration { return c.current.Load().signing }

// load reads the files. On an error, the node keeps what it has.
func (c *certificates) load() error {
	last := cmp.Or(c.current.Load(), &certificate{})
	content, err := c.files.Load(last.content)
	if err != nil || content == last.content {
		return err
	}
	next := &certificate{content: content, cas: make(map[string]*trust), config: &tls.Config{
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"h2", "http/1.1"},
		Certificates: []tls.Certificate{*content.Pair},
		// A resumed session does not check the client's certificate again. So those of a CA that is
		// no longer trusted would still work.
		SessionTicketsDisabled: true,
	}}
	next.signing = measureSigning(content.Pair.PrivateKey)
	if pool := content.Pool(); pool != nil {
		next.config.ClientCAs, next.config.ClientAuth = pool, tls.VerifyClientCertIfGiven
	}
	for _, ca := range content.CAs {
		t := last.cas[string(ca.Raw)]
		if t == nil {
			t = new(trust)
			t.ctx, t.end = context.WithCancel(context.Background())
		}
		next.cas[string(ca.Raw)] = t
	}
	c.current.Store(next)
	for ca, t := range last.cas {
		if next.cas[ca] == nil {
			t.end()
		}
	}
	leaf := content.Pair.Leaf
	c.log.Info("certificate for clients", "ends", leaf.NotAfter.Format(time.DateOnly))
	if address, err := url.Parse(c.url); err == nil {
		if err := leaf.VerifyHostname(address.Hostname()); err != nil {
			c.log.Warn("clients will refuse the certificate, because it does not name this node's address", "error", err)
		}
	}
	return nil
}

// serverConfig returns the configuration of the listener.
func (c *certificates) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current.Load().config, nil },
	}
}

// nodeCertificate is the one for connections between nodes, if an authority has issued it.
type nodeCertificate struct {
	files    certs.Files // CA is for the certificates of the other nodes; there is no Key
	identity *cluster.Identity
	log      hclog.Logger

	current atomic.Pointer[certs.Content]
}

func loadNodeCertificate(files certs.Files, identity *cluster.Identity, log hclog.Logger) (*nodeCertificate, error) {
	c := &nodeCertificate{files: files, identity: identity, log: log.With("file", files.Cert)}
	return c, c.load()
}

func (c *nodeCertificate) load() error {
	last := c.current.Load()
	content, err := c.files.LoadWithKey(c.identity.PrivateKey(), last)
	if err != nil || content == last {
		return err
	}
	if err := c.identity.CheckIssued(content); err != nil {
		return fmt.Errorf("%s: %w; request one with fencekv tls request", c.files.Cert, err)
	}
	c.current.Store(content)
	c.log.Info("certificate for nodes", "ends", c.ends().Format(time.DateOnly))
	return nil
}

func (c *nodeCertificate) ends() time.Time { return c.current.Load().Ends }

func (c *nodeCertificate) file() string { return c.files.Cert }

// replaceable is a certificate whose files are replaced while the node runs.
type replaceable interface {
	load() error // reads the files. On an error, the node keeps what it has
	ends() time.Time
	file() string
}

// follow reads the files of a certificate again every few seconds, and at once after a signal.
func follow(ctx context.Context, signals <-chan os.Signal, c replaceable, log hclog.Logger, troubles *trouble.Set) {
	var warned time.Time
	tick := time.NewTicker(rereadEvery)
	defer tick.Stop()
	for {
		if left := time.Until(c.ends()); left < warnBefore && time.Since(warned) > 24*time.Hour {
			log.Warn("renew the certificate", "days left", int(left.Hours()/24))
			warned = time.Now()
		}
		select {
		case <-ctx.Done():
			return
		case <-signals:
			troubles.End(trouble.Certificate, c.file()) // whoever sends it wants to see the result
		case <-tick.C:
		}
		troubles.Check(log, trouble.Certificate, c.file(), c.load())
	}
}

func (c *certificates) ends() time.Time { return c.current.Load().content.Ends }

func (c *certificates) file() string { return c.files.Cert }

// forgetUntrusted hides a client's certificate from next if it comes from a CA that was trusted when
// the connection began, and no longer is. The answer closes the connection, so that the client can
// present a new one.
//
// If the CA is removed during a request, the connection is closed at once. Otherwise a watch would
// continue for as long as the certificate is valid.
func (c *certificates) forgetUntrusted(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if t := c.trustIn(r.TLS.VerifiedChains); t != nil {
			conn := r.Context().Value(connKey{}).(*tls.Conn).NetConn()
			defer context.AfterFunc(t.ctx, func() { _ = conn.Close() })()
		} else if len(r.TLS.PeerCertificates) > 0 {
			w.Header().Set("Connection", "close")
			r = r.WithContext(r.Context()) // a copy
			state := *r.TLS
			state.PeerCertificates, state.VerifiedChains = nil, nil
			r.TLS = &state
		}
		next.ServeHTTP(w, r)
	})
}

// trustIn returns the trust in the CA of one of the chains, or nil.
func (c *certificates) trustIn(chains [][]*x509.Certificate) *trust {
	cas := c.current.Load().cas
	for _, chain := range chains {
		if t := cas[string(chain[len(chain)-1].Raw)]; t != nil {
			return t
		}
	}
	return nil
}

type connKey struct{}

// withConn lets forgetUntrusted find the connection of a request.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}
