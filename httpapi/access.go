package httpapi

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
	"github.com/fencekv/fencekv/internal/expiry"
)

// access finds out who sends a request, and whether they may. The rules are those of package fsm.
//
// A node first decides by its own state. That state may not have a new credential yet, so before a
// node refuses, it gets the newest one. Answers to reads are checked again with the state that they
// are made from, and writes with the state at their log entry.
type access struct {
	node     Node
	required bool          // Config.RequireAccess
	limit    time.Duration // Config.RevocationLimit
	newest   pacedReader
	subjects subjects
	uses     *expiry.Recorder
	caughtUp atomic.Bool // this node has had the newest state since it started
}

// catchUp waits until this node has had the newest state, or until ctx ends. Before that, its state can be
// from a time without access control, or with other credentials.
func (a *access) catchUp(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := a.newest.read(ctx); err == nil {
			a.caughtUp.Store(true)
			return
		}
	}
}

// permission says that the caller of a request may do what it needs, according to one state.
type permission struct {
	granted  bool
	revision uint64    // State.AccessRevision
	until    time.Time // when the credential expires; zero for never
	limits   fsm.PrincipalLimits
	checked  time.Time
}

// holds reports whether p is valid by these rules too.
func (p *permission) holds(rules *fsm.Access, now time.Time) bool {
	return p.granted && p.revision == rules.AccessRevision() && (p.until.IsZero() || now.Before(p.until))
}

// expired returns a channel that gets a value when the credential expires, and a function to stop
// waiting for that.
func (p *permission) expired() (expired <-chan time.Time, stop func() bool) {
	if p.until.IsZero() {
		return nil, func() bool { return false }
	}
	timer := time.NewTimer(time.Until(p.until))
	return timer.C, timer.Stop
}

// require returns nil if the caller of c may do what c needs.
func (a *access) require(c *call) error {
	if a.allowsAtOnce(c) {
		return nil
	}
	if !c.permission.granted {
		if err := c.ticket.StartStranger(c.network()); err != nil {
			return err
		}
	}
	state, err := a.newest.read(c.Context())
	if err != nil {
		return err
	}
	if err := a.check(c, fsm.AccessOf(state)); err != nil {
		return err
	}
	c.ticket.EndStranger()
	return nil
}

// errNotAtOnce says that only require can decide on a call.
var errNotAtOnce = errors.New("this node's own state does not allow the call")

// requireAtOnce is require without the wait for a newer state. It counts nothing.
func (a *access) requireAtOnce(c *call) error {
	if !a.allowsAtOnce(c) {
		return errNotAtOnce
	}
	return nil
}

// allowsAtOnce reports whether this node's own state is enough to allow c.
func (a *access) allowsAtOnce(c *call) bool {
	own := a.node.Access()
	return a.check(c, own) == nil && !a.missesRevocations(c, own)
}

// missesRevocations reports whether the credential of c may have been revoked without this node knowing,
// because it has not been current for too long, or never since it started.
func (a *access) missesRevocations(c *call, own *fsm.Access) bool {
	if c.needs == nil || c.who.Credential == fsm.SocketCredential {
		return false
	}
	if a.hasJustStarted() {
		return true
	}
	return own.AccessControl() && a.limit > 0 && a.node.Age() > a.limit
}

// hasJustStarted reports whether this node may not even know that access control is on.
func (a *access) hasJustStarted() bool { return !a.caughtUp.Load() }

// mayDiagnose reports whether the caller of c may see how this node is doing. Unlike require, it never
// asks the leader, because operators need the answer most when there is none.
func (a *access) mayDiagnose(c *call, rules *fsm.Access) bool {
	c.needs = []fsm.Need{{Right: fsm.RightMetrics}}
	return a.check(c, rules) == nil && (!a.hasJustStarted() || c.who.Credential == fsm.SocketCredential)
}

// requireJoin returns nil if the caller of c may add the node j: a principal that may change members, or
// the node itself with its join secret. A node that has joined but never run needs nothing. Its secret is
// gone, but the answer may have been lost.
func (a *access) requireJoin(c *call, j *cluster.Joiner) error {
	c.needs = []fsm.Need{{Right: fsm.RightMembers}}
	refusal := a.require(c)
	if refusal == nil || refusal == admit.ErrStrangers {
		return refusal
	}
	state, err := a.newest.read(c.Context())
	if err != nil {
		return err
	}
	who, _, err := a.caller(c.Request, fsm.AccessOf(state), time.Now())
	if secret := state.Credential(who.Credential); err == nil && secret != nil && secret.Join != "" {
		c.who, j.JoinSecret = who, secret.ID
		return nil
	}
	if m := state.Member(j.Name); m != nil && m.ServerID == j.ServerID && !m.HasRun() {
		j.JoinSecret = cluster.SpentSecret
		return nil
	}
	return refusal
}

// requireOps returns nil if the caller of c may do everything in txn. Otherwise the schemas of other
// callers' keys would decide first, and the answer would tell about them. For a dry run it is enough
// to read the keys, because the one who reviews a change is often not the one who applies it.
func (a *access) requireOps(c *call, txn *fsm.Txn, dryRun bool) error {
	c.needs, c.ops, c.permission = fsm.Needs(txn), len(txn.Ops), permission{}
	if dryRun {
		for i := range c.needs {
			c.needs[i].Right = fsm.RightRead
		}
	}
	return a.require(c)
}

// check returns nil if the caller of c may do what c needs, according to rules.
func (a *access) check(c *call, rules *fsm.Access) error {
	now := time.Now()
	if c.needs == nil || c.permission.holds(rules, now) && now.Sub(c.permission.checked) < expiry.Interval { // a long watch is a use, too
		return nil
	}
	c.permission = permission{}
	who, until, err := a.caller(c.Request, rules, now)
	if err != nil {
		return err
	}
	c.who = who
	for i, need := range c.needs {
		if code := rules.CheckAccess(who, need); code != "" {
			return accessProblem(c, code, i)
		}
	}
	if code := rules.CheckAccess(who); code != "" {
		return refuse(wire.Code(code))
	}
	c.permission = permission{granted: true, revision: rules.AccessRevision(), until: until, checked: now}
	if who.Principal != "" {
		c.permission.limits = rules.LimitsOf(who.Principal)
		a.noteUse(c, rules)
	}
	return nil
}

// accessProblem explains why a caller may not do what c needs. The answer is the same whether the key
// exists or not.
func accessProblem(c *call, code fsm.Code, missing int) *problem {
	p := refuse(wire.Code(code))
	if code != fsm.Forbidden {
		return p
	}
	need := c.needs[missing]
	p.detail, p.facts.Key = forbiddenReason(need), need.Key
	if prefix := c.query.Get("prefix"); prefix != "" && !strings.HasSuffix(prefix, "/") {
		p.detail = fmt.Sprintf("ask for the prefix %q, with the slash, if you only want what is under it. Otherwise, %s", prefix+"/", p.detail)
	}
	if c.ops > 0 && missing < c.ops {
		failed := int64(missing)
		p.facts.FailedOp = &failed
	}
	return p
}

// caller returns who sends r. Without access control that is nobody in particular, and credentials are
// ignored. So clients can get theirs before it is switched on.
func (a *access) caller(r *http.Request, rules *fsm.Access, now time.Time) (who fsm.Who, until time.Time, err error) {
	if who, known := r.Context().Value(callerKey{}).(fsm.Who); known {
		who.At = now.UnixMilli()
		return who, time.Time{}, nil
	}
	if !rules.AccessControl() {
		if a.required && forwardedBy(r) == "" {
			p := refuse(wire.CodeForbidden)
			p.detail = "Access control is off, so this node serves nobody on the network. Its operator can run fencekv access enable on its machine."
			return fsm.Who{}, time.Time{}, p
		}
		return fsm.Who{}, time.Time{}, nil
	}
	if forwardedBy(r) != "" {
		who, err := forwardedCaller(r)
		who.At = now.UnixMilli()
		return who, time.Time{}, err
	}
	return a.identify(r, rules, now)
}

type callerKey struct{}

// WithCaller returns a context for requests whose sender is known already, because only they can reach
// the listener. Use it in http.Server.ConnContext.
func WithCaller(ctx context.Context, who fsm.Who) context.Context {
	return context.WithValue(ctx, callerKey{}, who)
}

// identify returns who sends r according to its secret or certificate, and when that expires. It does
// not say whether the principal may do anything.
func (a *access) identify(r *http.Request, rules *fsm.Access, now time.Time) (who fsm.Who, until time.Time, err error) {
	certificate := certificateOf(r.TLS)
	owner, subject, err := a.subjects.owner(certificate, rules)
	if err != nil {
		return who, until, err
	}
	who.At = now.UnixMilli()
	credentials := r.Header["Authorization"]
	switch {
	case len(credentials) > 1:
		return who, until, invalid("Authorization", "appears %d times, but may appear only once", len(credentials))
	case len(credentials) == 1:
		c, err := secretOf(authorization(r), rules)
		if err != nil {
			return who, until, err
		}
		if owner != "" && owner != c.Principal {
			return who, until, invalid("Authorization", "belongs to another principal than the client certificate. Send only one of them")
		}
		if c.Expires != 0 {
			until = time.UnixMilli(c.Expires)
		}
		who.Principal, who.Credential = c.Principal, c.ID
	case certificate == nil:
		who.Principal = fsm.Anonymous
	case owner == "" || now.After(certificate.NotAfter):
		return who, until, refuse(wire.CodeUnauthenticated)
	default:
		who.Principal, who.Credential = owner, subject
		who.Issued, until = certificate.NotBefore.UnixMilli(), certificate.NotAfter
	}
	return who, until, nil
}

// authorization returns the Authorization header of r. OpenTofu and Terraform send the secret as a
// password, so on their route it turns that into a bearer token. Other routes refuse passwords,
// because browsers remember them and add them to requests by themselves.
func authorization(r *http.Request) string {
	if strings.HasPrefix(r.URL.Path, wire.RouteTerraform) {
		if _, password, basic := r.BasicAuth(); basic {
			return "Bearer " + password
		}
	}
	return r.Header.Get("Authorization")
}

// secretOf returns the credential whose secret is in an Authorization header.
func secretOf(header string, rules *fsm.Access) (*fsm.Credential, error) {
	scheme, text, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") && !strings.EqualFold(scheme, "Token") { // Telegraf sends Token
		return nil, invalid("Authorization", "must be Bearer and a secret")
	}
	secret, err := wire.ParseSecret(text)
	c := rules.Credential(secret.ID)
	known := err == nil && c != nil
	if !known {
		c = new(fsm.Credential) // so that an unknown ID takes as long as a wrong secret
	}
	if subtle.ConstantTimeCompare(secret.Sum[:], c.Sum[:]) == 0 || !known {
		return nil, refuse(wire.CodeUnauthenticated)
	}
	return c, nil
}
