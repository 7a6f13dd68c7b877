package login

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/accessinput"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/provider"
)

var atConsole = wire.SignOnBegin{Issuer: "corp", ReturnURL: "https://kv.test/ui/"}

// company has a provider, and two nodes. Each sign-in begins at one and finishes at the other.
type company struct {
	*store
	*provider.Provider
	first, second *SignOn
	nodeSecret    string
}

func newCompany(t *testing.T, clientSecret string) *company {
	c := &company{store: newStore(t), Provider: provider.Start(t, clientSecret), nodeSecret: clientSecret}
	c.change(&fsm.ChangeAccess{Issuers: []fsm.Issuer{{
		Name: "corp", URL: c.URL, Audience: provider.ClientID, SignOn: &fsm.SignOn{ReturnURLs: []string{atConsole.ReturnURL}},
		Groups:   []fsm.GroupMapping{{Group: "sre", Principal: "p0"}, {Group: "web", Principal: "p1"}},
		Mappings: []fsm.Mapping{{Subject: "boss", Principal: "p1"}},
	}}})
	secret := func(string, string) (string, error) { return c.nodeSecret, nil }
	c.first, c.second = NewSignOn(c.node(), secret), NewSignOn(c.node(), secret)
	c.SetUser("kim", provider.Claims{"groups": []string{"sre"}})
	return c
}

func (c *company) begin(user string) *wire.SignOnFinish {
	begun, err := c.first.Begin(c.t.Context(), atConsole)
	if err != nil {
		c.t.Fatal(err)
	}
	return &wire.SignOnFinish{SignOnBegin: atConsole, Verifier: begun.Verifier, Response: c.SignIn(c.t, begun.URL, user).Encode()}
}

// finish checks a part of the refusal, or of "NAME has [GROUPS]".
func (c *company) finish(what string, request *wire.SignOnFinish, want string) *Session {
	c.t.Helper()
	before := c.Access().LoginCount()
	session, err := c.second.Finish(c.t.Context(), request)
	got := fmt.Sprint(err)
	if err == nil {
		person := c.Access().Person(session.Principal)
		got = fmt.Sprintf("<%s has %s>", person.Name, person.Groups)
	} else if c.Access().LoginCount() > before {
		c.t.Errorf("%s: the refusal has left a session", what)
	}
	if !strings.Contains(got, want) {
		c.t.Errorf("%s: got %s, want %s", what, got, want)
	}
	return session
}

// If this fails, a token for somebody else signs in, or a person gets a wrong name or wrong groups.
func TestSignOnClaims(t *testing.T) {
	type claims = provider.Claims
	c := newCompany(t, "")
	for _, test := range []struct {
		claims claims
		want   string
	}{
		{claims{"groups": []string{"web", "other", "sre"}}, "<kim@example.com has [sre web]>"},
		{claims{"groups": "web"}, "has [web]"},
		{claims{"userinfo": claims{"groups": []string{"sre"}}}, "has [sre]"},
		{claims{"groups": "web", "email": nil, "userinfo": claims{"email": "k@example.com", "email_verified": true}}, "<k@example.com has"},
		{claims{"sub": "boss", "groups": []string{}}, "has []"},
		{claims{"sub": "boss", "userinfo": claims{"sub": "boss"}}, `sent no claim "groups"`},
		{claims{"groups": "web", "email_verified": "true"}, "<kim@example.com has"},
		{claims{"groups": "web", "email_verified": false, "preferred_username": "ceo@example.com"}, "<id-kim has"},
		{claims{"groups": "web", "email_verified": nil, "name": "Kim"}, "<Kim has"},
		{claims{"groups": "web", "email_verified": nil, "name": "Kim", "userinfo": claims{"email_verified": true}}, "<kim@example.com has"},
		{claims{"groups": "web", "email_verified": false, "name": "Kim", "userinfo": claims{"email_verified": true}}, "<Kim has"},
		{claims{"groups": "web", "email_verified": nil, "name": "Kim", "userinfo": claims{"email": "k@example.com", "email_verified": true}}, "<k@example.com has"},
		{claims{"groups": "web", "email_verified": nil, "name": "Kim", "userinfo": claims{"email": "k@example.com"}}, "<Kim has"},
		{claims{"groups": "web", "email": nil, "name": "Kim\n\x1b\u202eLee"}, "<Kim Lee has"},
		{claims{"groups": "web", "email": strings.Repeat("€", 100)}, "<" + strings.Repeat("€", 85) + " has"},
		{claims{"groups": "web", "aud": "wiki"}, `not for the audience "fencekv"`},
		{claims{"groups": "web", "aud": []string{"wiki", "fencekv"}, "azp": "wiki"}, `issued to the client "wiki"`},
		{claims{"groups": "web", "iss": c.URL + "/other"}, "issuer is not registered"},
		{claims{"groups": "web", "exp": 1}, "expired"},
		{claims{"groups": "web", "nonce": "other"}, "wrong nonce"},
		{claims{"groups": "web", "nonce": nil}, "wrong nonce"},
		{claims{"groups": "web", "sub": nil}, "can't be used"},
		{claims{"Groups": "web"}, `sent no claim "groups"`},
		{claims{"userinfo": claims{"sub": "other", "groups": "sre"}}, "about the same person"},
		{claims{"groups": []any{"web", 1}}, "not a list of names"},
		{claims{"groups": []string{"sales"}}, `groups ["sales"] is mapped`},
		{claims{"sub": "boss", "hasgroups": true}, "cut off"},
		{claims{"_claim_names": claims{"groups": "a"}, "_claim_sources": claims{"a": claims{"endpoint": c.URL}}}, "cut off"},
	} {
		c.SetUser("kim", test.claims)
		c.finish(fmt.Sprint(test.claims), c.begin("kim"), test.want)
	}
}

// If this fails, a response works twice, or for somebody who didn't begin its sign-in.
func TestSignOnResponses(t *testing.T) {
	c := newCompany(t, "a+secret")
	other, _ := url.ParseQuery(c.begin("kim").Response)
	for _, test := range [][3]string{
		{"state", other.Get("state"), "wrong state"},
		{"state", "", "wrong state"},
		{"code", other.Get("code"), "belongs to another sign-in"},
		{"code", "", "no code"},
		{"iss", "", "comes from the issuer"},
	} {
		request := c.begin("kim")
		response, _ := url.ParseQuery(request.Response)
		response.Set(test[0], test[1])
		request.Response = response.Encode()
		c.finish("another "+test[0], request, test[2])
	}
	c.finish("an unknown user", c.begin("nobody"), `refused the sign-in: "access_denied"`)

	request := c.begin("kim")
	c.finish("the first use", request, "has [sre]")
	c.finish("a replay", request, "used before")
	request.ReturnURL += "../other"
	c.finish("another address", request, "not a return address")
	if _, err := c.first.Begin(t.Context(), request.SignOnBegin); err == nil {
		t.Error("a sign-in begins with another return address")
	}
	expect(t, c.node(), "an ID token as a workload's", c.Token("kim", provider.Claims{"sub": "boss"}), "is for people")
}

// If this fails, sessions end with the ID token, end together, or outlast a person's last group.
func TestSessions(t *testing.T) {
	c := newCompany(t, "")
	one, two := c.finish("one", c.begin("kim"), "has [sre]"), c.finish("two", c.begin("kim"), "has [sre]")
	if left := time.UnixMilli(two.Expires).Sub(c.now()); left != time.Hour {
		t.Errorf("a session lasts %s", left)
	}
	if err := c.first.SignOut(t.Context(), &one.Login); err != nil || c.Access().Login(one.ID) != nil || c.Access().Login(two.ID) == nil {
		t.Errorf("a sign-out did not end exactly its session: %v", err)
	}
	c.SetUser("kim", provider.Claims{})
	c.finish("without groups", c.begin("kim"), "sent no claim")
	if c.Access().Login(two.ID) != nil {
		t.Error("a session has outlasted the last group")
	}
}

// If this fails, strangers can flood a provider, an outage lasts too long, or a log gets the client secret.
func TestProviderFails(t *testing.T) {
	c := newCompany(t, "right")
	c.nodeSecret = "mis+typed"
	_, err := c.second.Finish(t.Context(), c.begin("kim"))
	if failure, ok := errors.AsType[*ProviderError](err); !ok || !strings.HasSuffix(failure.cause.Error(), `"invalid_client: wrong secret ***"`) {
		t.Errorf("a wrong client secret gives %#v", err)
	}
	c.nodeSecret = "right"
	request := c.begin("kim")
	c.Away.Store(true)
	c.finish("during an outage", request, "does not respond")
	c.pass(discoveryAge)
	before := c.Requests.Load()
	for range 20 {
		if _, err := c.first.Begin(t.Context(), atConsole); err == nil {
			t.Fatal("a sign-in begins during an outage")
		}
	}
	if n := c.Requests.Load() - before; n != 1 {
		t.Errorf("the provider got %d requests", n)
	}
	c.Away.Store(false)
	c.pass(discoveryAge)
	c.finish("after the outage", c.begin("kim"), "has [sre]")
}

// If this fails, codes travel without TLS, or an address is accepted that no browser will ever match.
func TestReturnURLs(t *testing.T) {
	for address, valid := range map[string]bool{
		"https://kv.test:8700/ui/": true, "http://localhost:8700/ui/": true, "http://[::1]:8700/ui/": true,
		"http://kv.test/ui/": false, "https://kv.test/ui": false, "https://kv.test:443/ui/": false, "https://KV.test/ui/": false,
		"https://kv.test/ui/#/keys": false, "https://a@kv.test/ui/": false, "/ui/": false,
	} {
		if err := accessinput.CheckIssuer(&fsm.Issuer{URL: "https://id.test", SignOn: &fsm.SignOn{ReturnURLs: []string{address}}}); (err == nil) != valid {
			t.Errorf("%s: %v", address, err)
		}
	}
}
