package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/certs"
)

// protection compares writes to an open cluster with writes to clusters that ask who the client is.
// In each round, every cluster does the same work. The range of a ratio compares within
// rounds, because the speed of a shared machine changes from one round to the next.
func protection(ctx context.Context, o *options) error {
	dir, err := scratch(o.data, "credentials")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	stores, err := protectedStores(o, dir)
	for _, s := range stores {
		defer discard(s)
	}
	if err != nil {
		return err
	}
	for _, s := range stores {
		if s.members[0].Runs() {
			continue // it is the cluster of the store before it
		}
		if err := s.start(ctx); err != nil {
			return err
		}
	}
	var all []*series
	for _, callers := range o.callers {
		for _, s := range stores {
			all = append(all, &series{store: s, work: work{kind: fencedWrite, clients: callers, duration: o.duration, keys: 1000, size: 256}})
		}
	}
	order := slices.Clone(all)
	for range o.rounds {
		for _, s := range order {
			if err := s.addRun(ctx, o.profiles); err != nil {
				return err
			}
		}
		slices.Reverse(order)
	}
	t := &table{}
	fmt.Fprintf(t, "Medians of %d rounds of %s; ratio is to the open cluster, with the least and the most of a round in brackets. %s\n\n",
		o.rounds, o.duration, machine())
	t.head("cluster", "clients", "fenced writes/s", "ratio", "p50 / p99 ms", "server CPU s/10k", "ratio", "client CPU s/10k")
	for group := range slices.Chunk(all, len(stores)) {
		open := group[0]
		for _, s := range group {
			t.row(s.store.name(), fmt.Sprint(s.work.clients),
				fmt.Sprintf("%.0f", s.median(perSecond)), s.showRatio(open, perSecond),
				fmt.Sprintf("%.2f / %.2f", s.median(p50), s.median(p99)),
				fmt.Sprintf("%.2f", s.median(result.serverCPUPer10k)), s.showRatio(open, result.serverCPUPer10k),
				fmt.Sprintf("%.2f", s.median(result.clientCPUPer10k)))
		}
	}
	return t.publish(o.reports, "protection")
}

// usualInFlight is how many requests a principal may have at a node by default.
const usualInFlight = fsm.DefaultPrincipalInFlight

// inFlight returns the limit that lets all callers of w have a request under way, or 0 for the default.
func (w work) inFlight() int {
	if w.clients <= usualInFlight {
		return 0
	}
	return w.clients
}

// allowCallers sets admin's limit inFlight, or resets it with 0.
func (s *fencekv) allowCallers(ctx context.Context, callers int) error {
	if s.secret == "" || callers == s.inFlight {
		return nil
	}
	s.inFlight = callers
	change, err := json.Marshal(wire.AccessChange{Principals: []wire.Principal{{
		Name: "admin", Grants: []wire.Grant{{Rights: []string{"read", "write", "lock", "access", "metrics"}}},
		Limits: wire.PrincipalLimits{InFlight: int64(callers)},
	}}})
	if err != nil {
		return err
	}
	var changed wire.AccessChanged
	return s.send(ctx, http.MethodPost, s.http[0]+wire.RouteAccess, string(change), &changed)
}

// protectedStores lays out the clusters, the open one first. The last two stores are one cluster, to
// which clients prove in two ways who they are. Dir gets the secret and the certificates.
func protectedStores(o *options, dir string) (stores []*fencekv, err error) {
	c, err := newCredentials(o.fencekv, dir)
	if err != nil {
		return nil, err
	}
	open, err := newFencekv(o)
	if err != nil {
		return nil, err
	}
	stores = append(stores, open)
	for _, useTLS := range []bool{false, true} {
		s, err := c.newFencekv(o, useTLS)
		if err != nil {
			return stores, err
		}
		stores = append(stores, s)
	}
	certified := *stores[len(stores)-1]
	certified.env = []string{"FENCEKV_CACERT=" + c.client.CA, "FENCEKV_CERT=" + c.client.Cert, "FENCEKV_KEY=" + c.client.Key}
	stores = append(stores, &certified)
	for i, label := range []string{"open", "secret", "TLS, secret", "TLS, certificate"} {
		stores[i].label = label
	}
	return stores, nil
}

// credentials are the secret and the certificates of a protected cluster.
type credentials struct {
	secret, secretFile string
	node, client       certs.Files
	trust              *tls.Config // for a client without a certificate
}

func newCredentials(binary, dir string) (*credentials, error) {
	filesOf := func(owner string) certs.Files {
		in := filepath.Join(dir, owner)
		return certs.Files{CA: filepath.Join(in, "ca.pem"), Cert: filepath.Join(in, "cert.pem"), Key: filepath.Join(in, "key.pem")}
	}
	c := &credentials{
		secret: wire.NewSecret().Text, secretFile: filepath.Join(dir, "admin.secret"),
		node: filesOf("nodes/n"), client: filesOf("clients/admin"),
	}
	if err := os.WriteFile(c.secretFile, []byte(c.secret), 0o600); err != nil {
		return nil, err
	}
	made := exec.Command(binary, "tls", "init", dir, "--node", "n=127.0.0.1", "--client", "admin")
	if out, err := made.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("make certificates: %w: %s", err, out)
	}
	trusted, err := certs.Files{CA: c.client.CA}.Load(nil)
	if err != nil {
		return nil, err
	}
	c.trust = trusted.ClientConfig()
	return c, nil
}

// newFencekv lays out a cluster that asks for the secret.
func (c *credentials) newFencekv(o *options, useTLS bool) (*fencekv, error) {
	flags := []string{"--admin-secret-file", c.secretFile}
	if useTLS {
		flags = append(flags, "--tls-ca", c.client.CA, "--tls-client-ca", c.client.CA, "--tls-cert", c.node.Cert, "--tls-key", c.node.Key)
	}
	s, err := newFencekv(o, flags...)
	if err != nil {
		return nil, err
	}
	s.secret, s.env = c.secret, []string{"FENCEKV_AUTH_TOKEN=" + c.secret, "FENCEKV_CACERT=" + c.client.CA}
	s.config.AuthToken, s.config.TLS.CA = c.secret, c.client.CA
	s.trust = c.trust
	s.client.Transport = &http.Transport{TLSClientConfig: c.trust.Clone()}
	return s, nil
}
