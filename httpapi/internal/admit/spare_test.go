package admit

import (
	"errors"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

var usualCaller = Caller{Principal: "bill", Limits: fsm.PrincipalLimits{InFlight: fsm.DefaultPrincipalInFlight}, MayExceed: true}

// fullGate returns a gate, and the tickets with which usualCaller has reached its limit there.
func fullGate(t *testing.T, m Members) (*Gate, []Ticket) {
	t.Helper()
	g := NewGate(t.Context(), Limits{Requests: 16_384, Bodies: 256 << 20, Members: func() Members { return m }})
	tickets := make([]Ticket, fsm.DefaultPrincipalInFlight)
	for i := range tickets {
		tickets[i] = g.NewTicket(Ordinary)
		if _, err := tickets[i].Admit(usualCaller, true); err != nil {
			t.Fatal(err)
		}
	}
	return g, tickets
}

// If this fails, a busy service gets 429 because of another's upload, or long after it has calmed down.
func TestSpareBodies(t *testing.T) {
	g, usual := fullGate(t, Members{Voters: 3})
	upload, batch := g.NewTicket(Bulk), g.NewTicket(Ordinary)
	_, err := batch.Admit(usualCaller, true)
	if err := errors.Join(err, upload.HoldBody(9<<20), batch.HoldBody(256)); err != nil {
		t.Errorf("beside an upload: %v", err)
	}
	longLine := func() error {
		line := batch.Part()
		defer line.Release()
		return line.HoldBody(5 << 20)
	}
	if longLine() == nil {
		t.Error("a batch on a spare place may take any memory")
	}
	usual[0].Release()
	if err := longLine(); err != nil {
		t.Errorf("within the limit again: %v", err)
	}
	batch.Release()
	if left := g.spare.bodies.Load(); left != 0 {
		t.Errorf("%d bytes still count", left)
	}
}

// If this fails, many readers get 429 from a replica, or writes at replicas fill the leader's queue.
func TestSparePlacesOfReplica(t *testing.T) {
	g, _ := fullGate(t, Members{Voters: 3, Replicas: 4, IsReplica: true})
	for _, write := range []bool{false, true} {
		ticket := g.NewTicket(Ordinary)
		if _, err := ticket.Admit(usualCaller, write); (err != nil) != write {
			t.Errorf("with write=%t: %v", write, err)
		}
	}
}
