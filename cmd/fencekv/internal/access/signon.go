package access

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// signOn signs a person in at a terminal. The provider sends the browser to the console, which passes
// the response on. So a provider needs no second return address, and no device flow for SSH.
type signOn struct {
	*accessApp
	issuer    string
	noBrowser bool
	prints    bool
}

func (s *signOn) run(ctx context.Context) error {
	s.Flags.SignsOn = true
	if err := s.checkEncrypted(); err != nil {
		return err
	}
	c, err := s.callerWith(client.Config{})
	if err != nil {
		return err
	}
	provider, err := s.chooseProvider(ctx, c)
	if err != nil {
		return err
	}
	way := newWayBack(s.App, s.noBrowser)
	defer way.close()
	request := wire.SignOnBegin{Issuer: provider.Name, ReturnURL: s.chooseConsole(provider), Label: way.label()}
	begun, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.SignOnBegun, error) { return c.BeginSignOn(ctx, request) })
	if err != nil {
		return err
	}
	response, err := way.await(ctx, begun)
	if err != nil {
		return err
	}
	c.BodyArg = "@-" // --curl must not print the code and the verifier
	session, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.LoggedIn, error) {
		return c.FinishSignOn(ctx, wire.SignOnFinish{SignOnBegin: request, Verifier: begun.Verifier, Response: response})
	})
	if err != nil {
		return err
	}
	return s.keep(ctx, session)
}

// checkEncrypted is needed because the client protects only the secrets that it sends, not those that it gets.
func (s *signOn) checkEncrypted() error {
	cfg, err := cli.ClientConfig(s.App)
	if err != nil || cfg.AllowPlaintext {
		return err
	}
	for _, endpoint := range cfg.Endpoints {
		if u, err := url.Parse(endpoint); err != nil || !wire.IsPrivate(u) {
			return fmt.Errorf("%s is not encrypted, so others could read your secret\nUse an https:// address, or a tunnel to localhost.", endpoint)
		}
	}
	return nil
}

func (s *signOn) chooseProvider(ctx context.Context, c *cli.Caller) (*wire.SignOnProvider, error) {
	offer, err := cli.Call(ctx, c, c.SignOnOffer)
	if err == nil && len(offer.Providers) == 0 {
		return nil, errors.New("there is no token to log in with, and this cluster has no sign-on for people\nGive --login-token-file, --login-token-command or --login-github.")
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, p := range offer.Providers {
		if p.Name == s.issuer || s.issuer == "" && len(offer.Providers) == 1 {
			return &p, nil
		}
		names = append(names, p.Name)
	}
	return nil, fmt.Errorf("--issuer must name a provider of this cluster\nChoose from: %s", strings.Join(names, ", "))
}

// chooseConsole prefers the first address that this command uses too, because the browser probably reaches it.
func (s *signOn) chooseConsole(p *wire.SignOnProvider) (console string) {
	for i, address := range p.ReturnURLs {
		if slices.Contains(s.Flags.Endpoints, strings.TrimSuffix(address, "/ui/")) {
			return address
		}
		if i == 0 {
			console = address
		}
	}
	return console
}

// keep tries the session first, so that it never replaces a working credential with a useless one.
func (s *signOn) keep(ctx context.Context, session *wire.LoggedIn) error {
	c, err := s.callerWith(client.Config{AuthToken: session.Secret})
	if err != nil {
		return err
	}
	me, err := cli.Call(ctx, c, c.Whoami)
	if err != nil {
		return err
	}
	var roles []string
	for _, role := range me.Roles {
		roles = append(roles, role.Principal)
	}
	slices.Sort(roles)
	summary := fmt.Sprintf("Signed in as %s (%s) until %s.\n", term.Printable(me.Person.Name), term.Printable(strings.Join(slices.Compact(roles), ", ")),
		time.Now().Add(time.Duration(session.RemainingMs)*time.Millisecond).Format("2006-01-02 15:04"))
	if s.prints || s.Flags.Session == "" {
		fmt.Fprint(s.Stderr, summary)
		switch {
		case s.prints:
		case s.Env(cli.EnvAddr) != "":
			cli.Notef(s.App, "%s is set, so no context keeps the secret. Put it into %s, or sign in again with --context NAME.\n", cli.EnvAddr, cli.EnvAuthToken)
		default:
			cli.Notef(s.App, "There is no context to keep the secret. Put it into %s.\n", cli.EnvAuthToken)
		}
		return s.say(session, session.Secret+"\n")
	}
	if err := cli.KeepSession(s.Flags.Session, session.Secret); err != nil {
		return fmt.Errorf("can't keep the session: %w\nCorrect that, or use --print.", err)
	}
	return s.say(session.Login, summary)
}
