package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

var simResources = []string{"app/a", "app/b", "app/"}

// simHolder is a client that holds a lock, or believes that it does.
type simHolder struct {
	resource string
	token    uint64
	leaseID  string
	numbered uint64 // how many numbered writes were applied
}

// worker takes one lock after the other, and works under it.
func (w *simWorld) worker(rng *rand.Rand, name string, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		h, ok := w.lock(rng, fmt.Sprintf("%s-lock-%d", name, n), simResources[rng.IntN(len(simResources))])
		if !ok {
			time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
			continue
		}
		for k := range 1 + rng.IntN(8) {
			if rng.IntN(4) == 0 {
				time.Sleep(time.Duration(rng.IntN(5_000)) * time.Millisecond) // a pause that may outlive the lease
			}
			w.work(rng, fmt.Sprintf("%s-%d-%d", name, n, k), h)
		}
		if rng.IntN(2) == 0 {
			w.send(rng, fmt.Sprintf("%s-free-%d", name, n), func(string) fsm.Op {
				return &fsm.Release{Resource: h.resource, LeaseID: h.leaseID}
			})
		}
	}
}

func (w *simWorld) lock(rng *rand.Rand, id, resource string) (*simHolder, bool) {
	mode := fsm.Mode(rng.IntN(2))
	before := w.issued()
	grant, ok := w.send(rng, id, func(attempt string) fsm.Op {
		return &fsm.Acquire{
			Resource: resource, Holder: id, LeaseID: "lease" + attempt, TTLMs: 2_000,
			WaitMs: int64(rng.IntN(2)) * 1_000, Mode: mode,
		}
	})
	if !ok || grant.Code != fsm.Granted {
		return nil, false
	}
	w.checkGrant(resource, grant, before, mode)
	return &simHolder{resource: resource, token: grant.Token, leaseID: grant.LeaseID}, true
}

// work does one random operation of a lock holder.
func (w *simWorld) work(rng *rand.Rand, id string, h *simHolder) {
	switch rng.IntN(12) {
	case 0:
		w.renewTogether(rng, id, h)
	case 1:
		w.send(rng, id, func(string) fsm.Op {
			return &fsm.Report{Resource: h.resource, Point: "database", Token: h.token}
		})
	case 2:
		d, ok := w.send(rng, id, func(string) fsm.Op { return &fsm.Touch{Resource: h.resource, Token: h.token} })
		if ok && d.Outcome != fsm.OutcomeRefused {
			w.enforce(simGrant{h.resource, h.token, d.Revision})
		}
	case 3, 4:
		w.transact(rng, id, h)
	case 5, 6, 7:
		if h.resource == "app/" {
			w.writeNumbered(rng, id, h)
			return
		}
		fallthrough
	default:
		w.write(rng, id, h)
	}
}

// renewTogether sends several renewals at once, so that they share log entries. Some have a wrong
// lease ID.
func (w *simWorld) renewTogether(rng *rand.Rand, id string, h *simHolder) {
	var all sync.WaitGroup
	seed := rng.Uint64() // the same for all, so that they choose the same nodes
	for i, lease := range []string{h.leaseID, "wrong", h.leaseID, "wrong"} {
		all.Go(func() {
			id := fmt.Sprint(id, "-", i)
			d, ok := w.send(rand.New(rand.NewPCG(seed, 0)), id, func(string) fsm.Op { return &fsm.Renew{Resource: h.resource, LeaseID: lease} })
			if ok && (d.RequestID != id || d.Code == fsm.Renewed && (d.LeaseID != lease || d.Token != h.token)) {
				w.t.Errorf("renewal %s of %s got %+v", id, lease, d)
			}
		})
	}
	all.Wait()
}

// administrator revokes locks and seals requests. It also tries writes that must be refused.
func (w *simWorld) administrator(rng *rand.Rand, end time.Time) {
	w.send(rng, "admin-require", func(string) fsm.Op { return &fsm.Require{Resource: "app/"} })
	for n := 0; time.Now().Before(end); n++ {
		time.Sleep(time.Duration(rng.IntN(2_000)) * time.Millisecond)
		id, resource := fmt.Sprint("admin-", n), simResources[rng.IntN(len(simResources))]
		switch n % 4 {
		case 0:
			d, ok := w.send(rng, id, func(string) fsm.Op { return &fsm.Revoke{Resource: resource} })
			if ok && d.Outcome == fsm.OutcomeApplied {
				w.enforce(simGrant{resource, d.Issued + 1, d.Revision})
			}
		case 1:
			put := func(string) fsm.Op { return &fsm.Put{Key: "app/a", Value: []byte(id)} }
			if d, ok := w.send(rng, id, put); ok && d.Code != fsm.TokenRequired {
				w.t.Errorf("a write without a token: %s", d.Code)
			}
		case 2:
			seal := func(string) fsm.Op { return &fsm.Seal{Scope: "free"} }
			put := func(string) fsm.Op { return &fsm.Put{Key: "free", Value: []byte(id)} }
			if _, sealed := w.send(rng, id, seal); !sealed {
				continue
			}
			if d, ok := w.send(rng, id, put); ok && d.Code != fsm.RequestSealed && d.Code != fsm.RequestExpired {
				w.t.Errorf("a write with a sealed ID: %s", d.Code)
			}
		case 3:
			w.try(rng, id, 1, func(lease string) fsm.Op {
				return &fsm.Acquire{Resource: resource, Holder: "admin", LeaseID: "admin" + lease, TTLMs: 1_000, WaitMs: 10_000}
			})
			if _, ok := w.send(rng, id, func(string) fsm.Op { return &fsm.Withdraw{Resource: resource} }); !ok {
				continue
			}
			if state, err := w.linearizable(rng); err == nil && state.Waiter(resource, id) != nil {
				w.t.Errorf("%s waits for %s although it was withdrawn", id, resource)
			}
		}
	}
}

// send sends an operation to one node after the other, always with the same request ID, until it
// gets a decision. It gives up after 30 tries.
func (w *simWorld) send(rng *rand.Rand, id string, op func(attempt string) fsm.Op) (fsm.Decision, bool) {
	return w.try(rng, id, 30, op)
}

func (w *simWorld) try(rng *rand.Rand, id string, times int, op func(attempt string) fsm.Op) (fsm.Decision, bool) {
	unknown, scope, kind := false, "", fsm.Kind(0)
	var errs []string
	for attempt := range times {
		node := w.net.node(pick(rng, w.net.names))
		if node == nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		command := fsm.NewCommand(w.request(id), op(fmt.Sprintf("-%s-%d", id, attempt)))
		if put, ok := command.Op.(*fsm.Put); ok && put.Sequence > 0 {
			command.Request.ID = "" // the sequence number replaces it
		}
		scope, kind = fsm.Scope(command.Op), command.Op.Kind()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		d, err := node.Propose(ctx, time.Minute, command)
		if err == nil && d.Outcome == fsm.OutcomeWaiting {
			d, err = node.Await(ctx, d.Resource, id)
		}
		cancel()
		w.mu.Lock()
		w.calls++
		if err == nil {
			w.codes[d.Code]++
			w.newest = max(w.newest, d.Revision)
			if d.Outcome != fsm.OutcomeRefused {
				w.uses = append(w.uses, simUse{id, d.Revision})
			}
		}
		w.mu.Unlock()
		if err == nil {
			if isDenied(d) && !unknown {
				w.refuse(scope, id, kind, append(errs, string(d.Code)))
			}
			return d, true
		}
		known, ok := errors.AsType[*cluster.Error](err)
		if !ok {
			w.t.Errorf("%s: error without an outcome: %v", id, err)
			return fsm.Decision{}, false
		}
		unknown = unknown || known.Unknown
		errs = append(errs, err.Error())
		time.Sleep(time.Duration(rng.IntN(100)) * time.Millisecond)
	}
	if !unknown {
		w.refuse(scope, id, kind, errs)
	}
	return fsm.Decision{}, false
}

// refuse notes that no try of a request took effect.
func (w *simWorld) refuse(scope, id string, kind fsm.Kind, why []string) {
	// A seal and a withdrawal have the ID of another request, which may have taken effect.
	if scope == "" || kind == fsm.KindSeal || kind == fsm.KindWithdraw {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refused = append(w.refused, simRefusal{simRequest{scope, id}, why})
}

// request returns the Request for an ID. It is the same for every try.
func (w *simWorld) request(id string) fsm.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, sent := w.bases[id]; !sent {
		w.bases[id] = w.newest
	}
	sender := senderOf(id)
	return fsm.Request{ID: id, Base: w.bases[id], HasBase: true, Author: sender, Credential: sender}
}

func (w *simWorld) issued() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	var newest uint64
	for _, g := range w.grants {
		newest = max(newest, g.token)
	}
	return newest
}

func (w *simWorld) enforce(g simGrant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.enforced = append(w.enforced, g)
}

// checkGrant checks promise 2: a new token is higher than all tokens issued before.
func (w *simWorld) checkGrant(resource string, d fsm.Decision, before uint64, mode fsm.Mode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d.Token <= before {
		w.t.Errorf("token %d granted after %d was", d.Token, before)
	}
	if w.tokens[d.Token] {
		w.t.Errorf("token %d granted twice", d.Token)
	}
	w.tokens[d.Token] = true
	g := simGrant{resource, d.Token, d.Revision}
	w.grants = append(w.grants, g)
	if mode == fsm.ModeIssue {
		w.enforced = append(w.enforced, g)
	}
}

const deleted = "(deleted)"

// checkValue checks that all nodes report the same value of a key at a revision.
func (w *simWorld) checkValue(v simVersion, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if known, ok := w.values[v]; ok && known != text {
		w.t.Errorf("%s had the values %q and %q at revision %d", v.key, known, text, v.revision)
	}
	w.values[v] = text
}

func (w *simWorld) linearizable(rng *rand.Rand) (*fsm.State, error) {
	node := w.net.node(pick(rng, w.net.names))
	if node == nil {
		return nil, sim.ErrRefused
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return node.Read(ctx)
}

// reader checks promise 5: a read includes every write that was acknowledged before.
func (w *simWorld) reader(rng *rand.Rand, end time.Time) {
	for time.Now().Before(end) {
		time.Sleep(time.Duration(rng.IntN(200)) * time.Millisecond)
		w.mu.Lock()
		writes, newest := w.writes, w.newest
		w.mu.Unlock()
		if state, err := w.linearizable(rng); err == nil {
			w.checkRead(state, writes, newest)
		}
	}
}

// checkRead compares a read with the writes that were acknowledged before it.
func (w *simWorld) checkRead(state *fsm.State, writes []simWrite, newest uint64) {
	if state.Revision() < newest {
		w.t.Errorf("read revision %d, but an earlier answer had revision %d", state.Revision(), newest)
	}
	for _, one := range writes {
		if e := state.Entry(one.key); (e == nil || e.Now.Revision < one.revision) && !w.undone(state, one.revision) {
			w.t.Errorf("read %s as %+v after revision %d of it was acknowledged", one.key, e, one.revision)
		}
	}
	for _, key := range []string{"app/a", "app/b", numberedKey} {
		if e := state.Entry(key); e != nil {
			w.checkValue(simVersion{key, e.Now.Revision}, textOf(e.Now))
		}
	}
	w.checkNumbers(state)
	w.checkLiveKey(state)
}

func textOf(v *fsm.Value) string {
	if v.Deleted {
		return deleted
	}
	return string(v.Data)
}
