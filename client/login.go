package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	minLoginPause = 250 * time.Millisecond // between two logins in the background, and after a failure of Config.LoginToken
	tokenReuse    = 2 * time.Second        // for so long, the tries of a login share a result of Config.LoginToken
	largeToken    = 8000                   // bytes, from which common limits for headers refuse a token
)

// login gets credentials for the tokens of a file or a function. Its state is that of the last success.
type login struct {
	file  string
	fetch func(context.Context) (string, error) // replaces file
	turn  chan struct{}                         // has a value during a login, so that calls share it
	state atomic.Pointer[loginState]

	// Owned by the holder of the turn.
	fetched   string // a token that no node has accepted or refused yet
	fetchedAt time.Time
	failure   error // of fetch, which waiting calls share
	failedAt  time.Time
}

type loginState struct {
	secret     string
	sent       time.Time
	lasts      time.Duration // from sent on; 0 after a node has refused the secret
	renewAfter time.Duration // from sent on
}

func newLogin(cfg *Config) (l *login, err error) {
	if cfg.LoginTokenFile == "" && cfg.LoginToken == nil {
		return nil, nil
	}
	l = &login{fetch: cfg.LoginToken, turn: make(chan struct{}, 1)}
	l.state.Store(new(loginState))
	if l.fetch != nil {
		return l, nil
	}
	if l.file, err = filepath.Abs(cfg.LoginTokenFile); err == nil {
		_, err = l.readToken()
	}
	return l, err
}

// token returns the token for one try. The caller must have the turn.
func (l *login) token(ctx context.Context, deadline time.Time) (string, error) {
	if l.fetch == nil {
		return l.readToken()
	}
	if l.fetched != "" && time.Since(l.fetchedAt) < tokenReuse {
		return l.fetched, nil
	}
	if l.hasWorked() && time.Since(l.failedAt) < minLoginPause {
		return "", l.failure
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	token, err := l.fetch(ctx)
	if err != nil {
		if ctx.Err() == nil {
			l.failure, l.failedAt = err, time.Now()
		}
		return "", err
	}
	if token = strings.TrimSpace(token); token == "" || len(token) > maxCredential {
		return "", fmt.Errorf("it must have 1 to %d bytes, but has %d", maxCredential, len(token))
	}
	if err := checkCredential(token); err != nil {
		return "", err
	}
	l.fetched, l.fetchedAt = token, time.Now()
	return token, nil
}

// hasWorked reports whether a login has succeeded. Then the settings are right, and a failure may pass.
func (l *login) hasWorked() bool { return l.state.Load().secret != "" }

func (l *login) readToken() (string, error) {
	token, err := newCredential("", l.file)
	if err == nil && token.current() == "" {
		err = fmt.Errorf("%s is empty", l.file)
	}
	return token.current(), err
}

// forget makes the next call log in, unless that has happened since a node refused this secret.
func (l *login) forget(refused string) {
	if s := l.state.Load(); s.secret == refused {
		l.state.CompareAndSwap(s, &loginState{secret: s.secret})
	}
}

// Login logs in, unless the client has a valid credential or no source of tokens.
// All calls do that by themselves. You only need it before AuthToken, or to check your settings.
func (c *Client) Login(ctx context.Context) error {
	if c.login == nil {
		return nil
	}
	if _, valid := c.loginSecret(); valid {
		return nil
	}
	_, err := c.do(ctx, Call{Method: http.MethodGet, Path: wire.RouteStatus})
	return err
}

// loginSecret returns the newest secret, and whether it is still valid. Once half of its time is over,
// it gets the next one in the background. So calls and renewals don't wait for a login.
func (c *Client) loginSecret() (secret string, valid bool) {
	s := c.login.state.Load()
	age := c.ageOf(s)
	if age >= s.renewAfter && age < s.lasts {
		select {
		case c.login.turn <- struct{}{}:
			go c.renewLogin(s)
		default:
		}
	}
	return s.secret, age < s.lasts
}

// ageOf includes the time that the machine was suspended, see Lease.sentAt.
func (c *Client) ageOf(s *loginState) time.Duration {
	now := time.Now()
	return max(now.Sub(s.sent), c.wallTime(now).Sub(c.wallTime(s.sent)))
}

// renewLogin replaces s, and gives the turn back. After a failure the old secret stays in use.
func (c *Client) renewLogin(s *loginState) {
	defer func() { <-c.login.turn }()
	if c.login.state.Load() != s {
		return
	}
	if _, err := c.tryLogin(context.Background(), &Call{}, c.nextEndpoint()); err != nil {
		next, age := *s, c.ageOf(s)
		next.renewAfter = age + max((s.lasts-age)/8, minLoginPause)
		c.login.state.CompareAndSwap(s, &next)
	}
}

// tokenFor returns the credential for a try of op at endpoint, and logs in there if it has to. A
// failure is that of the try, and op was not sent.
func (c *Client) tokenFor(ctx context.Context, op *Call, endpoint nodes.Target) (string, *Answer, error) {
	switch {
	case op.loginToken != "":
		return op.loginToken, nil, nil
	case c.login == nil:
		return c.credential.current(), nil, nil
	}
	if secret, valid := c.loginSecret(); valid || op.Path == wire.RouteReady || op.Path == wire.RouteHealth {
		return secret, nil, nil
	}
	select {
	case c.login.turn <- struct{}{}:
		defer func() { <-c.login.turn }()
	case <-ctx.Done():
		return "", nil, &fault.Error{Err: ctx.Err()}
	case <-time.After(time.Until(earlier(time.Now().Add(c.cfg.tryTimeout()), op.deadline))):
		return "", nil, &fault.Error{Err: fmt.Errorf("log in: %w", context.DeadlineExceeded)}
	}
	if secret, valid := c.loginSecret(); valid {
		return secret, nil, nil
	}
	a, err := c.tryLogin(ctx, op, endpoint)
	return c.login.state.Load().secret, a, err
}

// tryLogin logs in once, on behalf of op. The caller must have the turn.
func (c *Client) tryLogin(ctx context.Context, op *Call, endpoint nodes.Target) (*Answer, error) {
	deadline := earlier(time.Now().Add(c.cfg.Timeout), op.deadline)
	token, err := c.login.token(ctx, deadline)
	if err != nil {
		return nil, &fault.Error{Err: fmt.Errorf("%w: %w", fault.ErrLoginToken, err), Final: !c.login.hasWorked() && time.Now().Before(deadline)}
	}
	call := &Call{Method: http.MethodPost, Path: wire.RouteLogin, Endpoint: op.Endpoint, hasSpare: op.hasSpare, deadline: op.deadline, loginToken: token, reserved: op.reserved}
	if c.cfg.LoginTTL != 0 {
		call.Query = url.Values{"ttl": {c.cfg.LoginTTL.String()}}
	}
	a, err := c.try(ctx, call, endpoint)
	if err == nil || CodeOf(err) == wire.CodeUnauthenticated {
		c.login.fetched = ""
	}
	if t, ok := errors.AsType[*fault.Error](err); ok && len(token) > largeToken && (t.Sent || t.Final) {
		t.Err = fmt.Errorf("%w (the login token has %d bytes, which proxies may refuse)", t.Err, len(token))
	}
	if err != nil {
		return loginFailure(a, err)
	}
	in, err := decodeAnswer[wire.LoggedIn](a)
	if err != nil || in.Secret == "" || checkCredential(in.Secret) != nil {
		return nil, &fault.Error{Err: errors.New("log in: the response has no secret")}
	}
	lasts := time.Duration(in.RemainingMs) * time.Millisecond
	c.login.state.Store(&loginState{secret: in.Secret, sent: a.Sent, lasts: lasts, renewAfter: max(lasts/2, minLoginPause)})
	return nil, nil
}

// loginFailure returns a failed login as the failure of a call that was not sent. It removes whatever
// would put the outcome of that call in doubt, such as the headers of a proxy.
func loginFailure(a *Answer, err error) (*Answer, error) {
	if t, ok := errors.AsType[*fault.Error](err); ok {
		return nil, &fault.Error{Err: t.Err, Final: t.Final}
	}
	p, ok := errors.AsType[*Problem](err)
	if !ok || a == nil {
		return nil, err
	}
	refusal := *p
	refusal.Outcome, refusal.Detail = wire.NotApplied, "the login failed: "+p.Detail
	return &Answer{Status: a.Status, Header: http.Header{"Retry-After": a.Header["Retry-After"]}, Sent: a.Sent, endpoint: a.endpoint}, typedError(&refusal)
}

// renewCredential is called after a node has refused the credential of op. It reports whether another
// try may have a better one.
func (c *Client) renewCredential(op *Call, refused string) (bool, error) {
	if c.login == nil {
		return c.credential.renew(refused)
	}
	if op.loginToken != "" {
		return false, nil
	}
	c.login.forget(refused)
	return !op.afterRefusal, nil
}
