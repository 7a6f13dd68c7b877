// Package login gives workloads a credential for a JSON Web Token of a registered issuer. For
// people, it gets that token from the issuer itself, see SignOn.
//
// A node checks the token, and the store decides whether the issuer and the mapping still hold. No
// token, and no part of an unsigned one, gets into the store, a log or an error.
package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// proposeTimeout is how long a login waits for a decision of the store.
const proposeTimeout = 10 * time.Second

// Node is the part of *cluster.Node that this package uses.
type Node interface {
	Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error)
	Read(ctx context.Context) (*fsm.State, error)
	Access() *fsm.Access
}

// Refusal says why a token is not accepted. Its text is meant for the caller.
type Refusal string

// Error returns the reason.
func (r Refusal) Error() string { return string(r) }

// ErrNoKeys means that the current keys of a token's issuer are unknown, so the token may well be valid.
var ErrNoKeys = errors.New("the keys of the token's issuer could not be fetched yet. The node's log says why, and it tries again within a minute")

var errChanged = errors.New("the issuer or the mapping has changed during the login")

// ErrFull means that a login would push out a longer one.
var ErrFull = errors.New("there are too many logins, and those of this subject all last longer than the new one. Wait, or revoke one")

// Service serves the logins at one node.
type Service struct {
	node     Node
	newest   func(context.Context) (*fsm.State, error)
	now      func() time.Time
	log      hclog.Logger
	troubles *trouble.Set
	keys     *keyring
	secrets  *secrets
	attempts *prometheus.CounterVec
}

// New returns the service of a node. newest is like node.Read, but cheap enough to call for strangers.
func New(node Node, newest func(context.Context) (*fsm.State, error), log hclog.Logger, troubles *trouble.Set) *Service {
	s := &Service{node: node, newest: newest, now: expiry.ClockOf(node).Now, log: log, troubles: troubles, secrets: newSecrets()}
	s.keys = newKeyring(node, log, troubles, func() time.Time { return s.now() })
	s.attempts = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "fencekv_logins_total", Help: "Logins of workloads and people: accepted, refused, or failed without a decision.",
	}, []string{"result"})
	for _, result := range []string{"accepted", "refused", "failed"} {
		s.attempts.WithLabelValues(result)
	}
	return s
}

// Metrics returns the numbers that Prometheus reads.
func (s *Service) Metrics() []prometheus.Collector {
	stored := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fencekv_login_credentials", Help: "Credentials of logins in the store.",
	}, func() float64 { return float64(s.node.Access().LoginCount()) })
	people := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "fencekv_people", Help: "People who have a session.",
	}, func() float64 { return float64(s.node.Access().PersonCount()) })
	return []prometheus.Collector{s.attempts, stored, people, s.keys}
}

// Result is a successful login.
type Result struct {
	fsm.Login
	Secret string
	IsNew  bool // no earlier login got this secret
}

// LogIn returns a credential that ends with the token, or after fsm.MaxLoginMs. If ttl is not 0, the
// credential lasts that long instead. Errors are a Refusal, ErrNoKeys, or another failure that may pass.
func (s *Service) LogIn(ctx context.Context, token string, ttl time.Duration) (*Result, error) {
	result, err := s.logIn(ctx, token, ttl)
	s.count(err)
	return result, err
}

func (s *Service) count(err error) {
	label := "accepted"
	if _, refused := errors.AsType[Refusal](err); refused {
		label = "refused"
	} else if err != nil {
		label = "failed"
	}
	s.attempts.WithLabelValues(label).Inc()
}

func (s *Service) logIn(ctx context.Context, text string, ttl time.Duration) (*Result, error) {
	t, err := parseToken(text)
	if err != nil {
		return nil, err
	}
	var result *Result
	who, state, err := s.checkToken(ctx, t)
	if err == nil {
		result, err = s.credentialFor(ctx, who, state, ttl)
	}
	if refusal, ok := errors.AsType[Refusal](err); ok {
		s.reportRefusal(t, refusal)
	} else if errors.Is(err, ErrFull) {
		s.reportRefusal(t, Refusal(err.Error()))
	}
	if err != nil {
		return nil, err
	}
	s.troubles.End(trouble.Logins, who.issuer.URL)
	return result, nil
}

// reportRefusal tells the operator about a token that names a registered issuer.
func (s *Service) reportRefusal(t *token, reason Refusal) {
	if reason == errUnsigned {
		reason = "none of its keys has signed the token"
	}
	if named := t.issuersIn(s.node.Access()); len(named) > 0 {
		s.troubles.Report(s.log, trouble.Logins, named[0].URL, "issuer", named[0].URL, "reason", reason)
	}
}

// checkToken returns what a token proves, and the state with which it was checked.
func (s *Service) checkToken(ctx context.Context, t *token) (*identity, *fsm.State, error) {
	// This node may be behind. Its own state only decides whether the caller is worth a read of its own.
	read := s.node.Read
	if _, err := t.identify(ctx, s.node.Access(), s.now()); err != nil {
		read = s.newest
	}
	state, err := read(ctx)
	if err != nil {
		return nil, nil, err
	}
	rules := fsm.AccessOf(state)
	who, err := t.identify(ctx, rules, s.now())
	var changed, current bool
	if errors.Is(err, errUnsigned) || errors.Is(err, ErrNoKeys) {
		changed, current = s.keys.awaitNew(ctx, t.issuersIn(rules))
	} else {
		changed, current = s.keys.refresh(ctx, t.issuersIn(rules)), true
	}
	if changed {
		if state, err = s.newest(ctx); err != nil {
			return nil, nil, err
		}
		who, err = t.identify(ctx, fsm.AccessOf(state), s.now())
	}
	if errors.Is(err, errUnsigned) && !current {
		err = ErrNoKeys
	}
	return who, state, err
}

// credentialFor returns a credential that this node has already given to the same subject, or a new one.
func (s *Service) credentialFor(ctx context.Context, who *identity, state *fsm.State, ttl time.Duration) (*Result, error) {
	now := s.now()
	wanted, err := lifeOf(who, now.UnixMilli(), ttl)
	if err != nil {
		return nil, err
	}
	own, err := s.secrets.lock(ctx, who.issuer.Name, who.subject, now)
	if err != nil {
		return nil, err
	}
	defer own.unlock()
	if result := own.find(state, who, wanted); result != nil {
		return result, nil
	}
	if own.mayBeNewerThan(state) { // another login has finished while this one waited
		if state, err = s.node.Read(ctx); err != nil {
			return nil, err
		}
		if result := own.find(state, who, wanted); result != nil {
			return result, nil
		}
	}
	secret := wire.NewSecret()
	l := fsm.Login{
		Credential: fsm.Credential{ID: secret.ID, Principal: who.principal, Sum: secret.Sum, Expires: wanted.latestMs},
		Issuer:     who.issuer.Name, Subject: who.subject,
	}
	// The secret is of use to the next caller even if this one gives up.
	d, err := s.node.Propose(context.WithoutCancel(ctx), proposeTimeout, fsm.NewCommand(fsm.Request{}, &fsm.LogIn{Login: l, IssuerSum: who.issuer.Sum(), TTLMs: wanted.ttlMs}))
	if err != nil {
		return nil, err
	}
	if d.Code == fsm.LimitExceeded {
		return nil, ErrFull
	}
	if d.Outcome != fsm.OutcomeApplied {
		return nil, fmt.Errorf("%w (%s)", errChanged, d.Code)
	}
	l.Expires = min(l.Expires, d.WallMs+cmp.Or(wanted.ttlMs, fsm.MaxLoginMs))
	own.add(secret, l.Expires)
	return &Result{Login: l, Secret: secret.Text, IsNew: true}, nil
}
