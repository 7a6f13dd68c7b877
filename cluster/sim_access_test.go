package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// simPrincipals are revoked and restored at random. The principal "admin" never is.
var simPrincipals = []fsm.Principal{
	simPrincipal("w0", "app/"), simPrincipal("w1", "app/"), simPrincipal("w2", "app/"), simPrincipal("w3", "app/"),
	simPrincipal("tree", "tree/"),
}

func simPrincipal(name, prefix string) fsm.Principal {
	return fsm.Principal{Name: name, Grants: []fsm.Grant{{Prefix: prefix, Rights: fsm.RightWrite | fsm.RightLock}}}
}

// simCredential returns the credential of a principal. Both have the same name.
func simCredential(principal string) fsm.Credential {
	return fsm.Credential{ID: principal, Principal: principal}
}

// senderOf returns the principal that sends a request. The ID of the request begins with its name.
func senderOf(id string) string {
	name, _, _ := strings.Cut(id, "-")
	return name
}

// isDenied reports whether the sender had no right to its request.
func isDenied(d fsm.Decision) bool { return d.Code == fsm.Unauthenticated || d.Code == fsm.Forbidden }

// simRevocation is a time in which a principal was allowed nothing.
type simRevocation struct {
	principal string
	from, to  uint64 // revisions: it was revoked at from, and restored after to
}

// simUse is a request that the store accepted.
type simUse struct {
	id       string
	revision uint64
}

// protect switches access control on.
func (w *simWorld) protect() {
	admin := fsm.Principal{Name: "admin", Grants: []fsm.Grant{{Rights: fsm.AllRights}}}
	op := &fsm.ChangeAccess{Control: fsm.SwitchOn, Principals: append([]fsm.Principal{admin}, simPrincipals...)}
	for _, p := range op.Principals {
		op.Credentials = append(op.Credentials, simCredential(p.Name))
	}
	c := fsm.NewCommand(fsm.Request{ID: "protect", Credential: fsm.SocketCredential}, op)
	d, err := w.net.node(w.leader()).Propose(context.Background(), time.Minute, c)
	if err != nil || d.Code != fsm.AccessChanged {
		w.t.Fatalf("switch access control on: %+v, %v", d, err)
	}
}

// revoker takes all rights from a principal, and returns them a little later.
func (w *simWorld) revoker(rng *rand.Rand, p fsm.Principal, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		time.Sleep(time.Duration(rng.IntN(15_000)) * time.Millisecond)
		from := w.changeAccess(rng, fmt.Sprintf("admin-revoke-%s-%d", p.Name, n), revocation(rng, p, p.Name))
		time.Sleep(time.Duration(rng.IntN(3_000)) * time.Millisecond)
		w.mu.Lock()
		w.revocations = append(w.revocations, simRevocation{p.Name, from, w.newest})
		w.mu.Unlock()
		w.changeAccess(rng, fmt.Sprintf("admin-return-%s-%d", p.Name, n), &fsm.ChangeAccess{
			Principals: []fsm.Principal{p}, Credentials: []fsm.Credential{simCredential(p.Name)},
		})
	}
}

// revocation takes all rights from the caller with a credential of p, in one way or another.
func revocation(rng *rand.Rand, p fsm.Principal, credential string) *fsm.ChangeAccess {
	switch rng.IntN(4) {
	case 0:
		return &fsm.ChangeAccess{RemoveCredentials: []string{credential}}
	case 1:
		p.Grants = nil
	default:
		p.Disabled = true
	}
	return &fsm.ChangeAccess{Principals: []fsm.Principal{p}}
}

// changeAccess sends op until it is applied, and returns its revision.
func (w *simWorld) changeAccess(rng *rand.Rand, id string, op *fsm.ChangeAccess) uint64 {
	for {
		d, ok := w.try(rng, id, 1_000, func(string) fsm.Op { return op })
		switch {
		case ok && d.Outcome != fsm.OutcomeRefused:
			return d.Revision
		case ok && d.Code == fsm.RequestExpired: // there was a restore meanwhile
			id += "-again"
		default:
			w.t.Errorf("%s was never applied: %s", id, d.Code)
			return 0
		}
	}
}

// checkAccess checks that a revoked principal has no effect from the next log entry on. The requests
// on record include those whose callers got no answer.
func (w *simWorld) checkAccess(state *fsm.State) {
	w.t.Logf("%d watches ended by a revocation", w.revokedWatches.Load())
	uses := w.uses
	for r := range state.Records() {
		if r.Verdict == fsm.VerdictApplied {
			uses = append(uses, simUse{r.RequestID(), r.Revision})
		}
	}
	for _, use := range uses {
		for _, r := range w.revocations {
			if senderOf(use.id) == r.principal && r.from < use.revision && use.revision <= r.to {
				w.t.Errorf("request %s took effect at revision %d, but %s was revoked from %d to %d", use.id, use.revision, r.principal, r.from, r.to)
			}
		}
	}
}

// checkLocks checks that a principal loses its locks and its places in queues in the same log entry
// that disables it.
func (w *simWorld) checkLocks(name string, state *fsm.State) {
	if !state.AccessControl() {
		return
	}
	check := func(what, resource, principal string) {
		if p := state.Principal(principal); p == nil || p.Disabled {
			w.t.Errorf("%s, index %d: %q is disabled, but has a %s for %s", name, state.Index(), principal, what, resource)
		}
	}
	for f := range state.Locks("", "") {
		check("lock", f.Resource, f.Tokens[len(f.Tokens)-1].Principal)
	}
	for one := range state.Waiters() {
		check("wait", one.Resource, one.Principal)
	}
}
