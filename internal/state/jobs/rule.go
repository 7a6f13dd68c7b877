package jobs

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// maxAhead is how far a period may begin in the cluster's future. Its record would make all hosts skip
// their runs until then.
const maxAhead = time.Minute

// Verdict says whether a run starts.
type Verdict int

// The verdicts.
const (
	Start       Verdict = iota
	AlreadyDone         // this run has succeeded
	Older               // a newer run has started
)

// OtherCommitError means that two commits have the same number. Nobody knows which is newer, so a skip could lose a
// deploy, and a start could go backwards.
type OtherCommitError struct {
	Number          uint64
	Recorded, Given string
}

func (e *OtherCommitError) Error() string {
	return fmt.Sprintf("run %d has started for commit %.12s, but this is commit %.12s", e.Number, e.Recorded, e.Given)
}

// CheckClock returns an error if the period of run is far ahead of the cluster's time now.
func CheckClock(run *Run, now time.Time) error {
	if ahead := run.From.Sub(now); ahead > maxAhead {
		return fmt.Errorf("the period begins at %s, which is %s ahead of the cluster's clock", run.ID(), ahead.Round(time.Second))
	}
	return nil
}

// CheckZone returns a warning if the periods of run don't line up with the record. It compares periods, because
// a zone's offset changes in summer, and most zones have the same hours.
func CheckZone(r *Record, run *Run) error {
	if run.Number != 0 || run.LengthMs != r.Newest.LengthMs || r.Newest.existsIn(run.From.Location()) {
		return nil
	}
	return fmt.Errorf("the period from %s doesn't line up with run %s of %q, so runs may be repeated or lost. Give the job the same time zone on all machines",
		run.ID(), r.Newest.ID(), r.Newest.Holder)
}

// CheckID returns an error if at is the ID of a run in the record, but the time zone of run makes it a time within
// a period. That period may count as another run than the one that was meant.
func CheckID(r *Record, run *Run, at time.Time) error {
	if run.Number != 0 || run.From.Equal(at) {
		return nil
	}
	for _, named := range []*Run{&r.Newest, r.LastSuccess} {
		if named != nil && named.LengthMs == run.LengthMs && named.From.Equal(at) && !named.existsIn(run.From.Location()) {
			return fmt.Errorf("run %s is of another time zone. Here, that time is in the period from %s", named.ID(), run.ID())
		}
	}
	return nil
}

// Decide compares a run with the record, which may be nil. It returns an error if the record must be
// replaced first.
func Decide(r *Record, run *Run, now time.Time) (Verdict, error) {
	if r == nil {
		return Start, nil
	}
	switch order, comparable := compare(run, &r.Newest); {
	case !comparable && run.Number != 0:
		return 0, errors.New("the record has periods, but this run has a number")
	case !comparable:
		return 0, errors.New("the record has run numbers, but this run has a period")
	case order < 0 && r.isAhead(now):
		return 0, fmt.Errorf("the record has run %s, which is ahead of the cluster's clock", r.Newest.ID())
	case order < 0:
		return Older, nil
	case order == 0 && areOtherCommits(run.Commit, r.Newest.Commit):
		return 0, &OtherCommitError{Number: run.Number, Recorded: r.Newest.Commit, Given: run.Commit}
	case order == 0 && r.Newest.State == Done:
		return AlreadyDone, nil
	}
	return Start, nil
}

func areOtherCommits(a, b string) bool { return a != "" && b != "" && a != b }

// compare says whether run is older than newest, the same, or newer. A period and a number have no order.
//
//  1. Periods of one length are the same if newest contains the middle of run. So hosts in nearby time
//     zones agree on which of their periods belong together. Others may not, see CheckZone.
//  2. After a change of the length, they are the same if newest started within the period of run.
func compare(run, newest *Run) (order int, comparable bool) {
	switch {
	case run.Number != 0 || newest.Number != 0:
		return cmp.Compare(run.Number, newest.Number), run.Number != 0 && newest.Number != 0
	case run.LengthMs == newest.LengthMs:
		middle := run.From.Add(run.Until.Sub(run.From) / 2)
		return orderOf(middle.Before(newest.From), middle.After(newest.Until)), true
	}
	return orderOf(!newest.StartedAt.Before(run.Until), newest.StartedAt.Before(run.From)), true
}

func orderOf(older, newer bool) int {
	switch {
	case older:
		return -1
	case newer:
		return 1
	}
	return 0
}

// isAhead reports whether the record was written while the cluster's clock was far ahead of now.
func (r *Record) isAhead(now time.Time) bool {
	return r.Newest.Number == 0 && max(r.Newest.From.Sub(now), r.Newest.StartedAt.Sub(now)) > maxAhead
}
