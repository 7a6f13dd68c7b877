// Package access finds out who sends a call, and whether the node works on it.
package access

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/expiry"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/trouble"
)

// Checker finds out who sends a request, and whether they may. The rules are those of package fsm.
//
// A node first decides by its own state. That state may not have a new credential yet, so before a
// node refuses, it gets the newest one. Answers to reads are checked again with the state that they
// are made from, and writes with the state at their log entry.
type Checker struct {
	node     Node
	serving  servingChecker // node, or nil
	required bool           // Config.RequireAccess
	limit    time.Duration  // Config.RevocationLimit
	Newest   pacedReader
	Clock    expiry.Clock
	subjects subjects
	uses     *expiry.Recorder
	caughtUp atomic.Bool // this node has had the newest state since it started
}

// Node is the part of a node that a Checker uses.
type Node interface {
	expiry.Node
	Read(ctx context.Context) (*fsm.State, error)
	Access() *fsm.Access
	Age() time.Duration
}

// New returns a Checker, which works in the background until ctx ends.
func New(ctx context.Context, node Node, required bool, limit time.Duration) *Checker {
	a := &Checker{node: node, required: required, limit: limit, Newest: pacedReader{node: node}, uses: expiry.NewRecorder(ctx, node)}
	a.Clock = expiry.ClockOf(node)
	a.serving, _ = node.(servingChecker)
	go a.catchUp(ctx)
	return a
}

// catchUp waits until this node has had the newest state, or until ctx ends. Before that, its state can be
// from a time without access control, or with other credentials.
func (a *Checker) catchUp(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := a.Newest.Read(ctx); err == nil {
			a.caughtUp.Store(true)
			return
		}
	}
}

// Require returns nil if the caller of c may do what c needs.
func (a *Checker) Require(c *call.Call) error {
	if a.allowsAtOnce(c) {
		return nil
	}
	if err := a.checkServes(c); err != nil {
		return err
	}
	if !c.Permission.Granted {
		if err := c.Ticket.StartStranger(c.Network()); err != nil {
			return err
		}
	}
	state, err := a.Newest.Read(c.Context())
	if err != nil {
		return err
	}
	if err := a.Check(c, fsm.AccessOf(state)); err != nil {
		return err
	}
	c.Ticket.EndStranger()
	return nil
}

// errNotAtOnce says that only Require can decide on a call.
var errNotAtOnce = errors.New("this node's own state does not allow the call")

// RequireAtOnce is Require without the wait for a newer state. It counts nothing.
func (a *Checker) RequireAtOnce(c *call.Call) error {
	if !a.allowsAtOnce(c) {
		return errNotAtOnce
	}
	return nil
}

// allowsAtOnce reports whether this node's own state is enough to allow c.
func (a *Checker) allowsAtOnce(c *call.Call) bool {
	own := a.node.Access()
	return a.Check(c, own) == nil && !a.missesRevocations(c, own)
}

// missesRevocations reports whether the credential of c may have been revoked without this node knowing,
// because it has not been current for too long, or never since it started.
func (a *Checker) missesRevocations(c *call.Call, own *fsm.Access) bool {
	if c.Needs == nil || c.Who.Credential == fsm.SocketCredential {
		return false
	}
	if a.HasJustStarted() {
		return true
	}
	return own.AccessControl() && a.limit > 0 && a.node.Age() > a.limit && !a.rescuesData(c)
}

// rescuesData reports whether c asks a node that has lost its files for a backup, or for the metrics that call for one.
// That node may never be current again, and its admin socket is gone. All its data is older than any revocation that
// it has missed.
func (a *Checker) rescuesData(c *call.Call) bool {
	node, ok := a.node.(interface{ Troubles() *trouble.Set })
	if !ok || len(c.Needs) != 1 {
		return false
	}
	right := c.Needs[0].Right
	rescues := right == fsm.RightBackup || right == fsm.RightMetrics
	return rescues && node.Troubles().Holds(trouble.FilesLost)
}

// HasJustStarted reports whether this node may not even know that access control is on.
func (a *Checker) HasJustStarted() bool { return !a.caughtUp.Load() }

// MayDiagnose reports whether the caller of c may see how this node is doing. Unlike Require, it never
// asks the leader, because operators need the answer most when there is none.
func (a *Checker) MayDiagnose(c *call.Call, rules *fsm.Access) bool {
	return a.hasRight(c, rules, fsm.RightMetrics)
}

// MayCopyStore is like MayDiagnose, for the right to back up or to restore.
func (a *Checker) MayCopyStore(c *call.Call, rules *fsm.Access) bool {
	return a.hasRight(c, rules, fsm.RightBackup|fsm.RightRestore)
}

func (a *Checker) hasRight(c *call.Call, rules *fsm.Access, right fsm.Right) bool {
	c.Needs = []fsm.Need{{Right: right}}
	return a.Check(c, rules) == nil && (!a.HasJustStarted() || c.Who.Credential == fsm.SocketCredential)
}

// RequireJoin returns nil if the caller of c may add the node j: a principal that may change members, or
// the node itself with its join secret. A node that has joined but never run needs nothing. Its secret is
// gone, but the answer may have been lost.
func (a *Checker) RequireJoin(c *call.Call, j *cluster.Joiner) error {
	c.Needs = []fsm.Need{{Right: fsm.RightMembers}}
	refusal := a.Require(c)
	if refusal == nil || refusal == admit.ErrStrangers {
		return refusal
	}
	state, err := a.Newest.Read(c.Context())
	if err != nil {
		return err
	}
	who, _, err := a.caller(c, fsm.AccessOf(state), a.Clock.Now())
	if secret := state.Credential(who.Credential); err == nil && secret != nil && secret.Join != "" {
		c.Who, j.JoinSecret = who, secret.ID
		return nil
	}
	if m := state.Member(j.Name); m != nil && m.ServerID == j.ServerID && !m.HasRun() {
		j.JoinSecret = cluster.SpentSecret
		return nil
	}
	return refusal
}

// RequireOps returns nil if the caller of c may do everything in txn. Otherwise the schemas of other
// callers' keys would decide first, and the answer would tell about them. For a dry run it is enough
// to read the keys, because the one who reviews a change is often not the one who applies it.
func (a *Checker) RequireOps(c *call.Call, txn *fsm.Txn, dryRun bool) error {
	c.Needs, c.Ops, c.Scope, c.Permission = fsm.Needs(txn), len(txn.Ops), fsm.Scope(txn), call.Permission{}
	if dryRun {
		for i := range c.Needs {
			c.Needs[i].Right = fsm.RightRead
		}
	}
	return a.Require(c)
}

// Check returns nil if the caller of c may do what c needs, according to rules.
func (a *Checker) Check(c *call.Call, rules *fsm.Access) error {
	if err := a.checkServes(c); err != nil {
		return err
	}
	now := time.Now()
	if c.Needs == nil || c.Permission.Holds(rules, now) && now.Sub(c.Permission.Checked) < expiry.Interval { // a long watch is a use, too
		return nil
	}
	c.Permission = call.Permission{}
	trusted := a.Clock(now)
	who, until, err := a.caller(c, rules, trusted)
	if err != nil {
		return err
	}
	if !until.IsZero() && !trusted.Equal(now) { // a permission ends by this node's clock
		until = now.Add(until.Sub(trusted))
	}
	c.Who = who
	if person := rules.Person(who.Principal); person != nil {
		c.Person, c.PersonRules = person, new(*rules)
	}
	for i, need := range c.Needs {
		if code := rules.CheckAccess(who, need); code != "" {
			return accessProblem(c, code, i)
		}
	}
	if code := rules.CheckAccess(who); code != "" {
		return problem.New(wire.Code(code))
	}
	c.Permission = call.Permission{Granted: true, Revision: rules.AccessRevision(), Until: until, Checked: now}
	if who.Principal != "" {
		c.Permission.Limits = rules.LimitsOf(who.Principal)
		c.Permission.DefaultInFlight = rules.OwnLimits(who.Principal).InFlight == 0
		a.noteUse(c, rules)
	}
	return nil
}

// accessProblem explains why a caller may not do what c needs. The answer is the same whether the key
// exists or not.
func accessProblem(c *call.Call, code fsm.Code, missing int) *problem.Problem {
	p := problem.New(wire.Code(code))
	if code != fsm.Forbidden {
		return p
	}
	need := c.Needs[missing]
	p.Detail, p.Facts.Key = problem.ForbiddenReason(need), need.Key
	if prefix := c.Query.Get("prefix"); prefix != "" && !strings.HasSuffix(prefix, "/") {
		p.Detail = fmt.Sprintf("ask for the prefix %q, with the slash, if you only want what is under it. Otherwise, %s", prefix+"/", p.Detail)
	}
	if c.Ops > 0 && missing < c.Ops {
		failed := int64(missing)
		p.Facts.FailedOp = &failed
	}
	return p
}

// caller returns who sends c. Without access control that is nobody in particular, and credentials are
// ignored. So clients can get theirs before it is switched on.
func (a *Checker) caller(c *call.Call, rules *fsm.Access, now time.Time) (who fsm.Who, until time.Time, err error) {
	r := c.Request
	if who, known := r.Context().Value(CallerKey{}).(fsm.Who); known {
		who.At = now.UnixMilli()
		return who, time.Time{}, nil
	}
	if !rules.AccessControl() {
		if a.required && call.ForwardedBy(r) == "" {
			p := problem.New(wire.CodeForbidden)
			p.Detail = "Access control is off, so this node serves nobody on the network. Its operator can run fencekv access enable on its machine."
			return fsm.Who{}, time.Time{}, p
		}
		return fsm.Who{}, time.Time{}, nil
	}
	if call.ForwardedBy(r) != "" {
		who, err := call.ForwardedCaller(r)
		who.At = now.UnixMilli()
		return who, time.Time{}, err
	}
	return a.Identify(c, rules, now)
}

// CallerKey is the key in a context for an fsm.Who that needs no credential.
type CallerKey struct{}

// Identify returns who sends r according to its secret or certificate, and when that expires. It does
// not say whether the principal may do anything.
func (a *Checker) Identify(r *call.Call, rules *fsm.Access, now time.Time) (who fsm.Who, until time.Time, err error) {
	certificate := certificateOf(r.TLS)
	owner, subject, err := a.subjects.owner(certificate, rules)
	if err != nil {
		return who, until, err
	}
	who.At = now.UnixMilli()
	credentials := r.Header["Authorization"]
	switch {
	case len(credentials) > 1:
		return who, until, problem.Invalid("Authorization", "appears %d times, but may appear only once", len(credentials))
	case len(credentials) == 1:
		c, err := secretOf(call.Authorization(r), rules)
		if err != nil {
			return who, until, err
		}
		if owner != "" && owner != c.Principal {
			return who, until, problem.Invalid("Authorization", "belongs to another principal than the client certificate. Send only one of them")
		}
		if c.Expires != 0 {
			until = time.UnixMilli(c.Expires)
		}
		who.Principal, who.Credential = c.Principal, c.ID
	case certificate == nil:
		who.Principal = fsm.Anonymous
	case owner == "" || now.After(certificate.NotAfter):
		return who, until, problem.New(wire.CodeUnauthenticated)
	default:
		who.Principal, who.Credential = owner, subject
		who.Issued, until = certificate.NotBefore.UnixMilli(), certificate.NotAfter
	}
	return who, until, nil
}

// secretOf returns the credential whose secret is in an Authorization header.
func secretOf(header string, rules *fsm.Access) (*fsm.Credential, error) {
	scheme, text, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") && !strings.EqualFold(scheme, "Token") { // Telegraf sends Token
		return nil, problem.Invalid("Authorization", "must be Bearer and a secret")
	}
	secret, err := wire.ParseSecret(text)
	c := rules.Credential(secret.ID)
	known := err == nil && c != nil
	if !known {
		c = new(fsm.Credential) // so that an unknown ID takes as long as a wrong secret
	}
	if subtle.ConstantTimeCompare(secret.Sum[:], c.Sum[:]) == 0 || !known {
		return nil, problem.New(wire.CodeUnauthenticated)
	}
	return c, nil
}

// Admit decides whether the node works on c, and returns how long a write must wait first. Every HTTP
// request, compact call and line of a batch passes here.
//
// checkRights is Require, or RequireAtOnce for a goroutine that must not wait.
func (a *Checker) Admit(c *call.Call, checkRights func(*call.Call) error) (time.Duration, error) {
	if err := checkRights(c); err != nil {
		return 0, err
	}
	caller, write := c.CountsFor(), call.Mutates(c.Method)
	if write && caller.Principal != "" {
		if rate, fixed := a.node.Access().WriteRate(caller.Principal, c.RequestID); !fixed {
			caller.Limits.Rate, caller.OnlyForRecords = rate, true
		}
	}
	delay, err := c.Ticket.Admit(caller, write)
	if write && err == nil && fsm.IsReport(c.Arg) {
		c.Ticket.CountAsReport(c.Arg)
	}
	return delay, err
}

// AwaitAdmission is Admit for a call that has a goroutine, and so can wait.
func (a *Checker) AwaitAdmission(c *call.Call) error {
	delay, err := a.Admit(c, a.Require)
	if err != nil {
		return err
	}
	return admit.Sleep(c.Context(), delay)
}

// RequireKey checks the right to write the key of an acquire, which the path doesn't name. Without
// that right, a caller must not learn what the schema says about its value.
func (a *Checker) RequireKey(c *call.Call, op *fsm.Acquire) error {
	if op.Put == nil {
		return nil
	}
	c.Needs, c.Permission = fsm.Needs(op), call.Permission{}
	return a.Require(c)
}

// RequireRollout checks the right rollout on the folders of some keys or prefixes, which an urgent write needs.
func (a *Checker) RequireRollout(c *call.Call, written []string) error {
	needs := slices.Clone(c.Needs)
	seen := map[string]bool{}
	for _, key := range written {
		if folder := key[:strings.LastIndex(key, "/")+1]; !seen[folder] {
			seen[folder] = true
			// As a need for a report, it is also met by the grants that include the right rollout.
			needs = append(needs, fsm.Need{Right: fsm.RightWrite, Key: wire.RolloutPrefix + folder + wire.ConsumerInfix + "ID"})
		}
	}
	c.Needs, c.Permission = needs, call.Permission{}
	err := a.Require(c)
	if p, ok := errors.AsType[*problem.Problem](err); ok && p.Code == wire.CodeForbidden && fsm.IsReport(p.Facts.Key) {
		p.Detail += ", or write without " + wire.HeaderNow + " (--now), and let a canary try it first"
	}
	return err
}

// RequireTreeReads refuses a tree schema unless the caller may read its trees. The schema is compared
// with them, so one attempt after the other would reveal their values.
func (a *Checker) RequireTreeReads(c *call.Call, op fsm.Op) error {
	for key, put := range fsm.Writes(op) {
		if _, isTree := fsm.TreePattern(key); isTree && put != nil && !a.node.Access().Allows(c.Who, fsm.RightRead, key) {
			need := fsm.Need{Right: fsm.RightRead, Key: key}
			return &problem.Problem{Code: wire.CodeForbidden, Detail: problem.ForbiddenReason(need), Facts: wire.Facts{Key: key}}
		}
	}
	return nil
}
