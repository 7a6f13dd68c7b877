//go:build linux

package fault

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// operate does what operators do, while everybody works: it restores backups and replaces members.
func (r *run) operate(random *rand.Rand) {
	for turn := 0; !r.over(); turn++ {
		if turn%2 == 1 {
			r.replace(random.IntN(len(r.cluster.Nodes)))
		} else {
			r.restore(random)
		}
		r.wait(time.Duration(2+random.IntN(20)) * time.Second)
	}
}

// wait returns after d, or when the run is over.
func (r *run) wait(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !r.over(); {
		time.Sleep(20 * time.Millisecond)
	}
}

// ask sends a request to one node after the other, until one gives an answer that is final.
func (r *run) ask(method, path string, header harness.Header, body any, final ...int) (a harness.Answer) {
	defer r.beginWait()()
	i := 0
	harness.Await(r.t, "an answer to "+method+" "+path, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		var err error
		a, err = r.cluster.Nodes[i%len(r.cluster.Nodes)].Do(ctx, method, path, header, body)
		i++
		return err == nil && slices.Contains(final, a.Status)
	})
	return a
}

// restore makes a backup, and restores it after a few seconds. Both are part of all histories of that
// time.
func (r *run) restore(random *rand.Rand) {
	taken := &event{Begin: r.now(), Call: call{Op: opBackup}}
	backup := r.ask("GET", wire.RouteBackup, nil, nil, http.StatusOK)
	taken.End = r.now()
	r.countAudit(backup)
	revision := backup.Header.Get("Fence-Revision")
	taken.Answer.Fate = applied
	taken.Answer.Revision, _ = wire.ParseNumber(revision)
	r.wait(time.Duration(random.IntN(4000)) * time.Millisecond)

	r.ask("GET", wire.RouteReady, nil, nil, http.StatusOK) // the longer a restore takes, the more orders there are to try
	done := &event{Begin: r.now(), Call: call{Op: opRestore}}
	r.note(taken, done)
	header := harness.Header{"Idempotency-Key": fmt.Sprint("restore-", done.Begin), "Request-Base": revision}
	a := r.ask("POST", wire.RouteRestore, header, string(backup.Body), http.StatusOK)
	end := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	done.Answer, done.End = answer{Fate: applied, Revision: harness.Decode[wire.Restored](r.t, a).Revision}, end
	r.addPast("restore", nil, done.Begin)
	r.counts[fsm.KindStage.String()]++
	r.counts[fsm.KindRestore.String()]++
}

// countAudit counts an audit if a backup shows a new one, and reports whether it does. If the audit has
// found a difference, checkLogs fails the run.
func (r *run) countAudit(backup harness.Answer) bool {
	state, err := readBackup(backup.Body)
	if err != nil {
		r.fail("a backup can't be read: %v", err)
		return false
	}
	before := r.audited
	if r.audited = state.Header().Audit.Index; r.audited < before {
		r.fail("the newest audit was at index %d, and is now at %d", before, r.audited)
	} else if r.audited > before {
		r.count(fsm.KindAudit.String())
	}
	return r.audited > before
}

// readBackup opens a backup, which is encrypted if the nodes are.
func readBackup(file []byte) (state *fsm.State, err error) {
	var keys *keyfile.Keys
	if *encrypted {
		if keys, err = keyfile.Read(os.Getenv("FENCEKV_ENCRYPTION_KEY_FILE")); err != nil {
			return nil, err
		}
	}
	plain, err := backupfile.Open(bytes.NewReader(file), keys)
	if err != nil {
		return nil, err
	}
	state, _, err = snapshot.Read(plain, snapshot.NoLimit)
	return state, err
}

// addPast adds something that operators did to the report. Callers hold r.mu.
func (r *run) addPast(name string, n *harness.Node, begin int64) {
	from := time.Duration(begin) * time.Microsecond
	r.past = append(r.past, &active{fault: fault{name: name}, node: n, from: from, to: time.Since(r.begun), felt: true})
}

// note adds events to all histories that are not complete.
func (r *run) note(events ...*event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restores = append(r.restores, events...)
}

// addRestores adds the backups and restores to a history during which they took place. A restore that
// began before the end of the history must be over.
func (r *run) addRestores(h *history) {
	if len(h.Events) == 0 {
		return
	}
	first, last := h.span()
	harness.Await(r.t, "restores to be over", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return !slices.ContainsFunc(r.restores, func(e *event) bool { return e.open() && e.Begin <= last })
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.restores {
		if e.End >= first && e.Begin <= last {
			own := *e
			own.Client = teamSize + 1
			h.Events = append(h.Events, &own)
		}
	}
}

// makeReplica replaces a voter with a replica, before the faults begin. It keeps its role if it is replaced.
func (r *run) makeReplica(n *harness.Node) {
	via := r.cluster.Others(n)[0]
	n.Stop()
	r.cluster.Leader()
	via.Remove(r.t, n.Name)
	n.Wipe()
	n.SetFlag("--role", "replica")
	n.SetJoin(via)
	n.Start()
	n.AwaitReady()
}

// replace removes a node from the cluster, and adds an empty one with the same name.
func (r *run) replace(i int) {
	n := r.cluster.Nodes[i]
	work := &active{node: n}
	if !r.claim(work) {
		return
	}
	defer r.free(work)
	begin := r.now()
	remove := func() int {
		return r.ask("DELETE", wire.RouteMembers+"/"+n.Name, nil, nil, http.StatusOK, http.StatusNotFound, http.StatusConflict).Status
	}
	if remove() == http.StatusConflict { // too few others would be left, or an earlier try is still under way
		r.wait(2 * time.Second)
		if remove() == http.StatusConflict {
			return
		}
	}
	secret, file := harness.SaveSecret(r.t)
	change := wire.AccessChange{Credentials: []wire.Credential{{ID: secret.ID, Sum: secret.Sum[:], Join: n.Name}}}
	r.ask("POST", wire.RouteAccess, nil, change, http.StatusOK)
	n.Crash()
	n.Wipe()
	n.SetFlag("--join-secret-file", file)
	n.SetJoin(r.cluster.Nodes[(i+1)%len(r.cluster.Nodes)])
	n.Start()
	defer r.beginWait()()
	harness.Await(r.t, n.Name+" to be a member again", func() bool {
		if !n.Runs() {
			n.Start()
		}
		return n.Ready()
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addPast("replaced member", n, begin)
	r.counts[fsm.KindRemoveMember.String()]++
	r.counts[fsm.KindSetMember.String()]++
}
