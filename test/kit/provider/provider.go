// Package provider runs a provider of sign-on on loopback. It is strict about the code flow and PKCE, and
// sends whatever claims a test wants.
package provider

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// ClientID is that of the only client.
const ClientID = "fencekv"

// Claims replace the usual ones of an ID token. Those under "userinfo" are the user info instead.
type Claims = map[string]any

// Provider signs in its users with any password.
type Provider struct {
	URL      string
	CA       string      // in PEM; only after StartTLS
	Away     atomic.Bool // it responds with 503
	Requests atomic.Int64

	secret string
	public ed25519.PublicKey
	key    ed25519.PrivateKey

	mu    sync.Mutex // guards the fields below
	users map[string]Claims
	codes map[string]url.Values // the request that got each
}

// Start starts a provider that stops with the test. Without a secret, its client is public.
func Start(t testing.TB, clientSecret string) *Provider {
	t.Helper()
	return start(t, clientSecret, httptest.NewServer)
}

// StartTLS is Start for a provider with a private CA.
func StartTLS(t testing.TB, clientSecret string) *Provider {
	t.Helper()
	return start(t, clientSecret, httptest.NewTLSServer)
}

func start(t testing.TB, clientSecret string, newServer func(http.Handler) *httptest.Server) *Provider {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	p := &Provider{secret: clientSecret, public: public, key: key, users: map[string]Claims{}, codes: map[string]url.Values{}}
	server := newServer(http.HandlerFunc(p.serve))
	t.Cleanup(server.Close)
	p.URL = server.URL
	if certificate := server.Certificate(); certificate != nil {
		p.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}))
	}
	return p
}

// SetUser adds or replaces a user. By default, they have the verified address NAME@example.com.
func (p *Provider) SetUser(name string, claims Claims) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.users[name] = claims
}

// SignIn does what a browser would do at address, and returns the query with which it would come back.
func (p *Provider) SignIn(t testing.TB, address, user string) url.Values {
	t.Helper()
	u, err := url.Parse(address + "&username=" + url.QueryEscape(user))
	if err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.authorize(u.Query())
}

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	p.Requests.Add(1)
	if p.Away.Load() || r.ParseForm() != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r.Method + " " + r.URL.Path {
	case "GET /.well-known/openid-configuration":
		send(w, http.StatusOK, Claims{
			"issuer": p.URL, "jwks_uri": p.URL + "/keys", "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
			"userinfo_endpoint": p.URL + "/userinfo", "authorization_response_iss_parameter_supported": true,
		})
	case "GET /keys":
		send(w, http.StatusOK, Claims{"keys": []Claims{{"kty": "OKP", "crv": "Ed25519", "x": encode(p.public)}}})
	case "GET /authorize":
		fmt.Fprint(w, `<!doctype html><form method="post"><input id="username" name="username"><input id="password"><button type="submit">Sign In</button></form>`)
	case "POST /authorize":
		http.Redirect(w, r, r.Form.Get("redirect_uri")+"?"+p.authorize(r.Form).Encode(), http.StatusSeeOther)
	case "POST /token":
		p.redeem(w, r)
	case "GET /userinfo":
		user := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		info := Claims{"sub": "id-" + user}
		more, _ := p.users[user]["userinfo"].(Claims)
		maps.Copy(info, more)
		send(w, http.StatusOK, info)
	default:
		http.NotFound(w, r)
	}
}

func (p *Provider) authorize(request url.Values) url.Values {
	response := url.Values{"state": {request.Get("state")}, "iss": {p.URL}}
	switch {
	case request.Get("client_id") != ClientID || request.Get("code_challenge_method") != "S256" || !strings.Contains(request.Get("scope"), "openid"):
		response.Set("error", "invalid_request")
	case p.users[request.Get("username")] == nil:
		response.Set("error", "access_denied")
	default:
		code := strings.Repeat(rand.Text(), 50) // longer than a line of some terminals
		p.codes[code] = request
		response.Set("code", code)
	}
	return response
}

// redeem uses up a code even if the request is wrong.
func (p *Provider) redeem(w http.ResponseWriter, r *http.Request) {
	request := p.codes[r.Form.Get("code")]
	delete(p.codes, r.Form.Get("code"))
	_, secret, hasSecret := r.BasicAuth()
	challenge := sha256.Sum256([]byte(r.Form.Get("code_verifier")))
	switch {
	case secret != url.QueryEscape(p.secret) || hasSecret != (p.secret != ""):
		send(w, http.StatusUnauthorized, Claims{"error": "invalid_client", "error_description": "wrong secret " + secret})
	case request.Get("code_challenge") != encode(challenge[:]) || request.Get("redirect_uri") != r.Form.Get("redirect_uri"):
		send(w, http.StatusBadRequest, Claims{"error": "invalid_grant"})
	default:
		user := request.Get("username")
		claims := Claims{"nonce": request.Get("nonce")}
		maps.Copy(claims, p.users[user])
		send(w, http.StatusOK, Claims{"token_type": "Bearer", "access_token": user, "id_token": p.Token(user, claims)})
	}
}

// Token returns an ID token that lasts five minutes.
func (p *Provider) Token(user string, claims Claims) string {
	all := Claims{
		"iss": p.URL, "aud": ClientID, "sub": "id-" + user, "exp": time.Now().Add(5 * time.Minute).Unix(),
		"email": user + "@example.com", "email_verified": true,
	}
	maps.Copy(all, claims)
	payload, _ := json.Marshal(all) // a failure gives a malformed token
	signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(payload)
	return signed + "." + encode(ed25519.Sign(p.key, []byte(signed)))
}

func encode(data []byte) string { return base64.RawURLEncoding.EncodeToString(data) }

func send(w http.ResponseWriter, status int, body Claims) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the caller notices
}
