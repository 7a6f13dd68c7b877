// Package issuer runs an OpenID Connect issuer on loopback, for tests of logins.
package issuer

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"
)

// Audience is that of the tokens.
const Audience = "fencekv"

// Issuer signs tokens, and publishes its key.
type Issuer struct {
	URL     string
	Away    atomic.Bool  // it responds with 503
	Fetches atomic.Int64 // requests for its discovery document

	t    testing.TB
	mu   sync.Mutex // guards the key of mock
	mock *mockoidc.MockOIDC
}

// Start starts an issuer that stops with the test. Until Rotate, all issuers have the same key.
func Start(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{t: t}
	var err error
	i.mock, err = mockoidc.NewServer(nil)
	i.must(err)
	i.must(i.mock.AddMiddleware(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == mockoidc.DiscoveryEndpoint {
				i.Fetches.Add(1)
			}
			if i.Away.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			i.mu.Lock()
			defer i.mu.Unlock()
			next.ServeHTTP(w, r)
		})
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	i.must(err)
	i.must(i.mock.Start(listener, nil))
	t.Cleanup(func() { _ = i.mock.Server.Close() })
	i.URL = i.mock.Issuer()
	return i
}

// Token returns a token for a subject. claims replace the usual ones, and nil removes one.
func (i *Issuer) Token(subject string, expires time.Time, claims map[string]any) string {
	all := jwt.MapClaims{"iss": i.URL, "aud": Audience, "sub": subject, "exp": expires.Unix()}
	for name, value := range claims {
		if all[name] = value; value == nil {
			delete(all, name)
		}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	token, err := i.mock.Keypair.SignJWT(all)
	i.must(err)
	return token
}

// Keys returns its JSON Web Key Set.
func (i *Issuer) Keys() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	keys, err := i.mock.Keypair.JWKS()
	i.must(err)
	return string(keys)
}

// Rotate replaces its key.
func (i *Issuer) Rotate() {
	pair, err := mockoidc.RandomKeypair(2048)
	i.must(err)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.mock.Keypair = pair
}

func (i *Issuer) must(err error) {
	if err != nil {
		i.t.Helper()
		i.t.Fatal(err)
	}
}
