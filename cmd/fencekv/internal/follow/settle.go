package follow

import (
	"errors"
	"strings"
	"time"
)

// quiescence says how long to wait for more changes: until there was none for least, but no longer
// than most after the first one.
type quiescence struct {
	least, most time.Duration
}

// parseQuiescence parses MIN:MAX, or just MIN. MAX is then four times as long.
func parseQuiescence(text string) (q quiescence, err error) {
	least, most, both := strings.Cut(text, ":")
	if q.least, err = time.ParseDuration(least); err != nil {
		return q, err
	}
	q.most = 4 * q.least
	if both {
		if q.most, err = time.ParseDuration(most); err != nil {
			return q, err
		}
	}
	if q.least < 0 || q.most < q.least {
		return q, errors.New("must be MIN:MAX, and MAX must be at least MIN")
	}
	return q, nil
}

// Settling is a timer that fires when there are no more changes for a while.
type Settling struct {
	quiescence
	Timer *time.Timer
	until time.Time // zero while there was no change
}

func NewSettling(q quiescence) *Settling {
	s := &Settling{quiescence: q, Timer: time.NewTimer(0)}
	s.Timer.Stop()
	return s
}

// Change starts the timer, or extends it.
func (s *Settling) Change() {
	now := time.Now()
	if s.until.IsZero() {
		s.until = now.Add(s.most)
	}
	s.Timer.Reset(min(s.least, s.until.Sub(now)))
}

// Pending reports whether there were changes, and more may follow.
func (s *Settling) Pending() bool { return !s.until.IsZero() }

// Again starts the timer for another try, after something failed.
func (s *Settling) Again() { s.Timer.Reset(max(s.most, time.Second)) }

// Done says that the changes were handled. The next one starts a new wait.
func (s *Settling) Done() { s.until = time.Time{} }
