package releases

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

const (
	// perCommand records always fit into one command.
	perCommand = 126
	// maxProposals limits the commands that are under way.
	maxProposals = 64
)

var (
	errRepeat = errors.New("the record may not be stored, and is decided again")
	errPerson = errors.New("a person who has signed in runs its consumers, and the cluster is not finalized")
)

// store writes records, and tells the keeper which ones have failed. Below level 8, each is a command of its own.
func (l *Leader) store(ctx context.Context, level uint64, keeper *canaries.Keeper, updates []canaries.Update) {
	size := 1
	if level >= fsm.Level8 {
		size = perCommand
	}
	for batches := slices.Collect(slices.Chunk(updates, size)); len(batches) > 0; {
		var single [][]canaries.Update // one full quota refuses a whole batch
		for n, err := range l.proposeAll(ctx, level, batches) {
			switch batch := batches[n]; {
			case err == nil:
			case errors.Is(err, errRepeat):
				keeper.Repeat(batch, l.Now())
			case len(batch) > 1:
				single = slices.AppendSeq(single, slices.Chunk(batch, 1))
			default:
				keeper.Refused(batch[0], err, l.Now())
			}
		}
		batches = single
	}
}

func (l *Leader) proposeAll(ctx context.Context, level uint64, batches [][]canaries.Update) []error {
	errs, places := make([]error, len(batches)), make(chan struct{}, maxProposals)
	var proposals sync.WaitGroup
	for n, batch := range batches {
		places <- struct{}{}
		proposals.Go(func() {
			errs[n] = l.propose(ctx, level, batch)
			<-places
		})
	}
	proposals.Wait()
	return errs
}

// propose returns errRepeat, or why another try would fail too.
func (l *Leader) propose(ctx context.Context, level uint64, batch []canaries.Update) error {
	if level < fsm.Level8 && batch[0].Writer.IsPerson {
		return errPerson
	}
	d, err := l.Node.Propose(ctx, call.ProposeTimeout, canaries.Command(level, randomid.New(), batch))
	switch {
	case err != nil && problem.Of(err).Code == wire.CodeStorageLow:
		return err
	case err != nil, d.Code == fsm.RevisionMismatch:
		return errRepeat
	case d.Outcome == fsm.OutcomeRefused:
		s, _ := l.Node.Stale()
		return problem.OfRefusal(&d, s.Sizes())
	}
	return nil
}
