package bubble_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, workers lose their locks and secrets end early when a follower with a wrong clock
// succeeds a dead leader. That node can't hand over, because only one other voter is left.
func TestSuccessorWithWrongClock(t *testing.T) {
	for name, ahead := range map[string]time.Duration{
		"two hours ahead":    2 * time.Hour,
		"half an hour ahead": 30 * time.Minute, // close enough for the leader to remove expired secrets
		"two hours behind":   -2 * time.Hour,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testSuccessorWithWrongClock(t, ahead) })
		})
	}
}

func testSuccessorWithWrongClock(t *testing.T, ahead time.Duration) {
	admin, shortLived := wire.NewSecret(), wire.NewSecret()
	offsets := map[string]*atomic.Int64{"n1": {}, "n2": {}, "n3": {}}
	c := bubble.Start(t, 3, func(o *server.Options) {
		offset := offsets[o.Node.Name]
		o.AdminSecret = func() (wire.Secret, error) { return admin, nil }
		o.Node.Wall = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	})
	issuer, newToken := newIssuerFor(t, "admin")
	old := c.Leader()
	if a := old.Send(t, "POST", wire.RouteAccess, bearer(admin), wire.AccessChange{
		Issuers:     []wire.Issuer{issuer},
		Credentials: []wire.Credential{{ID: shortLived.ID, Principal: "admin", Sum: shortLived.Sum[:], Expires: time.Now().Add(10 * time.Minute)}},
	}); a.Status != http.StatusOK {
		t.Fatal(a)
	}
	worker := c.Connect(client.Config{LoginToken: newToken})
	lease, err := worker.Lock(t.Context(), "job", client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}

	wrong, right := c.Others(old)[0], c.Others(old)[1]
	offsets[wrong.Name].Store(int64(ahead))
	time.Sleep(time.Second)
	// The follower with the right clock misses a write, so only the other one can win.
	c.Net.SetRule(func(m sim.Message) (hold time.Duration, lost bool) {
		return 0, m.From == old.Name && m.To == right.Name
	})
	if a := old.Put(t, "missed", "v", bearer(admin)); a.Status/100 != 2 {
		t.Fatal(a)
	}
	old.Kill()
	if leader := c.Leader(); leader != wrong {
		t.Fatalf("%s leads, want %s", leader.Name, wrong.Name)
	}
	c.Net.SetRule(nil)
	time.Sleep(70 * time.Second) // for several logins, and a search for expired secrets

	if err := context.Cause(lease.Context()); err != nil {
		t.Errorf("the worker has lost its lock: %v", err)
	}
	if a := right.Put(t, "k", "v", bearer(shortLived)); a.Status/100 != 2 {
		t.Errorf("a secret with eight minutes left gets %s", a)
	}
	written, err := worker.Put(t.Context(), "job", nil, lease.Fence())
	if err != nil {
		t.Fatal(err)
	}
	if at, err := time.Parse(time.RFC3339, written.At); err != nil || time.Since(at).Abs() > time.Second {
		t.Errorf("a write at %s has the time %s", time.Now().UTC(), written.At)
	}

	old.Start()
	time.Sleep(15 * time.Second)
	if c.Leader() == wrong {
		t.Error("the node with the wrong clock still leads, although all voters are back")
	}
	if err := lease.Release(t.Context()); err != nil {
		t.Errorf("release: %v", err)
	}
}

// newIssuerFor returns an issuer that needs no network, and a source of its tokens. They last for 40 seconds.
func newIssuerFor(t *testing.T, principal string) (wire.Issuer, func(context.Context) (string, error)) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}
	issuer := wire.Issuer{
		Name: "platform", URL: "https://issuer.test", Audience: "fencekv",
		Keys:     string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})),
		Mappings: []wire.Mapping{{Subject: "worker", Principal: principal}},
	}
	return issuer, func(context.Context) (string, error) {
		claims := jwt.MapClaims{"iss": issuer.URL, "aud": issuer.Audience, "sub": "worker", "exp": time.Now().Add(40 * time.Second).Unix()}
		return jwt.NewWithClaims(jwt.SigningMethodES256, claims).SignedString(key)
	}
}
