package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, renewals use up the log or crowd out writes, or a caller suffers from what another
// one in the same entry did.
func TestRenewalsShareEntries(t *testing.T) {
	n := startAlone(t, raft.NewInmemStore(), func(*Config) {})
	t.Cleanup(func() { _ = n.Close(context.Background()) })
	nodetest.Await(t, "a leader", func() bool {
		_, err := n.Propose(t.Context(), time.Minute, command("first"))
		return err == nil
	})
	later := time.Now().Add(time.Hour)

	// The answer to the acquire holds up the proposer until all others are in the queue.
	held, queued := make(chan struct{}), make(chan struct{})
	acquire := &fsm.Acquire{Resource: "job", Holder: "h", LeaseID: "good", TTLMs: fsm.MaxTTLMs}
	go n.proposer.start(later, fsm.NewCommand(fsm.Request{ID: "lock"}, acquire), func(*fsm.Decision, error) { close(held); <-queued })
	<-held
	before := n.store.Head.Load()

	var mu sync.Mutex
	var answers sync.WaitGroup
	got, want := map[string]string{}, map[string]string{}
	var written uint64
	start := func(id string, op fsm.Op, result string) Call {
		want[id] = result
		answers.Add(1)
		return n.proposer.start(later, fsm.NewCommand(fsm.Request{ID: id}, op), func(d *fsm.Decision, err error) {
			defer answers.Done()
			mu.Lock()
			defer mu.Unlock()
			if failure, ok := errors.AsType[*Error](err); ok && !failure.Unknown {
				got[id] = string(failure.Reason)
			} else if err == nil && d.RequestID == id {
				got[id] = string(d.Code)
				if d.Code == fsm.Written {
					written = d.Revision
				}
			}
		})
	}
	good := &fsm.Renew{Resource: "job", LeaseID: "good"}
	start("refused", &fsm.Renew{Resource: "job", LeaseID: "bad"}, string(fsm.NotHolder))
	impatient := start("given-up", good, string(TimedOut))
	for i := range maxPendingRenewals - 2 {
		start(fmt.Sprint(i), good, string(fsm.Renewed))
	}
	start("one-too-many", good, string(Overloaded))
	start("write", &fsm.Put{Key: "k"}, string(fsm.Written))
	impatient.Withdraw(context.Canceled)
	close(queued)
	answers.Wait()

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("answers (-want +got):\n%s", diff)
	}
	after := n.store.Head.Load()
	if changes := after.Revision - before.Revision; changes != maxPendingRenewals-1 {
		t.Errorf("%d changes, want %d renewals and a write", changes, maxPendingRenewals-2)
	}
	if entries := after.Index - before.Index; entries > 30 {
		t.Errorf("%d log entries, want 9 and the few of the node itself", entries)
	}
	if ahead := written - before.Revision - 1; ahead > fsm.MaxRenewals {
		t.Errorf("the write waited for %d renewals, want at most one entry", ahead)
	}
}

// If this fails, a large fleet costs a sync for each renewal, or its wait delays others.
func TestOnlyAStreamOfRenewalsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			last, queued, writes int
			want                 time.Duration
		}{
			"a single caller":     {last: 1},
			"a stream":            {last: 100, want: 20 * time.Millisecond},
			"a write":             {last: 100, writes: 1},
			"a backlog":           {last: 100, queued: 512},
			"a client catches up": {last: 512},
		} {
			q := newProposalQueue(maxPending, maxPendingBytes)
			for range c.queued {
				q.renewals <- &proposal{}
			}
			for range c.writes {
				q.waiting <- &proposal{}
			}
			var g renewalSchedule
			g.schedule(c.last)
			began := time.Now()
			if writes := g.awaitOthers(q, nil); len(writes) != c.writes || time.Since(began) != c.want {
				t.Errorf("%s: %d writes after %s, want %d after %s", name, len(writes), time.Since(began), c.writes, c.want)
			}
		}
	})
}

// If this fails, an idle fleet costs a sync for each report, or a lock or a write waits for the reports.
func TestReportsWaitForEachOther(t *testing.T) {
	report := &fsm.Renew{Resource: "rollouts/app/@consumers/1"}
	for name, c := range map[string]struct {
		sinceLast time.Duration
		next      fsm.Op // arrives 10 ms after the first report
		want      time.Duration
	}{
		"a single report": {sinceLast: 5 * time.Second, next: report},
		"a fleet":         {next: report, want: reportSpacing},
		"a write":         {next: &fsm.Put{}, want: 10 * time.Millisecond},
		"a lock":          {next: &fsm.Renew{Resource: "rollouts/app/@lock"}, want: 10 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := newProposalQueue(maxPending, maxPendingBytes)
			var g renewalSchedule
			g.schedule(1)
			<-time.After(c.sinceLast)
			defer time.AfterFunc(10*time.Millisecond, func() { _ = q.add(&proposal{}, c.next) }).Stop()
			began := time.Now()
			g.awaitReports(q, &renewalGroup{})
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: the entry is due after %s, want %s", name, got, c.want)
			}
		})
	}
}
