package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/discovery"
	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/machine"
	"github.com/fencekv/fencekv/cluster/internal/measure"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
)

// future is a made-up answer of Raft to a proposal.
type future struct {
	raft.ApplyFuture
	err      error
	response any
}

func (f future) Error() error  { return f.err }
func (f future) Response() any { return f.response }

// TestAnswerOf: only a command that certainly never entered the log is not applied. After any other
// error, even one that nobody has thought of, the outcome is unknown.
func TestAnswerOf(t *testing.T) {
	decision := &fsm.Decision{Code: fsm.Written}
	for _, c := range []struct {
		name    string
		future  future
		reason  Reason // empty: decided
		unknown bool
	}{
		{"decided", future{response: decision}, "", false},
		{"not the leader", future{err: raft.ErrNotLeader}, NoLeader, false},
		{"handing over", future{err: raft.ErrLeadershipTransferInProgress}, NoLeader, false},
		{"queue full", future{err: raft.ErrEnqueueTimeout}, Overloaded, false},
		{"wrapped", future{err: fmt.Errorf("apply: %w", raft.ErrNotLeader)}, NoLeader, false},
		{"leadership lost", future{err: raft.ErrLeadershipLost}, Lost, true},
		{"shut down", future{err: raft.ErrRaftShutdown}, Lost, true},
		{"aborted by a restore", future{err: raft.ErrAbortedByRestore}, Lost, true},
		{"disk", future{err: errors.New("write log: input/output error")}, Lost, true},
		{"state machine stopped", future{response: errors.New("broken")}, Lost, true},
		{"no response", future{}, Lost, true},
	} {
		got := answerOf(c.future)
		var known *Error
		switch {
		case c.reason == "":
			if got.err != nil || got.decision != decision {
				t.Errorf("%s: %+v, want the decision", c.name, got)
			}
		case !errors.As(got.err, &known) || known.Reason != c.reason || known.Unknown != c.unknown:
			t.Errorf("%s: %v, want %s, unknown %v", c.name, got.err, c.reason, c.unknown)
		}
	}
}

// leading returns the proposer of a leader. No proposal ever leaves its queue.
func leading(maxPending int, maxBytes int64) *proposer {
	p := &proposer{
		life: lifetime.New(), members: roster.NewMembership(&raftfix.Raft{Self: "n0-0"}, "c1"), store: machine.NewStore(nil, nil), disk: &diskGuard{},
		durations: measure.New(nil).Proposals, rivals: new(discovery.Rivals),
		queue: newProposalQueue(maxPending, maxBytes),
	}
	p.members.Lead.Store(&roster.Leadership{Ended: make(chan struct{})})
	return p
}

func command(id string) *fsm.Command {
	return fsm.NewCommand(fsm.Request{ID: id}, &fsm.Put{Key: "k", Value: []byte("v")})
}

// TestPatience: a caller gives up when its time is over. The command is not applied if it was still
// in the queue. Otherwise the outcome is unknown.
func TestPatience(t *testing.T) {
	for _, taken := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, begin := leading(1, 1<<20), time.Now()
			done := make(chan error, 1)
			go func() { _, err := n.propose(context.Background(), time.Second, command("r")); done <- err }()
			if p := <-n.queue.waiting; taken {
				p.claim()
			}
			var known *Error
			if err := <-done; !errors.As(err, &known) || known.Reason != TimedOut || known.Unknown != taken {
				t.Errorf("%v, want timed out, unknown %v", err, taken)
			}
			if waited := time.Since(begin); waited != time.Second {
				t.Errorf("gave up after %s", waited)
			}
		})
	}
}

// TestGivingUp: a caller cancels its context. The command is not applied if it was still in the
// queue. Otherwise the outcome is unknown.
func TestGivingUp(t *testing.T) {
	ends := map[string]func(n *proposer, cancel func()){
		"context":  func(_ *proposer, cancel func()) { cancel() },
		"shutdown": func(n *proposer, _ func()) { close(n.life.Down); n.life.EndCalls() },
	}
	for name, end := range ends {
		for _, taken := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, taken %v", name, taken), func(t *testing.T) {
				n := leading(1, 1<<20)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				done := make(chan error, 1)
				go func() { _, err := n.propose(ctx, time.Minute, command("r")); done <- err }()
				p := <-n.queue.waiting
				if taken && !p.claim() {
					t.Fatal("the proposal was already claimed")
				}
				end(n, cancel)
				var known *Error
				if err := <-done; !errors.As(err, &known) || known.Unknown != taken {
					t.Errorf("%v, want unknown %v", err, taken)
				}
				if !taken && p.claim() {
					t.Error("a proposal that was given up can still be proposed")
				}
			})
		}
	}
}

// TestAnswerBeatsGivingUp: if the answer arrives at the moment when the caller gives up, the caller
// must still get it.
func TestAnswerBeatsGivingUp(t *testing.T) {
	for range 50 {
		n := leading(1, 1<<20)
		done := make(chan error, 1)
		go func() { _, err := n.propose(context.Background(), time.Minute, command("r")); done <- err }()
		p := <-n.queue.waiting
		p.claim()
		p.finish(answer{decision: &fsm.Decision{}})
		close(n.life.Down)
		n.life.EndCalls()
		if err := <-done; err != nil {
			t.Fatalf("the answer was there, and the caller got %v", err)
		}
	}
}

// TestProposeRefusesEarly: a node must refuse at once what it cannot commit. Such a command is not
// applied.
func TestProposeRefusesEarly(t *testing.T) {
	one := int64(len(fsm.Encode(command("r"))))
	full := leading(1, 1<<20)
	full.queue.waiting <- &proposal{}
	heavy := leading(8, one-1)
	follower := leading(8, 1<<20)
	follower.members.Lead.Store(nil)
	for name, c := range map[string]struct {
		node   *proposer
		reason Reason
	}{
		"queue full":     {full, Overloaded},
		"too many bytes": {heavy, Overloaded},
		"not formed yet": {follower, NotReady},
	} {
		var known *Error
		_, err := c.node.propose(t.Context(), time.Minute, command("r"))
		if !errors.As(err, &known) || known.Unknown || known.Reason != c.reason {
			t.Errorf("%s: %v, want %s, not applied", name, err, c.reason)
		}
		if used := c.node.queue.bytes.Load(); used != 0 {
			t.Errorf("%s: %d bytes stay reserved", name, used)
		}
	}
	var invalid *fsm.InvalidError
	if _, err := leading(1, 1).propose(t.Context(), time.Minute, fsm.NewCommand(fsm.Request{}, &fsm.Put{})); !errors.As(err, &invalid) {
		t.Errorf("an invalid command: %v", err)
	}
}

// If this fails, a holder cannot renew or release its lock while many writes are waiting for Raft.
func TestQueueHasRoomForHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, n := range map[string]*proposer{"many": leading(64, 1<<30), "large": leading(1<<20, 1<<20)} {
			// Nobody takes what is in the queue, so what got there times out.
			queued := func(op fsm.Op) bool {
				var failed *Error
				_, err := n.propose(t.Context(), time.Second, fsm.NewCommand(fsm.Request{ID: "r"}, op))
				if !errors.As(err, &failed) || failed.Reason != TimedOut && failed.Reason != Overloaded {
					t.Fatalf("%s: %s: %v", name, op.Kind(), err)
				}
				return failed.Reason == TimedOut
			}
			for _, size := range []int{16 << 10, 0} {
				for queued(&fsm.Put{Key: "k", Value: make([]byte, size)}) {
				}
			}
			for _, op := range []fsm.Op{&fsm.Renew{Resource: "k", LeaseID: "l"}, &fsm.Release{Resource: "k", LeaseID: "l"}} {
				if !queued(op) {
					t.Errorf("%s writes kept a %s from the queue", name, op.Kind())
				}
			}
		}
	})
}

// If this fails, the proposals of one follower can fill its connection. Its reads then wait behind
// them, and it never hears that the leader is overloaded.
func TestConnectionHoldsAllProposals(t *testing.T) {
	if most := maxPending + maxUnderWay + raftfix.MaxGroup + maxPendingRenewals + fsm.MaxRenewals; most >= transport.MaxServedCalls {
		t.Errorf("%d proposals can be under way, but only %d calls", most, transport.MaxServedCalls)
	}
}

// TestGroupLimits: a group fits into one AppendEntries, and is small enough not to delay
// heartbeats.
func TestGroupLimits(t *testing.T) {
	for name, c := range map[string]struct{ size, want int }{
		"many":  {10, raftfix.MaxGroup},
		"large": {raftfix.MaxGroupBytes / 4, 4},
		"one":   {2 * raftfix.MaxGroupBytes, 1},
	} {
		n := leading(4*raftfix.MaxGroup, 1<<40)
		entry := make([]byte, c.size)
		for range 4 * raftfix.MaxGroup {
			n.queue.bytes.Add(int64(c.size))
			n.queue.waiting <- &proposal{entry: entry}
		}
		group := n.queue.fillGroup([]*proposal{<-n.queue.waiting}, raftfix.MaxGroup, raftfix.MaxGroupBytes)
		if len(group) != c.want {
			t.Errorf("%s: a group of %d, want %d", name, len(group), c.want)
		}
		if left := n.queue.bytes.Load(); left != int64(c.size*(4*raftfix.MaxGroup-len(group))) {
			t.Errorf("%s: %d bytes reserved for %d proposals", name, left, 4*raftfix.MaxGroup-len(group))
		}
	}
}
