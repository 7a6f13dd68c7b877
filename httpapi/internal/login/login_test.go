package login

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"
	"github.com/hashicorp/go-hclog"
	"github.com/oauth2-proxy/mockoidc"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/issuer"
)

// store is a cluster of one state machine, with a clock that only the test moves.
type store struct {
	t     *testing.T
	ahead atomic.Int64 // of start, a time.Duration
	start time.Time

	mu    sync.Mutex
	state *fsm.State
}

func newStore(t *testing.T, issuers ...fsm.Issuer) *store {
	s := &store{t: t, start: time.Now().Truncate(time.Second), state: fsm.New()}
	for n := range issuers {
		issuers[n].Name, issuers[n].Audience = fmt.Sprint("i", n), issuer.Audience
		issuers[n].Mappings = []fsm.Mapping{{Subject: "main", Principal: fmt.Sprint("p", n)}}
	}
	s.change(&fsm.ChangeAccess{Control: fsm.SwitchOn, Principals: []fsm.Principal{{Name: "p0"}, {Name: "p1"}}, Issuers: issuers})
	return s
}

func (s *store) change(op *fsm.ChangeAccess) {
	c := fsm.NewCommand(fsm.Request{ID: rand.Text(), Credential: fsm.SocketCredential}, op)
	if d, err := s.Propose(s.t.Context(), 0, c); err != nil || d.Outcome != fsm.OutcomeApplied {
		s.t.Fatal(d.Code, err)
	}
}

func (s *store) now() time.Time { return s.start.Add(time.Duration(s.ahead.Load())) }

func (s *store) pass(d time.Duration) { s.ahead.Add(int64(d)) }

func (s *store) Propose(_ context.Context, _ time.Duration, c *fsm.Command) (d fsm.Decision, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err = fsm.Validate(c); err == nil {
		c.Stamp.WallMs = s.now().UnixMilli()
		s.state, d = s.state.Apply(fsm.Position{Index: s.state.Index() + 1}, c)
	}
	return d, err
}

func (s *store) Read(context.Context) (*fsm.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state, nil
}

func (s *store) Access() *fsm.Access {
	state, _ := s.Read(context.Background())
	return fsm.AccessOf(state)
}

// node returns the service of a node that has just started.
func (s *store) node() *Service {
	service := New(s, s.Read, hclog.NewNullLogger(), trouble.NewSet(s.t.Context().Done()))
	service.now, service.keys.sleep = s.now, s.pass
	return service
}

// expect logs in, and checks the principal or a part of the error.
func expect(t *testing.T, s *Service, what, token, want string) {
	t.Helper()
	result, err := s.LogIn(t.Context(), token, 0)
	switch {
	case err == nil && result.Principal != want:
		t.Errorf("%s: logs in as %s, want %q", what, result.Principal, want)
	case err != nil && !strings.Contains(err.Error(), want):
		t.Errorf("%s: %v, want %q", what, err, want)
	case err != nil && strings.Contains(err.Error(), token):
		t.Errorf("%s: the error has the token", what)
	}
}

func sign(t *testing.T, method jwt.SigningMethod, key any, url string) string {
	claims := jwt.MapClaims{"iss": url, "aud": issuer.Audience, "sub": "main", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(method, claims).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// If this fails, somebody logs in without a valid token, or can't find out what is wrong with one.
func TestTokens(t *testing.T) {
	good, stranger := issuer.Start(t), issuer.Start(t)
	stranger.Rotate()
	db := newStore(t, fsm.Issuer{URL: good.URL})
	s, later := db.node(), db.now().Add(time.Hour)
	with := func(name string, value any) string { return good.Token("main", later, map[string]any{name: value}) }
	for what, c := range map[string]struct{ token, want string }{
		"valid":             {good.Token("main", later, nil), "p0"},
		"several audiences": {with("aud", []string{"x", issuer.Audience}), "p0"},
		"other audience":    {with("aud", "x"), "not for the audience"},
		"expired":           {with("exp", db.now().Unix()), "expired at"},
		"endless":           {with("exp", nil), "no expiry"},
		"early":             {with("nbf", later.Unix()), "not valid yet"},
		"other subject":     {with("sub", "main2"), `subject "main2" of the issuer i0 is mapped to no principal`},
		"other issuer":      {stranger.Token("main", later, nil), string(errUnsigned)},
		"other key":         {stranger.Token("main", later, map[string]any{"iss": good.URL}), string(errUnsigned)},
		"unsigned":          {sign(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, good.URL), string(errMalformed)},
		"HS256":             {sign(t, jwt.SigningMethodHS256, []byte(good.Keys()), good.URL), string(errMalformed)},
		"garbage":           {"a.b.c", string(errMalformed)},
	} {
		expect(t, s, what, c.token, c.want)
	}
	if own, others := good.Fetches.Load(), stranger.Fetches.Load(); own > 2 || others != 0 {
		t.Errorf("%d fetches from the issuer, and %d from one that is not registered", own, others)
	}
}

// Package encoding/json takes "Sub" for "sub". If this fails, whoever may add claims to their own tokens
// chooses their subject, audience or expiry.
func TestLookalikeClaims(t *testing.T) {
	i := issuer.Start(t)
	db := newStore(t, fsm.Issuer{URL: i.URL, Keys: i.Keys()})
	s, later := db.node(), db.now().Add(time.Hour)
	pair, err := mockoidc.DefaultKeypair()
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: pair.PrivateKey}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for claims, want := range map[string]string{
		`"sub":"main","aud":"fencekv","exp":%d`:               "p0",
		`"sub":"other","aud":"fencekv","exp":%d,"Sub":"main"`: `subject "other"`,
		`"sub":"other","aud":"fencekv","exp":%d,"ſub":"main"`: `subject "other"`,
		`"sub":"main","aud":"other","exp":%d,"AUD":"fencekv"`: "not for the audience",
		`"sub":"main","aud":"fencekv","exp":1,"Exp":%d`:       "expired at",
		`"sub":"main","aud":"fencekv","Exp":%d`:               "no expiry",

		`"sub":"main","aud":"fencekv","exp":%d,"nbf":%[2]d,"Nbf":1`: "not valid yet",
	} {
		signed, err := signer.Sign(fmt.Appendf(nil, `{"iss":%q,`+claims+"}", i.URL, later.Unix()))
		if err != nil {
			t.Fatal(err)
		}
		token, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		expect(t, s, claims, token, want)
	}
}

// If this fails, two Kubernetes clusters with the default URL are taken for each other, or a key type
// doesn't work.
func TestGivenKeys(t *testing.T) {
	edPublic, ed, err1 := ed25519.GenerateKey(nil)
	ec, err2 := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	set := func(key any) string {
		text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key}}})
		if err = errors.Join(err, err1, err2); err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	s := newStore(t, fsm.Issuer{URL: "k8s", Keys: set(edPublic)}, fsm.Issuer{URL: "k8s", Keys: set(&ec.PublicKey)}).node()
	expect(t, s, "EdDSA", sign(t, jwt.SigningMethodEdDSA, ed, "k8s"), "p0")
	expect(t, s, "ES256", sign(t, jwt.SigningMethodES256, ec, "k8s"), "p1")

	for want, i := range map[string]fsm.Issuer{
		"private key": {URL: "k8s", Keys: set(ed)},
		"have no key": {URL: "k8s", Keys: "{}"},
		"https://":    {URL: "http://issuer.invalid"},
		"in PEM":      {URL: "https://issuer.invalid", CA: "text"},
	} {
		if err := accessinput.CheckIssuer(&i); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// If this fails, a new key or an outage of the issuer locks workloads out, or a withdrawn key stays valid.
func TestRotationAndOutage(t *testing.T) {
	i := issuer.Start(t)
	db := newStore(t, fsm.Issuer{URL: i.URL})
	s, later := db.node(), db.now().Add(24*time.Hour)
	step := func(what, token, want string, fetches int64) {
		t.Helper()
		if expect(t, s, what, token, want); i.Fetches.Load() != fetches {
			t.Errorf("%s: %d fetches so far, want %d", what, i.Fetches.Load(), fetches)
		}
	}
	first := i.Token("main", later, nil)
	i.Away.Store(true)
	step("never reached", first, ErrNoKeys.Error(), 1)
	i.Away.Store(false)
	step("within the minute", first, ErrNoKeys.Error(), 1)
	db.pass(failurePause)
	step("reached", first, "p0", 2)

	i.Rotate()
	second := i.Token("main", later, nil)
	step("old key, no reason to fetch", first, "p0", 2)
	before := db.now()
	step("new key right after a fetch", second, "p0", 3)
	if waited := db.now().Sub(before); waited != fetchPause {
		t.Errorf("the fetch has waited %s", waited)
	}
	step("old key", first, string(errUnsigned), 4)

	i.Away.Store(true)
	s = db.node()
	step("restart in an outage", first, ErrNoKeys.Error(), 5)
	step("last good key", second, "p0", 5)

	i.Away.Store(false)
	db.pass(failurePause)
	step("back again", first, string(errUnsigned), 6)
	i.Rotate()
	db.pass(maxKeyAge)
	_, _ = s.LogIn(t.Context(), second, 0) // begins a fetch, but waits for it only briefly
	for _, f := range s.keys.fetches {
		<-f.done
	}
	step("withdrawn key", second, string(errUnsigned), 8)
}

// Prometheus sees no increase in the first value of a counter. If this fails, the alert misses failures, or
// names an issuer that is gone.
func TestFailuresAreCountedFromZero(t *testing.T) {
	i := issuer.Start(t)
	db := newStore(t, fsm.Issuer{URL: i.URL}, fsm.Issuer{URL: "k8s", Keys: i.Keys()})
	s, registry := db.node(), prometheus.NewPedanticRegistry()
	registry.MustRegister(s.Metrics()...)
	shows := func(want ...string) {
		t.Helper()
		families, err := registry.Gather()
		var got []string
		for _, family := range families {
			for _, m := range family.GetMetric() {
				if family.GetName() == "fencekv_issuer_fetch_failures_total" {
					got = append(got, fmt.Sprint(m.GetLabel()[0].GetValue(), " ", m.GetCounter().GetValue()))
				}
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	shows("i0 0")
	i.Away.Store(true)
	expect(t, s, "outage", i.Token("main", db.now().Add(time.Hour), nil), ErrNoKeys.Error())
	shows("i0 1")
	db.change(&fsm.ChangeAccess{RemoveIssuers: []string{"i0"}})
	shows()
}

// If this fails, a busy workload fills the store, or gets a credential that outlasts its token.
func TestSharedSecrets(t *testing.T) {
	i := issuer.Start(t)
	db := newStore(t, fsm.Issuer{URL: i.URL, Keys: i.Keys()})
	s, token := db.node(), i.Token("main", db.now().Add(24*time.Hour), nil)
	logIn := func(token string, least, most time.Duration) *Result {
		result, err := s.LogIn(t.Context(), token, 0)
		if err != nil {
			t.Error(err)
			return new(Result)
		}
		if left := time.UnixMilli(result.Expires).Sub(db.now()); left < least || left > most {
			t.Errorf("a credential lasts %s, want %s to %s", left, least, most)
		}
		return result
	}
	var replicas sync.WaitGroup
	for range 20 {
		replicas.Go(func() { logIn(token, time.Hour, time.Hour) })
	}
	replicas.Wait()
	for range 60 {
		db.pass(time.Minute)
		logIn(token, 45*time.Minute, time.Hour)
	}
	if count := db.Access().LoginCount(); count != 4 {
		t.Errorf("an hour of logins has left %d credentials", count)
	}
	logIn(i.Token("main", db.now().Add(time.Minute), nil), time.Minute, time.Minute)

	leaked := logIn(token, 0, time.Hour)
	db.change(&fsm.ChangeAccess{RemoveCredentials: []string{leaked.ID}})
	if logIn(token, 0, time.Hour).Secret == leaked.Secret {
		t.Error("a revoked secret is given out again")
	}
}

// If this fails, an issuer can send a node elsewhere or use up its memory, or a private CA doesn't work.
func TestFetchLimits(t *testing.T) {
	keys := issuer.Start(t).Keys()
	var strayed atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { strayed.Store(true) }))
	defer other.Close()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host
		name, _, _ := strings.Cut(r.URL.Path[1:], "/")
		discovery := map[string]string{"issuer": base + "/" + name, "jwks_uri": base + "/keys"}
		switch name {
		case "keys":
			fmt.Fprint(w, keys)
			return
		case "away":
			http.Redirect(w, r, other.URL, http.StatusFound)
		case "loop":
			http.Redirect(w, r, r.URL.Path, http.StatusFound)
		case "large":
			discovery["more"] = strings.Repeat("x", maxDocument)
		case "plain":
			discovery["jwks_uri"] = other.URL
		case "renamed":
			discovery["issuer"] = base
		}
		_ = json.NewEncoder(w).Encode(discovery)
	}))
	defer server.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for name, want := range map[string]string{
		"good": "<nil>", "away": "redirects", "loop": "redirects", "large": "more than", "plain": "no https:// URL", "renamed": "is for the issuer",
	} {
		if _, err := fetchKeys(t.Context(), &fsm.Issuer{URL: server.URL + "/" + name, CA: ca}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	if _, err := fetchKeys(t.Context(), &fsm.Issuer{URL: server.URL + "/good"}); err == nil || strayed.Load() {
		t.Errorf("without the CA: %v. Another server was asked: %t", err, strayed.Load())
	}
}

// If this fails, wrong tokens flood the issuer, pile up in the node, or hold up right ones.
func TestManyUnknownKeys(t *testing.T) {
	i, stranger := issuer.Start(t), issuer.Start(t)
	stranger.Rotate()
	db := newStore(t, fsm.Issuer{URL: i.URL})
	s, later := db.node(), db.now().Add(time.Hour)
	right, wrong := i.Token("main", later, nil), stranger.Token("main", later, map[string]any{"iss": i.URL})
	expect(t, s, "first", right, "p0")
	due, results := make(chan struct{}), make(chan error, maxWaiting+1)
	s.keys.sleep = func(time.Duration) { <-due }
	for range cap(results) {
		go func() {
			_, err := s.LogIn(t.Context(), wrong, 0)
			results <- err
		}()
	}
	if err := <-results; !errors.Is(err, ErrNoKeys) {
		t.Errorf("one too many: %v", err)
	}
	expect(t, s, "meanwhile", right, "p0")
	close(due)
	for range maxWaiting {
		if err := <-results; !errors.Is(err, errUnsigned) {
			t.Errorf("after the fetch: %v", err)
		}
	}
	if n := i.Fetches.Load(); n != 2 {
		t.Errorf("%d fetches", n)
	}
}

// If this fails, a job gets less time than it has asked for, or later jobs push out its credential.
func TestLongLogins(t *testing.T) {
	const ttl = 2 * time.Hour
	i := issuer.Start(t)
	db := newStore(t, fsm.Issuer{URL: i.URL, Keys: i.Keys(), MaxTTLMs: ttl.Milliseconds()})
	s, token := db.node(), i.Token("main", db.now().Add(ttl), nil)
	for range 360 {
		result, err := s.LogIn(t.Context(), token, ttl)
		if err != nil {
			t.Fatal(err)
		}
		if left := time.UnixMilli(db.Access().Login(result.ID).Expires).Sub(db.now()); left < ttl*98/100 || left > ttl {
			t.Fatalf("a credential lasts %s", left)
		}
		db.pass(ttl / 360)
	}
	if n := db.Access().LoginCount(); n > 50 {
		t.Errorf("%d credentials", n)
	}
}

// If this fails, the alert about refused logins fires, and doctor can't say why.
func TestRefusedTTLIsReported(t *testing.T) {
	i := issuer.Start(t)
	db := newStore(t, fsm.Issuer{URL: i.URL, Keys: i.Keys()})
	s, token := db.node(), i.Token("main", db.now().Add(time.Hour), nil)
	for _, ttl := range []time.Duration{2 * time.Hour, 0} {
		_, err := s.LogIn(t.Context(), token, ttl)
		if troubles := s.troubles.Current(); (len(troubles) > 0) != (ttl > 0) {
			t.Errorf("TTL %s gets %v, and the troubles are %v", ttl, err, troubles)
		}
	}
}
